// What a replica has from its election to the end of that term. Its CommandRunner may be given up and replaced within
// the term. Committed writes that wait for copies, the attempts of blocked clients and orders outlast that.
#pragma once

#include "server/replica/blocking_commands.h"
#include "server/replica/command_runner.h"
#include "server/replica/commit/shape_entry.h"

namespace cairn::server {

// Thread safety: on the range loop.
class Leadership {
 public:
  Leadership(ReplicaState& replica, Applier& applier, const AckGate& rule);

  Term term() const { return term_; }
  ReplyGate& gate() { return gate_; }
  BlockingCommands& blocking() { return blocking_; }
  CommandRunner& runner() { return *runner_; }
  Batches& batches() { return runner_->batches(); }
  bool directs() const;  // it may propose, and knows the effects of all that its log holds
  bool leads() const {
    return !closing_ && !transfer_ && replica_.shape.order.kind != sharding::RangeOrder::Kind::kFreeze && directs();
  }

  // Replica describes these.
  void step(const consensus::Input& input);
  void end_turn(bool gather);
  void tick();
  bool idle() const;
  void give_up_pending();
  void pursue(const sharding::RangeDescriptor& row);

  // Every command is answered or handed on. With `same_term` another runner begins.
  void end(bool same_term = false);

 private:
  void move_on();
  void prepare_split();
  void close_and_propose(const ShapeEntry& entry);
  void propose_shape(const ShapeEntry& entry);

  ReplicaState& replica_;
  Applier& applier_;
  const Term term_;
  ReplyGate gate_;
  BlockingCommands blocking_;
  std::unique_ptr<CommandRunner> runner_;
  std::vector<std::unique_ptr<CommandRunner>> given_up_;  // until the next tick, as their functions may be on the stack
  LogIndex leads_from_;  // entries whose effects are no longer known in advance end here
  // A transfer waits for the writes that still need copies, for the next leader could not answer them.
  std::optional<consensus::Transfer> transfer_;
  Instant transfer_by_ = 0;
  bool closing_ = false;  // it takes no commands, because it is about to split or freeze
  LogIndex shape_proposed_;
  uint32_t preparations_ = 0;  // of the next split
};

}  // namespace cairn::server
