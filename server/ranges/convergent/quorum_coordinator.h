// Runs the commands of clients on the keys of convergent ranges (docs/using/convergent.md). The replica here is their
// coordinator: it gathers the row from a read quorum, runs the command on it, and sends the result to all replicas.
//
// Invariant: the calls of one connection on one key form a queue (a line), and run one after another.
// Invariant: a call leaves its queue exactly once, when it is answered or handed back to the router.
#pragma once

#include <boost/container/small_vector.hpp>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/ranges/convergent/convergent_range_table.h"
#include "server/ranges/convergent/hinted_handoff.h"
#include "server/ranges/convergent/values/key_run.h"

namespace cairn::server {

class QuorumCoordinator : DataPlanePart {
 public:
  using Done = std::function<void(std::string_view reply)>;
  QuorumCoordinator(const DataPlanePart& part, ConvergentHost& host, PeerExchange& exchange,
                    ConvergentRangeTable& ranges, HintedHandoff& hints, ConvergentMetrics& metrics)
      : DataPlanePart(part), host_(host), exchange_(exchange), ranges_(ranges), handoff_(hints), metrics_(metrics) {}

  // Starts a command that unmergeable_command_error() accepts. The reply goes to `done`, or else to the command's
  // target, maybe inside this call.
  void start_or_queue_command(const CommandCall& command, RangeId range, Done done = {});
  // Whether an earlier command of the same connection on the same key is under way here.
  bool has_earlier_call_on_key(const CommandCall& command) const;
  bool owes_peers() const { return for_peers_ > 0; }
  // For how long a call has lacked its quorum while replicas owe it answers. The longest such time counts.
  Duration longest_wait_for_replicas() const;
  void tick(Instant now);
  void stop_and_fail_calls();

 private:
  using Nodes = boost::container::small_vector<NodeId, 4>;
  struct Call {
    enum class Phase : uint8_t { kWaiting, kReading, kWriting, kPassedOn, kOver };
    OwnedCommand command;
    std::string key;
    RangeId range;
    Done done;
    Instant deadline = 0;  // The deadline is extended whenever a call queued ahead of this one succeeds.
    // The hash of the call's connection and key. Calls with the same hash queue up and run in order.
    uint64_t line = 0;
    std::shared_ptr<Call> next;  // The next queued call of the same connection on the same key.
    // How many calls in this call's queue, up to this one, are parts of larger commands, such as one key of an MGET.
    uint64_t parts = 0;

    Phase phase = Phase::kWaiting;
    uint64_t round = 0;  // The round rises with each phase or retry. Answers to an earlier round do not count.
    uint64_t epoch = 0, actor = 0;
    Instant asked_at = 0;
    uint64_t ran_at_ms = 0;
    uint64_t writer = 0;  // The session that has sent a write, for client-side caching.
    Nodes asked, answered;
    size_t outstanding = 0;
    OtherRows others;
    std::string row, reply;
    size_t large = 0;  // The bytes to work on, if they are too many for the range loop. Otherwise 0.
    // The call works on a large value, and has been let through the queue that limits such work.
    bool admitted = false;
    bool given_up = false;
    bool evaluated = false;
    bool wrote = false;
    bool restamped = false;
    // The newest timestamp that a replica has reported, if it is later than that of this write. A write that does not
    // depend on the old value then gets a new timestamp.
    uint64_t newer = 0;
    uint64_t written_hash = 0;  // The hash of the local row as this call has written it.
    // For the write of a client: how far this node knew the system range when it checked the fence.
    std::optional<LogIndex> fence_checked_at;
    LogIndex replica_fence;  // The highest fence index that a replica has reported.
    // Until this time the write waits for current metadata, because it has just found too few replicas.
    Instant doubts_metadata_until = 0;

    Consistency level() const { return command.target().consistency; }
    TraceId trace() const { return command.target().trace; }
    // Estimates by how much the write makes its row grow.
    uint64_t added_bytes() const {
      uint64_t bytes = 0;
      for (const auto& [source, other] : others) bytes = std::max<uint64_t>(bytes, other.size());
      return std::max<uint64_t>(bytes + command.packed_words().size(), large);
    }
    StepUse use() const { return command.spec()->effect == MergeEffect::kDelete ? StepUse::kFrees : StepUse::kAdds; }
    void enter_phase(Phase next_phase);
  };
  using CallPointer = std::shared_ptr<Call>;
  // The time at which a slow read also asks the remaining replicas.
  struct Speculation {
    Instant at = 0;
    std::weak_ptr<Call> call;
    uint64_t round = 0;
  };

