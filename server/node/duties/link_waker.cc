#include "server/node/duties/link_waker.h"

#include <utility>

#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/link_driver.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr uint64_t kRenewalsWhileAwake = 3;

// Whoever sends such a frame waits for its receiver, and must notice soon if that node is lost.
bool should_frame_keep_link_awake(std::string_view frame) {
  switch (static_cast<FrameKind>(frame_kind(frame))) {
    case FrameKind::kConsensus:
    case FrameKind::kWitnessRequest:
    case FrameKind::kForward:
    case FrameKind::kForwardWrite:
    case FrameKind::kForwardWithoutTexts:
    case FrameKind::kCommandBundle:
    case FrameKind::kRelay: return true;
    default: return false;
  }
}
}  // namespace

void LinkWaker::tick(Instant now) {
  if (!links_) return;
  const uint32_t rounds = state_.rest_rounds();
  links_->set_rest_rounds(rounds);
  set_wake_on_sent_frames(rounds > 1);
  if (!observing_ || now < scan_at_) return;
  scan_at_ = now + renewal_interval();
  wake_voters_of_serving_leaders(now);
}

Duration LinkWaker::renewal_interval() const { return state_.options.link.awake_for / kRenewalsWhileAwake; }

void LinkWaker::set_wake_on_sent_frames(bool observing) {
  if (std::exchange(observing_, observing) == observing) return;
  const FrameSender::Observer observer = [this](NodeId to, std::string_view frame) {
    if (should_frame_keep_link_awake(frame)) keep_link_awake(to, loop_.now());
  };
  data_plane_.sender().set_observer(observing ? observer : nullptr);
}

// Reads under a lease send no frames, so they are found by the counts of the replicas.
void LinkWaker::wake_voters_of_serving_leaders(Instant now) {
  std::map<RangeId, uint64_t> commands;
  for (const auto& [range, replica] : data_plane_.replicas()) {
    if (replica->convergent() || !replica->leads()) continue;
    const uint64_t served = commands[range] = replica->load().counts().commands;
    const auto before = commands_.find(range);
    if (before == commands_.end() || before->second == served) continue;
    for (const consensus::Member& voter : replica->core().configuration().voters) keep_link_awake(voter.node, now);
  }
  commands_ = std::move(commands);
}

void LinkWaker::keep_link_awake(NodeId peer, Instant now) {
  Instant& renew_at = renew_at_[peer];
  if (now < renew_at || peer == state_.identity.node) return;
  renew_at = now + renewal_interval();
  links_->wake(peer);
}

}  // namespace cairn::server
