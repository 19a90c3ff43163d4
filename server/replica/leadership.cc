#include "server/replica/leadership.h"

#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr Duration kTransferPutOffMax = 200 * kMillisecond;
}  // namespace

Leadership::Leadership(ReplicaState& replica, Applier& applier, const AckGate& rule)
    : replica_(replica),
      applier_(applier),
      term_(replica.core().term()),
      gate_(replica, rule),
      blocking_(replica, term_),
      runner_(std::make_unique<CommandRunner>(replica, *this)) {}

bool Leadership::directs() const {
  return !runner_->ended() && replica_.core().may_propose() && !applier_.installing() &&
         replica_.tablet.applied().index >= leads_from_;
}

// A transfer that is put off is tried again at the end of each turn. Until then the replica takes no commands.
void Leadership::step(const consensus::Input& input) {
  if (const auto* transfer = std::get_if<consensus::Transfer>(&input)) {
    batches().propose_open();  // afterwards it would be refused
    if (!transfer_) transfer_by_ = replica_.loop.now() + kTransferPutOffMax;
    transfer_ = replica_.loop.now() < transfer_by_ && gate_.awaits_copies() ? std::optional(*transfer) : std::nullopt;
    if (transfer_) return;
  }
  replica_.log.step(input);
}

void Leadership::note_in_memory(NodeId follower, const consensus::InMemory& said) {
  if (said.term != term_) return;
  gate_.note_in_memory(follower, said.index);
  replica_.touch();
}

void Leadership::end_turn(bool gather) {
  runner_->go_on();
  if (!gather || gate_.rule().mode == Durability::kMemory) batches().propose_open();
  if (gate_.watchful()) gate_.open();
  if (transfer_) step(*transfer_);
  batches().end_turn();
}

void Leadership::tick() {
  given_up_.clear();
  if (gate_.watchful() && (gate_.holds_writes() || transfer_)) {
    gate_.expire();
    replica_.touch();
  }
  runner_->long_commands().watch_scripts();
  blocking_.expire();
}

bool Leadership::idle() const {
  return given_up_.empty() && !gate_.holds_writes() && !transfer_ && blocking_.idle() && runner_->idle();
}

void Leadership::give_up_pending() {
  const consensus::ReplicatedLog& core = replica_.core();
  leads_from_ = core.last_index();  // first: nothing may be run again here without the effects that are pending
  end(!runner_->ended() && core.role() == consensus::Role::kLeader && core.term() == term_);
}

// Whoever gets a reply may send the next command at once. So the replies leave last.
void Leadership::end(bool same_term) {
  ReplyGate::Leftovers left = gate_.end_leadership(same_term);
  gate_.confirm_round(replica_.last_round);
  runner_->end(left);
  blocking_.waiters().dismiss_all(replica_.tablet.applied().index);
  if (same_term) given_up_.push_back(std::exchange(runner_, std::make_unique<CommandRunner>(replica_, *this)));
  if (!same_term) transfer_.reset();
  gate_.answer(left);
  blocking_.answer_dismissed();
}

}  // namespace cairn::server
