#include "server/coordination/cut/cut.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "base/codec.h"

namespace cairn::server {
namespace {
constexpr uint8_t kCutFormat = 1;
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

std::string Cut::encode() const {
  std::string out;
  put_u8(out, kCutFormat);
  put_u64(out, id);
  put_varint(out, wall_ms);
  for (const CutPart& part : parts) {
    std::string range;
    sharding::encode(range, part.range);
    put_bytes(out, range);
    put_varint(out, part.mark.value);
    put_varint(out, part.holders.size());
    for (const NodeId node : part.holders) put_varint(out, node.value);
  }
  return out;
}

std::optional<Cut> Cut::decode(std::string_view bytes) {
  Decoder in(bytes);
  if (in.u8() != kCutFormat) return std::nullopt;
  Cut cut{in.u64(), in.varint(), {}};
  while (!in.at_end()) {
    auto range = sharding::decode_range_descriptor(in.bytes());
    if (!range) return std::nullopt;
    CutPart& part = cut.parts.emplace_back(CutPart{std::move(*range), in.number<LogIndexTag>(), {}});
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) part.holders.push_back(in.number<NodeIdTag>());
  }
  return in.ok() ? std::optional(std::move(cut)) : std::nullopt;
}

}  // namespace cairn::server
