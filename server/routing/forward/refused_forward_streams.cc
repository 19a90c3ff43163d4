#include "server/routing/forward/refused_forward_streams.h"

#include <algorithm>
#include <utility>

namespace cairn::server {

bool RefusedForwardStreams::is_stream_refused(const ReplyTarget& target, RangeId range) {
  for (auto* generation : {&refusals_, &older_refusals_}) {
    if (generation->empty()) continue;
    const auto found = generation->find({target.node, target.sequence, range});
    if (found == generation->end()) continue;
    const Refusal now{target.id >> kRequestBits, target.epoch};
    if (now <= found->second) return now.life == found->second.life;
    generation->erase(found);
  }
  return false;
}

void RefusedForwardStreams::mark_stream_refused(const ReplyTarget& target, RangeId range) {
  if (refusals_.size() >= kMax) begin_generation();
  const Key key{target.node, target.sequence, range};
  refusals_.insert(older_refusals_.extract(key));
  Refusal& known = refusals_[key];
  known = std::max(known, Refusal{target.id >> kRequestBits, target.epoch});
}

void RefusedForwardStreams::forget_old_refusals(Instant now) {
  if (now < next_generation_at_) return;
  next_generation_at_ = now + kKeptFor;
  begin_generation();
}

void RefusedForwardStreams::begin_generation() { older_refusals_ = std::exchange(refusals_, {}); }

}  // namespace cairn::server
