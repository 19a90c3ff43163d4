// Commands that the leader does not keep any longer: those of clients that have gone, and those that nobody confirms.
#include <algorithm>
#include <ranges>

#include "server/call/command_sink.h"
#include "server/replica/replica.h"

namespace cairn::server {

void Replica::withdraw(const ClosedClients& clients) {
  const std::vector<uint64_t> ids = queues_.abandoned_by(clients);
  if (ids.empty()) return;
  const std::string error = "-" + std::string(kClientClosed) + "\r\n";
  // The last ones first: none of them shall run because one in front of it is gone.
  for (const uint64_t id : std::views::reverse(ids)) {
    WaitingCommand* waiting = queues_.find(id);
    if (waiting == nullptr) continue;  // leadership was lost meanwhile
    const ReplyTarget target = waiting->command.target();
    finish_waiting(*waiting);
    host_.deliver(target, error);
  }
  queues_.forget_removed();
}

bool Replica::stalled(Duration limit) {
  const Instant now = host_.loop().now();
  if (!leading_ || pending_.empty() || done_batch_ != watched_batch_) {
    watched_batch_ = done_batch_;
    watched_since_ = now;
    return false;
  }
  return now >= std::max(watched_since_, pending_.front().proposed_at) + limit;
}

void Replica::give_up_pending() {
  leads_from_ = core().last_index();  // first: nothing may be run again here without the effects that are pending
  lose_leadership(core().role() == consensus::Role::kLeader && core().term() == leading_term_);
  if (core().role() != consensus::Role::kLeader) return;
  leading_ = true;
  ++leadership_;
  evaluator_leads_ = false;
}

}  // namespace cairn::server
