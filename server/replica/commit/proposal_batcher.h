// Brings the effects of a leader's commands into the log. Effects gather in the open batch, which becomes one log entry
// and is then proposed, committed and applied. This class also says what each reply waits for in the ReplyGate, and
// holds notices (messages and invalidations) back until what they tell is committed.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <map>
#include <set>

#include "server/replica/commit/feed_queue.h"
#include "server/replica/commit/replica_state.h"
#include "server/replica/commit/reply_delivery.h"
#include "server/replica/commit/reply_gate.h"
#include "server/replica/evaluation/evaluator.h"

namespace cairn::server {

// Invariant: batches are numbered from 1, and commit in that order without gaps.
// Invariant: once `life` is over, it proposes no open batch, runs no task and reports no commit to the gate.
// Thread safety: on the range loop.
class ProposalBatcher {
 public:
  // `refused` runs if the log has not taken a batch. Later evaluations have seen the effects of that batch, so
  // `refused` must end `life`.
  ProposalBatcher(ReplicaState& replica, Evaluator& evaluator, ReplyGate& gate, const Lifetime& life, Task refused)
      : replica_(replica), evaluator_(evaluator), gate_(gate), life_(life), refused_(std::move(refused)) {}
  ProposalBatcher(const ProposalBatcher&) = delete;
  ~ProposalBatcher() { replica_.metrics.pending_bytes -= pending_bytes_ + counted_open_bytes_; }

  void begin_turn();
  // Asks a majority to confirm this leadership (a read round), if reads of this event loop iteration wait for that.
  void end_turn_and_confirm_reads();
  // The time by which the commands of this event loop iteration decide what has expired.
  uint64_t turn_ms() const { return turn_ms_; }
  // Sets the time of the range back to the wall clock.
  void go_back() { replica_.clock.go_back(turn_ms_ = replica_.loop.wall_ms(), replica_.loop.now()); }
  uint64_t next_order() { return next_order_++; }  // Numbers the commands in their order of arrival.

  // Moves the reply of a write, which is `reply` from `reply_start` on, into the ReplyGate until the open batch
  // commits.
  void park_write(const CommandCall& call, RespWriter& reply, size_t reply_start, uint64_t order);
  // Decides whether the reply of a command that wrote nothing must wait. If so, the bytes from `reply_start` on
  // are moved into the ReplyGate.
  ReplyDelivery settle_read(const CommandCall& call, RespWriter& reply, size_t reply_start, uint64_t order,
                            uint64_t seen_batch = 0, Notices notices = {});
  // Answers a repeated blocking command with the reply that was recorded at its first run.
  void reply_from_receipt(const CommandCall& call, const Receipt& receipt);
  // Answers a kOutcomeCommand about a write that is applied. The answer may have to wait for more replicas.
  ReplyDelivery repeat_write(const CommandCall& call, RespWriter& reply, std::string_view first_reply);
  // Queues the pub/sub messages and cache invalidations of a command whose operations are in the open batch, or become
  // the next batch.
  void announce(const CommandCall& call, std::string_view operations, Notices notices);

  FeedQueue& feed() { return feed_; }
  const FeedQueue& feed() const { return feed_; }
  // Whether a script or transaction of this node's session has published a message that still awaits its commit.
  bool holds_message_of(uint64_t session) const { return publishing_sessions_.contains(session); }
  bool has_open() const { return !evaluator_.pending().batch.empty(); }
  size_t open_bytes() const {
    return evaluator_.pending().batch.bytes().size() + replica_.receipts.open_bytes() +
           replica_.write_receipts.open_bytes() + feed_.open_bytes();
  }
  void force_entry();  // Makes sure that the open batch becomes an entry, even if no command has effects in it.
  // True: a batch of this size must wait. The log has no room, or it would refuse the batch, as during a transfer of
  // leadership, and a refusal would leave the pending writes in doubt.
  bool must_wait_for_log(size_t bytes) const;
  void propose_open(Task when_applied = {});  // Proposes the open batch, unless it is empty or has to wait.
  // Proposes an entry without effects that tells the replicas the time, unless another entry is on its way.
  void propose_timestamp_entry();
  // Whether effects may still enter the log that were evaluated while the import `evaluated_under` (or none) was
  // active. Background commands and transactions must check this, because an import may have begun or ended since.
  bool is_import_fence_unchanged(uint64_t evaluated_under) const;
  // Proposes the effects of a long command as an entry of their own. `in_log` becomes true as soon as the log has taken
  // them, before any reply leaves. Requires: the open batch is empty.
  void propose_as_separate_entry(const CommandCall& call, std::string payload, ReplyGate::Reply reply, bool& in_log);

