// What a session (one client connection) needs from its node. Implemented by the node; faked in tests.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_place.h"
#include "base/listener_kind.h"
#include "base/memory_budget.h"
#include "base/trace_id.h"
#include "base/types.h"
#include "config/settings/redirect.h"
#include "server/call/copy_request.h"
#include "server/call/keyspace_choices.h"
#include "server/commands/command.h"
#include "server/commands/consistency.h"

namespace cairn::server {

class OwnedCommand;
class SessionHub;

// The reply of a command that would have had to wait although its client has closed its side of the connection.
inline constexpr std::string_view kClientClosed =
    "ERR the client closed the connection before the command could run; the command was not applied";
// Follows kClientClosed for a blocking XREADGROUP, which creates its consumer before it waits, as in Redis.
inline constexpr std::string_view kConsumerMayExist = ", but its consumer may have been created";

// Where a reply that comes later belongs.
struct ReplySlot {
  uint64_t session = 0;   // Session::id()
  uint64_t sequence = 0;  // chosen by the session, given back unchanged
  Consistency consistency = Consistency::kDefault;
  TraceId trace = 0;
  Instant* served_at = nullptr;  // A reply at once may bring its time along, which saves a look at the clock.
  bool no_touch = false;         // See ReplyTarget.
  bool follows_map = false;      // See ReplyTarget.
};

// As the slot of a KeyPlace: the keys may be in any ranges of the keyspace, and the command runs as a transaction.
inline constexpr uint16_t kAcrossRanges = 0xFFFF;
// The place of a command whose keys lie in several keyspaces of database 0. Every transaction across the ranges of
// `default` follows the prefix rules. This place also says that the only range of `default` would not do.
inline constexpr KeyPlace kAcrossKeyspaces{{}, kAcrossRanges, UINT8_MAX};

// A lane is a way on which commands of one connection keep their order without waiting for each other's replies
// (docs/design/commands.md#the-order-of-a-pipeline).
struct Lane {
  enum class Kind : uint8_t {
    kAlone,  // Nothing may be under way beside the command, as when its range is not known yet.
    kRange,  // The leader of `range` keeps the order.
    kSlots,  // The client spreads its commands over the nodes, and so can rely only on the order within each slot.
    kKeys,   // The client or the keyspace has chosen speed, and only commands on the same key keep their order.
  };

  Kind kind = Kind::kAlone;
  RangeId range = {};
  // This node is the only voter of the range. All such ranges commit together, with one write of the node's log.
  bool is_local = false;
  bool has_all_keys = false;  // The keyspace has no other range.

  bool orders_connection() const { return kind == Kind::kAlone || kind == Kind::kRange; }
};

// What a session has to know about the ranges to keep its pipeline in order. The defaults describe a server with one
// range.
class Lanes {
 public:
  virtual ~Lanes() = default;
  // Returns the lane of a command on this place. For `key` see ordering_key().
  virtual Lane lane_of(KeyPlace /*place*/, std::string_view /*key*/) const {
    return {.kind = Lane::Kind::kRange, .has_all_keys = true};
  }
  // Returns true if a command of the session may run in another local range while its commands for `range` are not
  // answered yet. `has_written`: a write of the session is not answered.
  virtual bool try_change_local_range(uint64_t /*session*/, RangeId /*range*/, bool /*has_written*/) { return true; }
  virtual bool has_leader(RangeId /*range*/) { return true; }                    // As far as this node knows.
  virtual bool tracks_key_uses(KeyspaceId /*keyspace*/) const { return false; }  // Its policy is LRU or LFU.
};

// Why a blocking command ends without what it waits for.
enum class Unblock : uint8_t { kTimeout, kError, kClosed };

struct TopologyNode {
  NodeId id;
  std::string hex_id;  // 40 hex digits
  std::string host;    // client address to advertise
  uint16_t port = 0;
  uint16_t bus_port = 0;
  bool connected = true;
  uint64_t connected_ms = 0;                         // since when, milliseconds since 1970; 0: not known
  std::vector<std::pair<uint16_t, uint16_t>> slots;  // advertised owner of these, both ends inside
  uint16_t plain_port = 0;                           // `port` is its cluster port, if it has one
  std::string tls_host = {};                         // as `host` and `port`, for connections with TLS
  uint16_t tls_port = 0;                             // 0, here and in `port`: it has no port of that kind
  std::string internal_host = {};                    // Its cluster port for internal clients, with or without TLS.
  uint16_t internal_port = 0;                        // 0: it has none.
};
struct Topology {
  uint64_t epoch = 0;  // version of the advertised slot map
  NodeId self;
  std::vector<TopologyNode> nodes;  // sorted by id
  uint32_t slots_assigned = 0;
  bool ok = false;  // every range has a leader as far as this node knows
};

using config::RedirectMode;

// INFO's fields by section, both in order.
using InfoFields = std::vector<std::pair<std::string, std::string>>;
using InfoSections = std::vector<std::pair<std::string, InfoFields>>;

class CommandSink {
 public:
  virtual ~CommandSink() = default;

