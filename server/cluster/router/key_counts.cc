#include "server/cluster/router/key_counts.h"

#include "base/codec.h"
#include "server/cluster/ranges/ranges.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
struct ReplicaCount {
  uint64_t number = 0;  // SELECT takes it.
  uint64_t generation = 0, applied = 0;
  KeyCount count;
};
}  // namespace

std::string report_key_counts(const Ranges& ranges) {
  std::string report;
  for (const auto& [range, replica] : ranges.all()) {
    if (range == kSystemRange || replica->keyspace() == kCursorKeyspace || replica->blank()) continue;
    const sharding::RangeDescriptor& shape = replica->shape();
    const storage::RowSum sum = replica->tablet().row_sum();
    for (const uint64_t part : {range.value, uint64_t{shape.number}, shape.generation, replica->applied().value})
      put_varint(report, part);
    for (const auto keys : {sum.rows, sum.expiring}) put_varint(report, keys > 0 ? static_cast<uint64_t>(keys) : 0);
  }
  return report;
}

KeyCounts count_cluster_keys(const Ranges& ranges, std::span<const std::string> reports) {
  std::map<RangeId, ReplicaCount> newest;
  for (const std::string& report : reports) {
    for (Decoder in(report); in.ok() && !in.at_end();) {
      const RangeId range{in.varint()};
      const ReplicaCount next{in.varint(), in.varint(), in.varint(), {in.varint(), in.varint()}};
      if (!in.ok() || !ranges.map().has(range)) continue;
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
  return counts;
}

}  // namespace cairn::server
