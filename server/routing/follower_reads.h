// Reads that this node's replicas answer while they follow, for connections that sent READONLY
// (docs/design/replication.md#follower-reads). Linearizable: the leader is asked how far its log is committed, once
// for all reads of a turn, and a read runs here when that much is applied. Bounded: an answer of the leader is good for
// some time. The consistency SESSION asks the leader only after the connection has used it, and ONE never does.
#pragma once

#include <deque>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "base/lazy_queue.h"
#include "base/memory_budget.h"
#include "server/call/command_call.h"
#include "server/call/execution.h"
#include "server/call/read_index.h"
#include "server/cluster/state/data_plane_part.h"

namespace cairn::storage {
struct FetchRequest;
}  // namespace cairn::storage

namespace cairn::server {

class FetchedRows;
class RangeRouter;
class Ranges;
class Replica;
class SessionHub;

struct FollowerReadMetrics {
  Counter served;     // answered here
  Counter rounds;     // times that a leader was asked
  Counter passed_on;  // went to the leader after all
  KeyLookupMetrics lookups;
};

class FollowerReads : DataPlanePart {
 public:
  FollowerReads(const DataPlanePart& part, RangeRouter& router, Ranges& ranges, SessionHub& hub)
      : DataPlanePart(part), router_(router), ranges_(ranges), hub_(hub) {}

  // True: reads of this connection for this range are under way: what it sends now must come through offer().
  bool busy(uint64_t session, RangeId range) const {
    return !streams_.empty() && streams_.find({session, range}) != streams_.end();
  }
  std::vector<uint64_t> sessions_of(RangeId range) const;  // that are busy()
  enum class Taken : uint8_t {
    kNo,       // to be forwarded
    kLater,    // the reply is delivered
    kReplied,  // into `reply`
  };
  // A command of a connection of this node, whose range is led elsewhere, or for which the connection is busy().
  Taken offer(const CommandCall& call, Execution execution, RangeId range, RespWriter& reply);

  // A command of the connection runs elsewhere, so it may see more than the replica here has. Without a range: in any.
  void passed_by(uint64_t session, std::optional<RangeId> range = std::nullopt) {
    if (!seen_.empty()) forget_seen(session, range);
  }

  // Reads were taken that no leader has been asked for yet.
  bool gathering() const { return !gathered_.empty(); }
  void ask();
  void applied(RangeId range);  // the replica may have gone on
  void expire();                // reads whose replica lags go to the leader; called at every tick
  void session_closed(uint64_t session);
  void fail_all(std::string_view error);  // shutdown
  const FollowerReadMetrics& metrics() const { return metrics_; }

 private:
  struct Read;
  using Reads = std::list<std::shared_ptr<Read>>;
  // The commands of one connection for one range.
  // Invariant: only the first of `reads` is evaluated or fetches rows, and `behind` goes to the leader after the last.
  // Otherwise a read could show an older state than the one before it.
  struct Stream {
    LazyQueue<std::shared_ptr<Read>, 16> reads;
    std::deque<std::pair<OwnedCommand, Instant>> behind;  // and when they have come
    Instant served_at = 0;  // The time behind reads that are served here does not count as a wait for a leader.
  };
  using Key = std::pair<uint64_t, RangeId>;
  struct Known {
    ReadIndex index;
    Instant asked = 0;
  };

  // A replica that has seen the fence of a restore or an import may lag in the middle of its keys, long after the
  // fence was lifted. So it answers nothing until it has caught up with its leader once.
  struct CaughtUp {
    LogIndex fence;  // The replica's fence index when the leader was asked. No load was running then.
    LogIndex index;  // The leader's answer.
  };

  LogIndex lifted_fence_of(const Replica& replica) const;  // 0: a load may be running.
  bool is_past_loads(const Replica& replica) const;
  void catch_up_after_loads();
  bool may_read_here(uint64_t session, Execution execution) const;
  void forward(const CommandCall& call, RangeId range, Instant since);  // `since`: when the command has come
  bool fresh(const Key& key, Execution execution, const Replica& replica, ReadIndex& index) const;
  void answered(RangeId range, Instant asked, const Reads& reads, std::string_view reply);
  void run_in_turn(Read& read);
  void advance(const Key& key);
  void run(const std::shared_ptr<Read>& read);
  // nullopt: rows are missing, or only the leader can answer.
  std::optional<EvalStatus> evaluate(Replica& replica, const CommandCall& call, const ReadIndex& index,
                                     const FetchedRows* fetched, RespWriter& reply, storage::FetchRequest& missing);
  void fetch(const std::shared_ptr<Read>& read, storage::FetchRequest missing);
  void read_from_disk(const std::shared_ptr<Read>& read, storage::FetchRequest request, MemoryReservation memory);
  void pass_on(Read& read);
  void forget_seen(uint64_t session, std::optional<RangeId> range);

  RangeRouter& router_;
  Ranges& ranges_;
  SessionHub& hub_;
  std::map<Key, Stream> streams_;
  std::map<RangeId, Reads> gathered_;
  std::map<RangeId, Reads> waiting_;  // for the replica to apply what they need
  std::map<RangeId, Known> known_;    // newest answer by range; empty if linearizable
  std::map<Key, LogIndex> seen_;      // by the reads of sessions
  std::map<RangeId, CaughtUp> caught_up_;
  Instant next_catch_up_ = 0;
  FollowerReadMetrics metrics_;
};

}  // namespace cairn::server
