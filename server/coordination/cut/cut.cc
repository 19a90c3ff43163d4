#include "server/coordination/cut/cut.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "base/fields.h"

namespace cairn::server {
namespace {
constexpr uint8_t kCutFormat = 1, kCutFormatWithLeftOutKeys = 2;
}

// The snapshot overlaps every write quorum that the cluster knows of. But a client of an isolated node can ask for a
// single replica, and no other node can learn of that write.
std::string Cut::describe_absent_replicas(const std::vector<uint64_t>& databases) const {
  std::set<uint64_t> nodes;
  std::set<std::string_view> keyspaces;
  for (const CutPart& part : parts) {
    if (!part.convergent() || (!databases.empty() && std::ranges::count(databases, part.range.number) == 0)) continue;
    if (std::ranges::count(gaps, part.range.keyspace_id, &KeyspaceGap::keyspace) != 0) continue;
    for (const auto& [node, replica] : part.range.members) {
      if (std::ranges::count(part.holders, node) != 0) continue;
      nodes.insert(node.value);
      keyspaces.insert(part.range.keyspace);
    }
  }
  if (nodes.empty()) return {};
  return fmt::format("node {} did not answer, so writes to {} that no other replica has are not included",
                     fmt::join(nodes, ", "), fmt::join(keyspaces, ", "));
}

void fields(auto& io, CutPart& part) {
  std::string descriptor;
  if (!io.kReads) sharding::encode(descriptor, part.range);
  io(descriptor, part.mark, part.holders);
  if (!io.kReads) return;
  auto range = sharding::decode_range_descriptor(descriptor);
  io.require(range.has_value());
  if (range) part.range = std::move(*range);
}

void fields(auto& io, Cut& cut) {
  const auto leaves_keys_out = [](const CutPart& part) { return !part.left_out.empty(); };
  uint8_t format = std::ranges::any_of(cut.parts, leaves_keys_out) ? kCutFormatWithLeftOutKeys : kCutFormat;
  io(as_fixed(format), as_fixed(cut.id), cut.wall_ms);
  io.require(format == kCutFormat || format == kCutFormatWithLeftOutKeys);
  io.until_end(cut.parts, [&](CutPart& part) {
    io(part);
    if (format == kCutFormatWithLeftOutKeys) io(part.left_out);
  });
}
std::string Cut::encode() const { return to_bytes(*this); }
std::optional<Cut> Cut::decode(std::string_view bytes) { return from_bytes<Cut>(bytes); }

}  // namespace cairn::server
