#include "consensus/event_ring.h"

#include <algorithm>
#include <ranges>
#include <string_view>

#include "base/assert.h"

namespace cairn::consensus {

EventRing::Record* EventRing::find_recent_duplicate(const ProtocolEvent& event, uint64_t time_ms) {
  using Kind = ProtocolEvent::Kind;
  const uint64_t within_ms = facts_of(event.kind).repeats_within_ms;
  const bool of_other_range = event.kind == Kind::kHintStored || event.kind == Kind::kHintHandedOn;
  for (Record& record : *records_ | std::views::reverse) {
    const ProtocolEvent& known = record.event;
    if (facts_of(known.kind).repeats_within_ms == 0) break;
    if (known.node != event.node) continue;
    // Merkle trees that match again after a difference get a new record.
    if (event.kind == Kind::kTreesEqual && known.kind != event.kind) break;
    if (known.kind == event.kind && known.term == event.term && std::string_view(known.why) == event.why &&
        (!of_other_range || known.first == event.first)) {
      return time_ms <= record.last_ms + within_ms ? &record : nullptr;
    }
  }
  return nullptr;
}

void EventRing::add(const ProtocolEvent& event, uint64_t time_ms, uint64_t count) {
  if (!records_) records_ = std::make_unique<std::vector<Record>>();
  if (Record* record = find_recent_duplicate(event, time_ms)) {
    *record = {event, record->seq, record->first_ms, std::max(record->last_ms, time_ms), record->count + count};
    return;
  }
  const uint64_t seq = records_->empty() ? 1 : records_->back().seq + 1;
  if (records_->size() == kCapacity) records_->erase(records_->begin());
  records_->push_back({event, seq, time_ms, time_ms, count});
  CAIRN_ASSERT_MSG(records_->size() <= kCapacity && seq - records_->front().seq + 1 == records_->size(),
                   "the ring has the newest records, without gaps");
}

}  // namespace cairn::consensus
