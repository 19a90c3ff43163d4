#include "server/cluster/router/key_counts.h"

#include "base/codec.h"
#include "server/cluster/ranges/ranges.h"
#include "server/cluster/state/node_state.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
struct ReplicaCount {
  uint64_t number = 0;  // SELECT takes it.
  uint64_t generation = 0, applied = 0;
  KeyCount count;
};
constexpr Duration kCompleteSumKept = 60 * kSecond, kLookEvery = 100 * kMillisecond;
}  // namespace

void KeyCounter::tick() {
  if (loop_.now() < next_look_) return;
  next_look_ = loop_.now() + kLookEvery + ranges_.all().size() * kMillisecond;  // An idle node stays idle.
  std::erase_if(countings_, [this](const auto& one) { return ranges_.find(one.first) == nullptr; });
  for (const auto& [range, replica] : ranges_.all()) {
    if (replica->shape().generation <= 1 || replica->blank()) continue;  // Only splits and merges lose the count.
    const uint64_t generation = replica->shape().generation;
    const auto [counting, is_new] = countings_.try_emplace(range, Counting{generation});
    if (!is_new && counting->second.generation == generation) continue;
    counting->second = {generation};
    replica->tablet().count(loop_.unless_stopped([this, id = range, generation](const auto& /*sum*/) {
      const auto found = countings_.find(id);
      if (found != countings_.end() && found->second.generation == generation) found->second.done = true;
    }));
  }
}

std::string KeyCounter::report() const {
  std::string report;
  for (const auto& [range, replica] : ranges_.all()) {
    const sharding::RangeDescriptor& shape = replica->shape();
    const auto counting = countings_.find(range);
    const bool counted =
        counting != countings_.end() && counting->second.done && counting->second.generation == shape.generation;
    if (range == kSystemRange || replica->blank() || (shape.generation > 1 && !counted)) continue;
    const storage::RowSum sum =
        replica->keyspace() == kCursorKeyspace ? storage::RowSum() : replica->tablet().row_sum();
    for (const uint64_t part : {range.value, uint64_t{shape.number}, shape.generation, replica->applied().value})
      put_varint(report, part);
    for (const auto keys : {sum.rows, sum.expiring}) put_varint(report, keys > 0 ? static_cast<uint64_t>(keys) : 0);
  }
  return report;
}

KeyCounts KeyCounter::sum(std::span<const std::string> reports) const {
  std::map<RangeId, ReplicaCount> newest;
  for (const std::string& report : reports) {
    for (Decoder in(report); in.ok() && !in.at_end();) {
      const RangeId range{in.varint()};
      const ReplicaCount next{in.varint(), in.varint(), in.varint(), {in.varint(), in.varint()}};
      if (!in.ok() || !ranges_.map().has(range)) continue;
      ReplicaCount& known = newest[range];
      if (std::pair(next.generation, next.applied) >= std::pair(known.generation, known.applied)) known = next;
    }
  }
  KeyCounts counts;
  for (const auto& [range, replica] : newest) {
    if (replica.count.keys == 0) continue;
    KeyCount& sum = counts[replica.number];
    sum.keys += replica.count.keys;
    sum.expiring += replica.count.expiring;
  }
  const auto is_counted = [&](const auto& row) {
    const auto found = newest.find(row.first);
    return row.second.generation <= 1 || (found != newest.end() && found->second.generation == row.second.generation);
  };
  if (!std::ranges::all_of(node_.directory.ranges(), is_counted))
    return loop_.now() < complete_until_ ? complete_ : counts;
  complete_until_ = loop_.now() + kCompleteSumKept;
  return complete_ = counts;
}

}  // namespace cairn::server
