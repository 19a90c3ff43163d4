#include "server/coordination/shared/key_counts.h"

#include <set>
#include <tuple>

#include "base/codec.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/node_state.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
struct ReplicaCount {
  uint64_t number = 0;  // The keyspace's number for SELECT.
  uint64_t generation = 0, applied = 0;
  KeyCount count;

  auto rank() const { return std::tuple(generation, applied, count.keys); }
};
constexpr char kReportFormat = '\0';  // The first byte of a report.
constexpr Duration kCompleteSumKept = 60 * kSecond, kLookEvery = 100 * kMillisecond;
}  // namespace

void KeyCounter::recount_split_or_merged_ranges() {
  if (loop_.now() < next_look_) return;
  // The interval grows with the number of ranges, to keep an idle node's CPU use low.
  next_look_ = loop_.now() + kLookEvery + ranges_.all().size() * kMillisecond;
  std::erase_if(countings_, [this](const auto& one) { return ranges_.find(one.first) == nullptr; });
  drop_inherited_counts_if_recounted();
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

bool KeyCounter::has_counted(RangeId range, uint64_t generation) const {
  const auto counting = countings_.find(range);
  return counting != countings_.end() && counting->second.done && counting->second.generation == generation;
}

// After a split, only the sum of the inherited key counts is right. So all ranges of a keyspace switch to their own
// counts together.
void KeyCounter::drop_inherited_counts_if_recounted() {
  std::set<KeyspaceId> uncounted;
  std::erase_if(ranges_.inherited_keys(), [&](const auto& entry) {
    const Replica* replica = ranges_.find(entry.first);
    if (replica == nullptr || replica->blank() || replica->shape().generation != entry.second.generation) return true;
    if (!has_counted(entry.first, entry.second.generation)) uncounted.insert(replica->keyspace());
    return false;
  });
  std::erase_if(ranges_.inherited_keys(),
                [&](const auto& entry) { return !uncounted.contains(ranges_.find(entry.first)->keyspace()); });
}

std::string KeyCounter::encode_local_counts() const {
  std::string report(1, kReportFormat);
  for (const auto& [range, replica] : ranges_.all()) {
    const sharding::RangeDescriptor& shape = replica->shape();
    if (range == kSystemRange || replica->blank()) continue;
    const auto inherited = ranges_.inherited_keys().find(range);
    const bool inherits =
        inherited != ranges_.inherited_keys().end() && inherited->second.generation == shape.generation;
    if (shape.generation > 1 && !inherits && !has_counted(range, shape.generation)) continue;
    storage::RowSum sum = inherits ? inherited->second.sum : replica->tablet().row_sum();
    if (replica->keyspace() == kCursorKeyspace) sum = {};
    // An inherited count reports index 0, so that a real count from another replica wins.
    const uint64_t applied = inherits ? 0 : replica->applied().value;
    for (const uint64_t part : {range.value, uint64_t{shape.number}, shape.generation, applied})
      put_varint(report, part);
    for (const auto keys : {sum.rows, sum.expiring}) put_varint(report, keys > 0 ? static_cast<uint64_t>(keys) : 0);
    put_varint(report, static_cast<uint64_t>(std::max<int64_t>(sum.partly_expiring, 0)));
  }
  return report;
}

KeyCounts KeyCounter::sum_node_reports(std::span<const std::string> reports) const {
  std::map<RangeId, ReplicaCount> newest;
  for (const std::string& report : reports) {
    if (!report.starts_with(kReportFormat)) continue;
    for (Decoder in(std::string_view(report).substr(1)); in.ok() && !in.at_end();) {
      const RangeId range{in.varint()};
      const ReplicaCount next{in.varint(), in.varint(), in.varint(), {in.varint(), in.varint(), in.varint()}};
      if (in.ok() && next.rank() >= newest[range].rank()) newest[range] = next;
    }
  }
  KeyCounts counts;
  bool complete = true;
  const auto add = [&](RangeId range) {
    const auto found = newest.find(range);
    if (found == newest.end() || found->second.count.keys == 0) return;
    counts[found->second.number].keys += found->second.count.keys;
    counts[found->second.number].expiring += found->second.count.expiring;
    counts[found->second.number].with_expiring_fields += found->second.count.with_expiring_fields;
  };
  for (const auto& [range, row] : node_.directory.ranges()) {
    if (node_.directory.key_moves().is_unfinished(row.keyspace_id)) continue;
    const auto is_reported = [&](const auto& parent) { return newest.contains(parent.first); };
    const uint64_t generation = newest.contains(range) ? newest.at(range).generation : 0;
    add(range);
    if (generation == row.generation + 1 && row.order.kind == sharding::RangeOrder::Kind::kSplit &&
        newest.contains(row.order.other)) {
      add(row.order.other);  // The replicas split before the system range records it.
    } else if (generation == 0 && !row.made_from.empty() && std::ranges::all_of(row.made_from, is_reported)) {
      // Replicas merge only after the system range has recorded the merge.
      for (const auto& [parent, serial] : row.made_from) add(parent);
    } else if (generation != row.generation && std::max(generation, row.generation) > 1) {
      complete = false;
    }
  }
  if (!complete) return loop_.now() < complete_until_ ? complete_ : counts;
  complete_until_ = loop_.now() + kCompleteSumKept;
  return complete_ = counts;
}

}  // namespace cairn::server
