#include "server/coordination/shared/message_handovers.h"

#include <algorithm>
#include <ranges>

#include "base/assert.h"
#include "server/commands/messages/publish.h"

namespace cairn::server {

void MessageHandovers::note_takeover(NodeId successor, const Takeover& takeover, Instant now) {
  const auto is_later = [&](const Handover& other) { return other.takeover.term > takeover.term; };
  handovers_.insert(std::ranges::find_if(handovers_, is_later), {successor, takeover, now + kPatience});
}

bool MessageHandovers::hold(NodeId from, Notice& message) {
  for (Handover& handover : handovers_ | std::views::reverse) {
    if (handover.successor != from || !handover.takeover.scope.orders(message_ordering_slot(message))) continue;
    held_bytes_ += message.bytes();
    handover.held.push_back(std::move(message));
    return true;
  }
  return false;
}

MessageHandovers::Due MessageHandovers::take_due(Instant now) {
  Due due;
  for (Handover& handover : handovers_) {
    if (!handover.is_open) continue;
    const bool has_ended = ends_.contains(handover.takeover.from);
    handover.is_open = !has_ended && now < handover.deadline && held_bytes_ <= kHeldBytesMax;
    if (!has_ended && !handover.is_open) due.lost.push_back(handover.takeover.scope);
  }
  // A range can change hands twice before the first leader's last message has arrived.
  for (auto at = handovers_.begin(); at != handovers_.end();) {
    const auto precedes = [&](const Handover& earlier) { return earlier.takeover.scope.overlaps(at->takeover.scope); };
    if (at->is_open || std::any_of(handovers_.begin(), at, precedes)) {
      ++at;
      continue;
    }
    for (Notice& message : at->held) {
      CAIRN_ASSERT(held_bytes_ >= message.bytes());
      held_bytes_ -= message.bytes();
      due.messages.push_back(std::move(message));
    }
    at = handovers_.erase(at);
  }
  return due;
}

void MessageHandovers::forget_old_ends(Instant now) {
  std::erase_if(ends_, [now](const auto& end) { return now >= end.second + kEndsKept; });
}

}  // namespace cairn::server
