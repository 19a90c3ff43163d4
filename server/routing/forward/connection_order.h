// Keeps the commands of each connection in order where one stream per range is not enough. A command has to wait
// - while this node does not know its range;
// - while earlier commands are pending for a range that has split or merged since, which is called outdated;
// - while an earlier script runs again as a transaction across ranges.
// The class queues the commands of the first two kinds, and fails them when they time out or their client has closed
// the connection.
//
// Invariant: the queued commands of a connection are routed first in, first out, and none of them while the connection
// has such a script, or commands pending for an outdated range.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "server/call/loop.h"
#include "server/routing/forward/forwarding_host.h"
#include "server/routing/forward/unrouted_commands.h"

namespace cairn::server {

// How long a command may still look for its leader if the client has closed its side of the connection.
inline constexpr Duration kClosedClientGrace = 250 * kMillisecond;

// Thread safety: on the range loop.
class ConnectionOrder {
 public:
  using SessionRange = std::pair<uint64_t, RangeId>;
  // Returns whether the connection has unanswered commands that were routed to the range.
  using HasPending = std::function<bool(uint64_t session, RangeId)>;

  ConnectionOrder(const Loop& loop, ForwardingHost& host, ForwardingMetrics& metrics, const Duration& wait_for_leader,
                  HasPending has_pending)
      : loop_(loop),
        host_(host),
        metrics_(metrics),
        wait_for_leader_(wait_for_leader),
        has_pending_(std::move(has_pending)) {}

  // Whether a new command of the connection would overtake an earlier one unless it goes through enqueue().
  [[gnu::always_inline]] bool must_queue(uint64_t session) const {
    return (unrouted_.size() > 0 && unrouted_.has(session)) ||
           (!outdated_.empty() && has_pending_in_outdated_range(session));
  }
  // Returns false if the command got an error instead, because its client has closed the connection.
  bool enqueue(uint64_t session, const CommandCall& call);
  size_t queued() const { return unrouted_.size(); }
  // Lets no queued command of the connection time out before `deadline`.
  [[gnu::always_inline]] void postpone(uint64_t session, Instant deadline) {
    if (unrouted_.size() > 0) unrouted_.extend_session_deadline(session, deadline);
  }
  void route_all();  // Passes the commands that need not wait any longer to ForwardingHost::resume().
  void expire();     // Fails the commands whose range has stayed unknown until their deadline.
  std::vector<ReplyTarget> take_all() { return unrouted_.take_all(); }

  // For a moment after a split or merge, the new ranges may still be electing their first leaders.
  void note_new_ranges();
  bool has_new_ranges(Instant now) const { return now < new_ranges_until_; }
  // Holds new commands of the connection back until its pending commands for this changed range are answered.
  void outdate(uint64_t session, RangeId range) { outdated_.insert({session, range}); }
  [[gnu::always_inline]] bool is_outdated(const SessionRange& key) const {
    return any_outdated() && outdated_.contains(key);
  }
  bool any_outdated() const { return !outdated_.empty(); }

  // A leader has returned this script to be run as a transaction. Later commands of its connection wait for release().
  void hold_behind(const ReplyAddress& script) { scripts_.emplace(script.id, script.sequence); }
  // Returns false if `answered` is not such a script.
  [[gnu::always_inline]] bool release(const ReplyAddress& answered) {
    return !scripts_.empty() && scripts_.erase({answered.id, answered.sequence}) != 0;
  }
  bool follows_script(const ReplyTarget& target) const {
    return !scripts_.empty() && has_earlier_pending_script(target);
  }

  // The client has closed its side. Its queued commands fail at once, or after kClosedClientGrace if ranges are new.
  void client_closed(uint64_t session);
  [[gnu::always_inline]] bool is_closed(uint64_t session) const {
    return !closed_.empty() && closed_.contains(session);
  }
  void withdraw(uint64_t session);  // Answers the queued commands of the connection with kClientClosed.
  // Drops the state of a connection that is gone, and returns the reply targets of its queued commands.
  std::vector<ReplyTarget> forget(uint64_t session);

 private:
  bool has_pending_in_outdated_range(uint64_t session) const;
  bool has_pending_script(uint64_t session) const;
  bool has_earlier_pending_script(const ReplyTarget& target) const;
  bool may_wait_after_close(uint64_t session);

  const Loop& loop_;
  ForwardingHost& host_;
  ForwardingMetrics& metrics_;
  const Duration& wait_for_leader_;  // The setting may change at run time.
  const HasPending has_pending_;
  UnroutedCommands unrouted_;
  std::set<SessionRange> outdated_;                  // route_all() removes the entries that have nothing pending.
  std::set<std::pair<uint64_t, uint64_t>> scripts_;  // The session and sequence number of each hold_behind().
  std::set<uint64_t> closed_;
  std::map<uint64_t, Instant> grace_ends_;  // Until when the queued commands of each closed connection may wait.
  Instant new_ranges_until_ = 0;
};

}  // namespace cairn::server
