#include "server/routing/forward/refused_forward_streams.h"

#include <algorithm>

namespace cairn::server {

bool RefusedForwardStreams::is_stream_refused(const ReplyTarget& target, RangeId range) {
  if (refusals_.empty()) return false;
  const auto found = refusals_.find({target.node, target.sequence, range});
  if (found == refusals_.end()) return false;
  const Refusal now{target.id >> kRequestBits, target.epoch};
  if (now > found->second) {
    refusals_.erase(found);
    return false;
  }
  return now.life == found->second.life;
}

void RefusedForwardStreams::mark_stream_refused(const ReplyTarget& target, RangeId range) {
  if (refusals_.size() >= kMax) refusals_.erase(refusals_.begin());
  Refusal& known = refusals_[{target.node, target.sequence, range}];
  known = std::max(known, Refusal{target.id >> kRequestBits, target.epoch});
}

void RefusedForwardStreams::clear_refusals_of_node(NodeId node) {
  std::erase_if(refusals_, [&](const auto& entry) { return entry.first.node == node; });
}

}  // namespace cairn::server