  // Runs one command (CommandPlace::kRange, or one slot's part of a kScatter one) on the leader of its range,
  // wherever that is. `argv` and what it points to are valid only during the call. True: the reply was
  // appended to `reply` before returning. False: it arrives later, exactly once, through
  // Session::deliver(slot.sequence, bytes). `proto` (2 or 3) is the protocol the reply is written in. Calls
  // of one session for one range are run in call order.
  virtual bool execute(const CommandSpec& spec, Argv argv, KeyPlace place, ReplySlot where, int proto,
                       RespWriter& reply) = 0;
  // Runs consecutive commands of one session and keyspace as one transaction, in which each has its own reply. The
  // sink takes them out of `run`. If they cannot run together, they come back through Session::order().
  // Requires: runs_across_ranges().
  virtual void execute_run(std::vector<OwnedCommand>& /*run*/) {}
  virtual Lanes& lanes() {
    static Lanes of_one_range;
    return of_one_range;
  }
  // Hints that commands which are executed next read these keys, of these slots: on leaders, or on any replica.
  virtual void expect(KeyspaceId /*keyspace*/, Argv /*keys*/, std::span<const uint16_t> /*slots*/,
                      bool /*on_followers*/) {}
  // The same for members of one set or sorted set.
  virtual void expect_members(KeyPlace /*place*/, std::string_view /*key*/, Argv /*members*/, bool /*on_followers*/) {}
  // Whether so many rows come from the device that read_ahead() pays.
  virtual bool reads_ahead() const { return false; }
  // Begins to read the block that a command on this key will need, if it is not in memory.
  virtual void read_ahead(KeyPlace /*place*/, std::string_view /*key*/, bool /*on_followers*/) {}
  // True: some of these reads are under way, and Session::blocks_came() is called within milliseconds.
  virtual bool await_blocks(uint64_t /*session*/) { return false; }
  // Runs a command of CommandPlace::kEverywhere on every range of a keyspace (the reply is an integer sum, +OK, or the
  // first error), or one of kWalk, whose arguments are right, on one after another. The reply always arrives later.
  virtual void execute_everywhere(const CommandSpec& spec, Argv argv, KeyPlace place, ReplySlot where, int proto) = 0;
  // A SCAN whose arguments are right. True: its reply was written. False: nothing was, and it is one for
  // execute_everywhere().
  virtual bool scan_at_once(Argv /*argv*/, KeyPlace /*place*/, uint64_t /*session*/, RespWriter& /*reply*/) {
    return false;
  }

  // Commands that wait take much memory: a connection that waits for replies sends no more before it has them.
  virtual bool crowded() const { return false; }
  virtual MemoryBudget& memory_budget() const { return MemoryBudget::or_unlimited(nullptr); }

  // The client of `session` sends nothing more, and may be gone. From now on its commands run only if they can do so at
  // once: those that wait for a leader or for memory, here or at another node, are answered with kClientClosed and
  // never run, and so are later ones that would have to wait.
  virtual void client_closed(uint64_t /*session*/) {}

  // Ends the blocking command of a connection. False: it has none.
  virtual bool unblock(uint64_t /*session*/, Unblock /*reason*/) { return false; }
  virtual int64_t certain_followers(const WrittenSlots& /*written*/) const { return 0; }  // that have these writes
  // The reply comes later. False: there is no range to ask, and none comes.
  virtual bool await_copies(const CopyRequest& /*request*/, const WrittenSlots& /*written*/, ReplySlot /*where*/) {
    return false;
  }

  // The keys of a multi-key command may be in any slots and run as one command (`sharding: whole`).
  virtual bool whole() const = 0;
  virtual uint32_t level() const = 0;  // The cluster level in force. It is 0 until the node has joined a cluster.
  bool is_member() const { return level() != 0; }
  virtual bool runs_across_ranges() const { return false; }  // execute() takes kAcrossRanges
  // As far as this node knows, one range has all keys of the keyspace. So execute() takes KeyPlace::needs_all_keys.
  virtual bool has_sole_range(KeyspaceId /*keyspace*/) const { return false; }
  virtual bool flush_needs_backup(KeyspaceId /*keyspace*/) const { return false; }  // As far as this node knows.
  virtual RedirectMode redirect_mode() const = 0;
  // Advertised owner of a place; `moved_to` = "host:port". True if that is this node, or has no port of the kind.
  virtual bool advertised_here(KeyPlace place, ListenerKind kind, std::string* moved_to) const = 0;
  // A replica of its range is on this node: it may answer connections that sent READONLY.
  virtual bool has_replica(KeyPlace /*place*/) const { return false; }
  virtual Topology topology() const = 0;

  // Requests to group 0. `done` gets +OK, or an error.
  using Done = std::function<void(std::string_view reply)>;
  virtual void decommission(NodeId /*node*/, Done done) { done("-ERR this node has no cluster\r\n"); }
  virtual void lead_one_more(Done done) { done("-ERR this node has no cluster\r\n"); }  // range

  // The leader of its range is on this node.
  virtual bool leads_here(KeyPlace /*place*/) const { return false; }

  // Memory for a large command whose size a session has announced (large_commands.h). False: it comes later, by
  // Session::room_granted().
  virtual bool reserve_room(uint64_t /*session*/, size_t /*bytes*/) { return true; }
  virtual void release_room(uint64_t /*session*/) {}

  virtual void check_for_clock_jump() {}  // See Loop::check_for_clock_jump().
  virtual Instant now() const = 0;
  virtual uint64_t wall_us() const = 0;
  // INFO's fields that the session does not know itself, in order, by section ("server", "memory", ...).
  // `wanted` has the arguments of INFO. Sections that they do not ask for may be left out.
  virtual InfoSections info_sections(Argv wanted) const = 0;
  // What the connections of this node share.
  virtual SessionHub& hub() = 0;
  virtual std::string_view requirepass() const = 0;  // empty: no password
};

bool has_databases(const CommandSink& sink);
std::optional<Selection> find_selection(CommandSink& sink, std::string_view number);  // none: SELECT refuses it

}  // namespace cairn::server
