// What the connections of a node need of the other nodes, beside the ranges.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/executor.h"
#include "base/result.h"
#include "server/commands/messages/subscriber_counts.h"
#include "server/commands/rows/size_limit.h"

namespace cairn::server {

class FunctionLibraries;

using ReplyDone = std::function<void(std::string_view reply)>;

// The id of a connection begins with that of its node, or with 0 while the node does not know its own. The rest of it
// is unique until the node restarts.
inline constexpr int kSessionBits = 40;
constexpr uint64_t own_part_of(uint64_t session) { return session % (uint64_t{1} << kSessionBits); }
// Returns the cluster-wide id of a connection, which includes the id of its node. 0 means no connection, and stays 0.
constexpr uint64_t full_session_id(NodeId node, uint64_t session) {
  return session == 0 || session != own_part_of(session) ? session : node.value << kSessionBits | session;
}

// The keys that the cluster's clients use most, as HOTKEYS and the admin API show them.
struct BusyKeys {
  struct Key {
    KeyspaceId keyspace;
    uint32_t database = 0;  // The number that SELECT takes. UINT32_MAX: the keyspace has none.
    std::string name;
    double commands_per_second = 0;
  };
  std::vector<Key> keys;           // The busiest one comes first.
  double commands_per_second = 0;  // All commands that go to ranges, on the nodes that have answered.
  std::vector<NodeId> missing;     // The commands of these members' clients are not counted.
};

struct KeyCount {
  uint64_t keys = 0, expiring = 0;
  uint64_t with_expiring_fields = 0;
};
using KeyCounts = std::map<uint64_t, KeyCount>;  // The key is the number that SELECT takes.

// What the other nodes within reach have answered to a question.
struct PeerAnswers {
  std::vector<std::string> texts;  // They are in the order of the nodes.
  size_t missing = 0;              // This many nodes have not answered in time.
  std::vector<NodeId> nodes = {};  // The sender of each of the texts.
};

// Thread safety: on the range loop.
class Peers {
 public:
  virtual ~Peers() = default;
  virtual NodeId self() const = 0;
  virtual const SubscriberCounts& audience() const = 0;
  // Tells the other nodes that this node now has this many listeners to a name.
  virtual void announce_subscriber_count(Topic topic, std::string_view name, uint64_t listeners) = 0;
  // Sends a notice, such as a pub/sub message or an invalidation, to a node, or to all others if `node` is 0. Notices
  // arrive in order, but may be lost.
  virtual void queue_notice(NodeId node, const Notice& notice) = 0;
  // Call this before a reply is sent to `node`, so that the cache invalidations and statistics of its command are sent
  // first.
  virtual void flush_notices_before_reply(NodeId /*node*/) {}
  // Runs `done` once all reachable nodes have received what this node has sent them so far, or after 200 ms. It may run
  // inside this call.
  virtual void await_peer_acks(Task done) = 0;
  // Has the other nodes run the CLIENT LIST, KILL or UNBLOCK in `words`, and collects their answers. `done` may run
  // inside this call.
  virtual void ask_about_clients(std::string words, Duration limit, std::function<void(PeerAnswers)> done) = 0;
  // `done` gets the key counts of the whole cluster, 200 ms later at most, and perhaps in this call.
  virtual void count_keys(std::function<void(KeyCounts)> done) = 0;
  // Counts keys as count_keys() does, but asks only the replicas of this node.
  virtual KeyCounts count_keys_here() const = 0;
  // `done` gets the busiest keys of all nodes' clients, after a second at most, and perhaps in this call.
  virtual void find_busy_keys(std::function<void(BusyKeys)> done) = 0;
  // Gives a pub/sub message a sender id and a sequence number, by which receivers detect duplicates.
  virtual void assign_sender_and_sequence(Notice& message, uint64_t session) = 0;
  // Ends the long scripts of all ranges. `done` gets their number, or an error.
  virtual void kill_scripts_on_all_ranges(ReplyDone done) = 0;
};

// Backups, as SAVE, BGSAVE and LASTSAVE see them. Thread safety: on the range loop.
class SaveCommands {
 public:
  virtual ~SaveCommands() = default;
  virtual bool has_store() const = 0;
  // With `waits`, `done` gets the reply of SAVE, and otherwise that of BGSAVE.
  virtual void save(bool waits, ReplyDone done) = 0;
  virtual uint64_t last_save_ms() const = 0;
};

// The size limits of the keyspaces. A keyspace may be the placeholder of an unused number. Thread safety: on the range
// loop.
class KeyspaceLimits {
 public:
  virtual ~KeyspaceLimits() = default;
  virtual bool knows_limits() const = 0;  // False: the node has not loaded the directory yet.
  virtual SizeLimit limit_of(KeyspaceId keyspace) const = 0;
  virtual CacheState cache_state_of(KeyspaceId keyspace) const = 0;
  virtual std::optional<uint64_t> size_of(KeyspaceId keyspace) const = 0;  // None: it has no limit, and is not weighed.
  // Returns why the keyspace cannot have this limit, or nothing.
  virtual std::string objection_to(KeyspaceId keyspace, const SizeLimit& limit) const = 0;
  // `done` gets an error, or +OK once all nodes that answer follow the new limit.
  virtual void change_limit(KeyspaceId keyspace, const SizeLimitChange& change, ReplyDone done) = 0;
};

// Values that clients set for the whole cluster. Thread safety: on the range loop.
class ClusterWideValues {
 public:
  enum class Name : char {
    kLibraries = 'f',
    kEventClasses = 'e',
    kImports = 'i',
    kImportHeartbeat = 'h',
    kUsers = 'u',
    kOpenNodes = 'o',
    kBackups = 'b',
    kSettings = 't',
    kPause = 'w',
    kUpgrade = 'g'
  };
  enum class Currency : uint8_t {
    kCurrent,
    // The node is asking the system range. SessionHub::resume_postponed() is called when that is over.
    kAsking,
    kUnknown,
  };
  // Computes the next value from the present one, or fails with an error for the client. It may be called several
  // times.
  using Change = std::function<Result<std::string>(std::string_view present)>;

  // Stores the present fence in all ranges of the keyspaces that follow this import (docs/design/backups.md#fencing).
  std::function<void(const std::string& import, ReplyDone done)> store_fence;

  virtual ~ClusterWideValues() = default;
  // Tells whether value() and libraries() show every change that was acknowledged. No value changes inside this call.
  virtual Currency check_freshness_and_renew_lease() = 0;
  virtual std::string_view value(Name name) const = 0;
  virtual const FunctionLibraries& libraries() = 0;
  // Changes a cluster-wide value. `done` gets an error, or +OK once no node treats the earlier value as current.
  virtual void change(Name name, Change change, ReplyDone done) = 0;
  // Refreshes SessionHub::keyspaces. `done` gets an error, or +OK once it has every keyspace that existed at this call.
  // check_freshness_and_renew_lease() cannot tell that, because a node writes to a new keyspace as soon as it knows of
  // it.
  virtual void refresh_keyspaces(ReplyDone done) = 0;
  // Creates the keyspace for a database number that has none yet. `done` gets +OK when SessionHub::keyspaces has that
  // keyspace, or an error.
  virtual void create_keyspace_for_database(uint32_t number, ReplyDone done) = 0;
};

}  // namespace cairn::server