  void mark_batch_committed_at(LogIndex index);
  // The tablet has the entry up to byte `payload_offset` of its payload. SIZE_MAX: it has the whole entry.
  void record_apply_progress(LogIndex index, size_t payload_offset);
  void round_done(uint64_t round);
  bool holds_notices() const { return !outbox_.empty(); }  // They wait for a commit or a read round.
  // Some of them may belong to a batch that is in the log. Those of the open batch end with it.
  bool holds_logged_notices() const { return !pending_.empty() || (holds_notices() && outbox_.front().batch <= done_); }
  uint64_t unbegun_round() const { return round_ > closed_round_ ? round_ : 0; }  // 0: no read has opened one.
  // Runs the task once a quorum has confirmed that this node still leads now. Requires: begin_turn() was called.
  void after_round(Task task) { after_round_.emplace_back(open_round(), std::move(task)); }

  uint64_t done() const { return done_; }  // The newest committed batch.
  uint64_t newest() const;                // The newest batch with effects, proposed or not. 0: all batches are applied.
  void after(uint64_t batch, Task task);  // Runs the task once the batch is applied, which may be at once.
  // The size of the batches that are proposed and not committed.
  uint64_t pending_bytes() const { return pending_bytes_; }
  bool stalled(Duration limit);  // True: batches are proposed, and none has committed for `limit`.

 private:
  void count_open_batch();
  uint64_t round_for_read(const CommandCall& call, bool is_confirmed);  // 0: the reply waits for none.
  uint64_t open_round();  // Returns a read round that has not begun yet, and is asked for at the end of this turn.

  struct Proposed {
    uint64_t number = 0;
    LogIndex index;
    Instant at = 0;
    size_t bytes = 0;
    // The newest check of leadership (read round) before the proposal. The commit confirms that check too.
    uint64_t round = 0;
  };
  // The pub/sub messages and cache invalidations of one command. They are sent in the order in which their commands
  // ran, once the writes that they report are committed.
  struct HeldNotices {
    // The batch that must commit, and the check of leadership that must succeed, before the notices are sent. 0: none.
    uint64_t batch = 0, round = 0;
    ReplyAddress origin;
    Notices notices;

    bool has_script_message() const { return std::ranges::any_of(notices, &Notice::is_published_by_script); }
    bool has_local_message() const { return origin.kind == ReplyAddress::Kind::kSession && has_script_message(); }
    bool has_script_message_of(const ReplyAddress& command) const {
      return origin.node == command.node && origin.id == command.id && origin.sequence == command.sequence &&
             has_script_message();
    }
  };

  bool is_first(const LazyQueue<Proposed>& batches, LogIndex index) const {
    return !life_.over() && !batches.empty() && batches.front().index == index;
  }
  bool append_batch_to_log(std::string payload);  // False: the payload is certainly not in the log.
  void mark_oldest_batch_committed();
  uint64_t record_noop_write_receipt(const CommandCall& call, std::string_view reply, const Notices& notices);
  // Queues messages and invalidations. They are never sent before those that were queued earlier.
  const HeldNotices& append_notices_to_outbox(HeldNotices held);
  void send_committed_notices();
  void send_notices_if_only_stats(const CommandCall& call, Notices& notices);

  ReplicaState& replica_;
  Evaluator& evaluator_;
  ReplyGate& gate_;
  const Lifetime& life_;
  Task refused_;
  FeedQueue feed_{replica_, evaluator_.pending(), life_};
  uint64_t turn_ms_ = 0;  // The Unix time that the commands of this event loop iteration see. 0: none has run yet.
  // turn_ms_ is the time of an earlier iteration of the event loop, whose effects are still in the open batch.
  bool turn_over_ = false;
  uint64_t next_order_ = 1;
  // The batches that wait for their commit, and the committed ones that wait to be applied.
  LazyQueue<Proposed> pending_, unapplied_;
  size_t pending_bytes_ = 0;
  size_t counted_open_bytes_ = 0;  // The part of the open batch that ReplicaMetrics::pending_bytes includes.
  uint64_t done_ = 0, applied_ = 0;
  std::multimap<uint64_t, Task> after_;
  LazyQueue<std::pair<uint64_t, Task>> after_round_;
  uint64_t watched_batch_ = 0;  // The value of done_ when stalled() last saw progress.
  Instant watched_since_ = 0;
  // The check of leadership (read round) to ask for at the end of this event loop iteration, or 0.
  uint64_t round_ = 0;
  // The newest check of leadership (read round) after which a batch was proposed. Later reads need a new check.
  uint64_t closed_round_ = 0;
  // For each node, the newest read round that a command of its clients waits for. 0 stands for this node.
  boost::unordered_flat_map<uint64_t, uint64_t> client_rounds_;
  LazyQueue<HeldNotices> outbox_;
  std::multiset<uint64_t> publishing_sessions_;  // One for each entry of `outbox_` with has_local_message().
  // For each connection (node, session) with a command in the ReplyGate that could see other rows if it ran again, the
  // batch that the latest such command waits for. Later reads of the connection wait for that batch too.
  boost::unordered_flat_map<std::pair<uint64_t, uint64_t>, uint64_t> reads_wait_for_;
  uint64_t messages_wait_for_ =
      0;  // The batch of the last write that is not listed there, because no read waits for it.
};

}  // namespace cairn::server
