// All that a replica has only while it leads, from its election to the end of that term. Within the term the
// CommandRunner may be given up and replaced, as before a split. The ReplyGate, the blocking commands and the progress
// of a planned move, split or merge belong to the Leadership itself.
#pragma once

#include "server/replica/blocking_commands.h"
#include "server/replica/command_runner.h"
#include "server/replica/commit/shape_entry.h"

namespace cairn::server {

// Invariant: it takes commands only while it knows the effects of every entry in its log. So after a runner is given
// up, the next one waits until all that was proposed is applied.
// Thread safety: on the range loop.
class Leadership {
 public:
  Leadership(ReplicaState& replica, LogApplier& applier, const AckGate& rule);

  Term term() const { return term_; }
  ReplyGate& gate() { return gate_; }
  BlockingCommands& blocking() { return blocking_; }
  CommandRunner& runner() { return *runner_; }
  ProposalBatcher& batches() { return runner_->batches(); }
  bool may_propose() const;  // True: this replica may propose, and knows the effects of all that its log holds.
  // True: this replica takes commands. It does not during a transfer of leadership, a change of the range's descriptor
  // (as for a split), or the freeze before a merge.
  bool leads() const {
    return !closing_ && !transfer_ && replica_.shape.order.kind != sharding::RangeOrder::Kind::kFreeze && may_propose();
  }

  // The functions from here to pursue() do the work of the Replica functions that replica.h describes.
  void step(const consensus::Input& input);
  void end_turn(bool keep_batching);
  void tick();
  bool idle() const;
  void give_up_pending();
  void pursue(const sharding::RangeDescriptor& descriptor);

  // Answers every waiting command, or hands it on. With `same_term` a new runner begins.
  void end(bool same_term = false);

 private:
  bool may_hold_messages();
  void advance_replica_move();
  bool prepare_feed_for_transfer();  // False: the transfer has to wait.
  void flush_then_propose_split();
  void drain_and_propose_descriptor(const ShapeEntry& entry);
  void propose_descriptor_change(const ShapeEntry& entry);

  ReplicaState& replica_;
  LogApplier& applier_;
  const Term term_;
  ReplyGate gate_;
  BlockingCommands blocking_;
  std::unique_ptr<CommandRunner> runner_;
  // Replaced runners live until the next tick, because their functions may be on the stack.
  std::vector<std::unique_ptr<CommandRunner>> given_up_;
  // Commands wait until this entry is applied, because they could not see the writes up to it before then.
  LogIndex leads_from_;
  // A leadership transfer that waits until pending writes have reached enough replicas. The next leader could not
  // answer them.
  std::optional<consensus::Transfer> transfer_;
  Instant transfer_asked_at_ = 0;
  bool has_lost_messages_ = false;  // The term has ended before all messages of its writes could leave.
  // No commands are taken, because an entry that changes the range's descriptor, such as a split, is about to be
  // proposed.
  bool closing_ = false;
  // The newest entry that changes the range's descriptor, among those that this leadership has proposed.
  LogIndex shape_proposed_;
  uint32_t preparations_ = 0;  // How many flushes were asked for to make the memtable small for the next split.
};

}  // namespace cairn::server
