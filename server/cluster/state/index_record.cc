#include "server/cluster/state/index_record.h"

#include <algorithm>

#include "base/codec.h"

namespace cairn::server {
namespace {
// A record has the first version whenever that can express it, so that older builds read it.
constexpr uint8_t kIndexRowVersion = 1, kIndexRowVersionWithAliases = 2, kIndexRowVersionWithUndoneChanges = 3;

uint8_t row_version_for(const IndexRecord::Index& index) {
  if (!index.failure_of_change.empty()) return kIndexRowVersionWithUndoneChanges;
  return !index.aliases.empty() || index.id_before_changes != 0 ? kIndexRowVersionWithAliases : kIndexRowVersion;
}
}  // namespace

const IndexRecord::Index* IndexRecord::find(std::string_view name) const {
  const auto found = std::ranges::find_if(indexes, [&](const Index& index) { return index.definition.name == name; });
  return found == indexes.end() ? nullptr : &*found;
}

const IndexRecord::Index* IndexRecord::find_by_name_or_alias(std::string_view name) const {
  const auto found = std::ranges::find_if(indexes, [&](const Index& index) {
    return index.definition.name == name || std::ranges::count(index.aliases, name) > 0;
  });
  return found == indexes.end() ? nullptr : &*found;
}

indexing::Catalog IndexRecord::catalog() const {
  indexing::Catalog live{version, last_id};
  for (const Index& index : indexes) {
    if (index.failure.empty()) live.indexes.push_back(index.definition);
    if (index.predecessor) live.indexes.push_back(*index.predecessor);
  }
  std::ranges::sort(live.indexes, {}, &search::Definition::id);
  return live;
}

std::string IndexRecord::encode() const {
  uint8_t format = kIndexRowVersion;
  for (const Index& index : indexes) format = std::max(format, row_version_for(index));
  std::string out;
  put_u8(out, format);
  put_varint(out, version);
  put_varint(out, last_id);
  for (const Index& index : indexes) {
    put_bytes(out, index.definition.encode());
    put_u8(out, index.percent);
    put_bytes(out, index.failure);
    if (format == kIndexRowVersion) continue;
    put_varint(out, index.aliases.size());
    for (const std::string& alias : index.aliases) put_bytes(out, alias);
    put_bytes(out, index.predecessor ? index.predecessor->encode() : "");
    put_varint(out, index.id_before_changes);
    if (format == kIndexRowVersionWithUndoneChanges) put_bytes(out, index.failure_of_change);
  }
  return out;
}

std::optional<IndexRecord> IndexRecord::decode(std::string_view bytes) {
  Decoder in(bytes);
  const uint8_t format = in.u8();
  if (format < kIndexRowVersion || format > kIndexRowVersionWithUndoneChanges) return std::nullopt;
  IndexRecord record{in.varint(), static_cast<uint32_t>(in.varint())};
  while (!in.at_end()) {
    auto definition = search::Definition::decode(in.bytes());
    if (!definition) return std::nullopt;
    record.indexes.push_back({std::move(*definition), in.u8(), std::string(in.bytes())});
    if (format == kIndexRowVersion) continue;
    Index& index = record.indexes.back();
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) index.aliases.emplace_back(in.bytes());
    const std::string_view predecessor = in.bytes();
    index.predecessor = search::Definition::decode(predecessor);
    index.id_before_changes = static_cast<uint32_t>(in.varint());
    if (format == kIndexRowVersionWithUndoneChanges) index.failure_of_change = in.bytes();
    if (!predecessor.empty() && !index.predecessor) return std::nullopt;
  }
  return in.ok() ? std::optional(std::move(record)) : std::nullopt;
}

}  // namespace cairn::server