  // quorum_coordinator.cc
  void start_call_per_key(const CommandCall& command, RangeId range);
  void begin_call_attempt(const CallPointer& call);
  void fail_expired_calls(Instant now);
  void doubt_metadata_after_stall(Instant now);
  bool awaits_current_metadata(const Call& call);
  void reroute_call(const CallPointer& call);  // Gives the call to another coordinator.
  void forward_to_other_coordinator(const CallPointer& call);
  bool can_reach_quorums(const ConvergentRange& range, const Call& call, bool reads) const;
  bool has_quorum(const ConvergentRange& range, const Call& call) const;
  // Notes a step if the call is traced.
  void add_trace_event(const Call& call, const consensus::ProtocolEvent& event) const;
  void trace_quorum_met(const Call& call, const char* kind) const;
  void retry_later(const CallPointer& call, void (QuorumCoordinator::*step)(const CallPointer&));
  void finish_without_quorum(const CallPointer& call, std::string_view refusal);
  void reply_and_dequeue(const CallPointer& call, std::string_view reply);
  void dequeue_and_start_next(const CallPointer& call);

  // quorum_coordinator_large.cc
  bool needs_background_evaluation(Call& call, const ConvergentRange& range, std::string_view row);
  bool admit_or_queue_large_call(const CallPointer& call);
  bool may_exceed_deadline(const Call& call, Instant now);
  void schedule_call_restart(const CallPointer& call);
  void release_budget_and_admit_waiters(Call& call);
  void answer_read_without_repair(const CallPointer& call, const ConvergentRange& range);
  void evaluate_in_background(const CallPointer& call, ConvergentRange& range);

  // quorum_coordinator_reads.cc
  void begin_quorum_read(const CallPointer& call, ConvergentRange& range);
  void send_read_requests(const CallPointer& call, ConvergentRange& range, bool all);
  void on_read_answer(const CallPointer& call, const Note& answer, const Source& source);
  void advance_quorum_read(const CallPointer& call, bool failed);
  void hedge_slow_reads();

  // quorum_coordinator_writes.cc
  uint64_t fence_of(const ConvergentRange& range);
  void note_fence_of_replica(Call& call, LogIndex fence_index);
  KeyContext make_key_context(Call& call, const ConvergentRange& range);
  void evaluate_on_local_replica(const CallPointer& call, ConvergentRange& range);
  bool may_edit_local_row(const Call& call, const ConvergentRange& range) const;
  std::optional<std::string> apply_to_local_row(const CallPointer& call, std::string_view own);
  std::optional<std::string> record_result_and_replicate(const CallPointer& call, std::string_view own, KeyRun run);
  void send_row_to_replicas(const CallPointer& call, ConvergentRange& range, std::string_view row);
  void send_row_to_replica(const CallPointer& call, NodeId receiver, NodeId replica, const Note& request);
  void record_missed_write(const Call& call, NodeId replica);
  void resend_local_row(const CallPointer& call);
  void on_local_write_done(const CallPointer& call, uint64_t round, std::string_view error);
  void finish_or_retry_quorum_write(const CallPointer& call);

  ConvergentHost& host_;
  PeerExchange& exchange_;
  ConvergentRangeTable& ranges_;
  HintedHandoff& handoff_;
  ConvergentMetrics& metrics_;
  // Calls of one connection on one key form a queue. This map has the last call of each queue.
  std::unordered_map<uint64_t, CallPointer> lines_;
  // The calls that have started, one for each connection and key, and some that have ended since.
  std::deque<std::weak_ptr<Call>> begun_;
  std::deque<CallPointer> large_waiting_;
  size_t large_bytes_ = 0;  // The sum of Call::large over the admitted calls.
  // Queued calls on large values do not time out before this time, because another such call has succeeded.
  Instant large_deadline_ = 0;
  std::deque<CallPointer> first_in_line_;
  bool beginning_ = false;
  bool stopped_ = false;
  Instant ticked_at_ = loop_.now();
  Instant doubts_metadata_until_ =
      0;  // Until this time writes wait for current metadata, because the node has stalled.
  uint64_t bytes_ = 0;
  size_t for_peers_ = 0;
  std::deque<Speculation> speculations_;
  bool speculating_ = false;
  Duration usual_read_ = kMillisecond;    // A moving average of the time that another replica takes for a read.
  std::map<NodeId, Instant> slow_until_;  // Reads ask these nodes last, until the given time.
  std::vector<std::string_view> argv_;    // This buffer is kept only to save allocations.
};

}  // namespace cairn::server
