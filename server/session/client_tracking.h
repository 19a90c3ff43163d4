// CLIENT TRACKING: which connections of this node cache which keys (docs/design/replication.md#pubsub).
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/commands/messages/message_loss.h"
#include "server/commands/rows/notice.h"
#include "server/commands/scripting/script_reads.h"

namespace cairn::server {

class Session;
class SessionHub;

// Remembers which keys each tracking connection has read, and sends it an invalidation when one of them changes. While
// this node has a tracking connection, the leaders tell it every key that is written.
// Invariant: a read whose reply may carry the old value gets its invalidation after that reply.
// Thread safety: on the range loop.
class ClientTracking {
 public:
  // Above this number of reads, above kKeyBytesMax or above set_bytes_max(), keys are invalidated to make room.
  static constexpr size_t kReadsMax = 1'000'000;
  static constexpr size_t kKeyBytesMax = 64u << 20;
  static constexpr size_t kPrefixesMax = 1000;  // The limit on the prefixes of one connection.
  static constexpr std::string_view kChannel = kInvalidationChannel;

  struct Mode {
    bool broadcast = false, opt_in = false, opt_out = false, no_loop = false;
    uint64_t redirect = 0;
    std::set<std::string, std::less<>> prefixes;
    bool redirect_broken = false;
    bool caching = false;    // CLIENT CACHING was the last command
    bool reads = false;      // The reads of the current command are tracked.
    bool confirmed = false;  // The other nodes know that this connection tracks.
    // With `broadcast`, the reads that may still lack their reply. The map has their sequences by the hash of the key,
    // and the deque has the same pairs in their order.
    std::unordered_map<size_t, uint64_t> reading = {};
    std::deque<std::pair<size_t, uint64_t>> reading_order = {};
    std::optional<uint64_t> flush = {};  // The sequence of the connection's last command that changes all keys.
    // How many flushes this connection was told of ahead of other connections, with no read since. They are not
    // announced to it again.
    size_t told_all = 0;
  };
  // The keys that one command, transaction or script has written, each named once.
  struct Change {
    std::vector<std::string> keys;
    uint64_t writer = 0;  // The connection of this node that has written them, or 0.
    bool writer_told = false;
  };

  explicit ClientTracking(SessionHub& hub) : hub_(hub) {}

  void set_bytes_max(uint64_t bytes) { bytes_max_ = bytes; }  // Bounds the memory of the table of readers.
  Mode* find(uint64_t session);                               // Returns null if the connection does not track.
  bool tracks(uint64_t session) const { return modes_.contains(session); }
  void enable_for_session(uint64_t session, Mode mode);
  void disable_for_session(uint64_t session);
  void disable_and_invalidate_redirect(uint64_t session);
  bool is_session_on_other_node(uint64_t session) const;  // Whether the id belongs to a connection of another node.

  // Notes that the command with this sequence is about to read the key.
  void track_key_read(uint64_t session, uint64_t sequence, std::string_view key);
  // Notes that the command with this sequence is about to run a script. The result, if any, must travel with the
  // script.
  std::optional<TrackedCall> track_script(uint64_t session, uint64_t sequence);
  // Tracks the keys that such a script has read. Those that may have changed since it was sent are invalidated.
  void track_script_reads(const ScriptReads& reads);
  // Notes that the command with this sequence is about to change all keys.
  void flushes(uint64_t session, uint64_t sequence) {
    if (Mode* mode = find(session)) mode->flush = sequence;
  }
  // Invalidates all that the connection has cached, because its user or the user's rights have changed.
  void invalidate_after_acl_change(const Session& session);
  void apply_invalidation_or_redirect(const Notice& notice);
  void invalidate_changed_keys(const Change& change);
  // A connection hears of its own write before its next reply, so these two are called at once, also during a command.
  // invalidate_writer_cache() returns false if it leaves the writing connection to the ordinary invalidation.
  bool invalidate_writer_cache(const Change& change);
  void invalidate_flushing_clients();

  size_t connections() const { return modes_.size(); }
  size_t keys() const { return readers_.size(); }

 private:
  using Keys = std::span<const std::string_view>;  // An empty span stands for all keys.
  using Readers = std::map<uint64_t, uint64_t>;    // Maps a connection to the sequence of its last read of a key.

  bool should_skip_own_write(uint64_t session, const Change& change) const;
  void invalidate_key_for_readers(const std::string& key, const Change& change);
  void invalidate_key_read_by_writer(Session& session, const std::string& key);
  void invalidate_all_clients();
  void send_invalidation(Session& session, Keys keys, bool behind_replies);
  // Sends an invalidation to the target of a redirect. Returns false if there is no such connection.
  bool send_to_redirect_target(uint64_t target, Keys keys);
  void mark_and_report_broken_redirect(uint64_t session, uint64_t target);

  SessionHub& hub_;
  std::map<uint64_t, Mode> modes_;
  std::map<std::string, std::set<uint64_t>, std::less<>> prefixes_;
  std::unordered_map<std::string, Readers> readers_;  // The readers of each key. Some of them may be gone.
  size_t reads_ = 0, key_bytes_ = 0;
  uint64_t bytes_max_ = UINT64_MAX;
  // A change can be heard of before the report of a script that has read the old value. So this table has the number of
  // the latest change for each hash of a key. It is empty until a tracking connection runs a script.
  std::vector<uint64_t> latest_changes_;
  uint64_t changes_ = 0;
  std::set<uint64_t> targets_;  // Connections of this node that get the invalidations for a connection of another node.
};

}  // namespace cairn::server
