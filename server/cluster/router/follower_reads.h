// Reads that this node's replicas answer while they follow, for connections that sent READONLY
// (docs/internals/decisions/follower-reads.md). Linearizable: the leader is asked how far its log is committed, once
// for all reads of one iteration of the event loop, and a read runs here when that much is applied. Bounded: an answer
// of the leader is good for some time. The consistency SESSION asks the leader only after the connection has used it,
// and ONE never does.
#pragma once

#include <deque>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "server/call/command_call.h"
#include "server/call/execution.h"
#include "server/call/read_index.h"
#include "server/cluster/state/shard_part.h"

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
  Counter served;     // The reads that a local follower has answered.
  Counter rounds;     // How often a leader was asked for its commit index.
  Counter passed_on;  // The reads that had to be forwarded to the leader after all.
  KeyLookupMetrics lookups;
};

class FollowerReads : ShardPart {
 public:
  FollowerReads(const ShardPart& part, RangeRouter& router, Ranges& ranges, SessionHub& hub)
      : ShardPart(part), router_(router), ranges_(ranges), hub_(hub) {}

  // True: reads of this connection for this range are under way: what it sends now must come through offer().
  bool busy(uint64_t session, RangeId range) const {
    return !streams_.empty() && streams_.find({session, range}) != streams_.end();
  }
  // The connections that have follower reads under way in this range.
  std::vector<uint64_t> sessions_of(RangeId range) const;
  enum class Taken : uint8_t {
    kNo,       // The caller has to forward the command to the leader.
    kLater,    // The command was taken, and its reply is delivered later.
    kReplied,  // The reply has been written to `reply`.
  };
  // Offers a client's command to the local follower. Call it if another node leads the range, or if the connection is
  // busy() with follower reads.
  Taken offer(const CommandCall& call, Execution execution, RangeId range, RespWriter& reply);

  // Notes that a command of the connection runs on another node, and so may see newer data than the local replica has.
  // Without `range` this holds for all ranges.
  void passed_by(uint64_t session, std::optional<RangeId> range = std::nullopt) {
    if (!seen_.empty()) forget_seen(session, range);
  }

  // Whether some reads are waiting for ask() to request the commit index from their leader.
  bool gathering() const { return !gathered_.empty(); }
  void ask();
  // Runs the reads that have waited for the range's local replica to apply more of its log.
  void applied(RangeId range);
  void expire();  // Forwards the reads to the leader that have waited too long for a lagging replica.
  void session_closed(uint64_t session);
  void fail_all(std::string_view error);  // At shutdown, answers all waiting reads with this error.
  const FollowerReadMetrics& metrics() const { return metrics_; }

 private:
  struct Read;
  using Reads = std::list<std::shared_ptr<Read>>;
  // The follower reads of one connection in one range. They may overtake each other. Any other command waits for all of
  // them.
  struct Stream {
    size_t reads = 0;
    // The commands that wait for the reads to end, each with its time of arrival.
    std::deque<std::pair<OwnedCommand, Instant>> behind;
  };
  using Key = std::pair<uint64_t, RangeId>;
  struct Known {
    ReadIndex index;
    Instant asked = 0;
  };

  bool may_read_here(uint64_t session, Execution execution) const;
  void forward(const CommandCall& call, RangeId range, Instant since);  // `since`: when the command has come
  bool fresh(const Key& key, Execution execution, const Replica& replica, ReadIndex& index) const;
  void answered(RangeId range, Instant asked, const Reads& reads, std::string_view reply);
  void run(const std::shared_ptr<Read>& read);
  // nullopt: rows are missing, or only the leader can answer.
  std::optional<EvalStatus> evaluate(Replica& replica, const CommandCall& call, const ReadIndex& index,
                                     const FetchedRows* fetched, RespWriter& reply, storage::FetchRequest& missing);
  void fetch(const std::shared_ptr<Read>& read, Replica& replica, storage::FetchRequest missing);
  void pass_on(Read& read);
  void forget_seen(uint64_t session, std::optional<RangeId> range);
  void finish(const Key& key);

  RangeRouter& router_;
  Ranges& ranges_;
  SessionHub& hub_;
  std::map<Key, Stream> streams_;
  std::map<RangeId, Reads> gathered_;
  std::map<RangeId, Reads> waiting_;  // The reads that wait for the local replica to apply the log far enough.
  std::map<uint64_t, std::shared_ptr<Read>> fetching_;
  uint64_t next_fetch_ = 1;
  // The latest commit index that the leader of each range has reported. It is unused if reads are linearizable.
  std::map<RangeId, Known> known_;
  // For each connection and range, the applied log index that its last follower read has seen.
  std::map<Key, LogIndex> seen_;
  FollowerReadMetrics metrics_;
};

}  // namespace cairn::server
