#include "server/cluster/state/index_record.h"

#include <algorithm>

#include "base/codec.h"

namespace cairn::server {
namespace {
constexpr uint8_t kIndexRowVersion = 1;
}  // namespace

const IndexRecord::Index* IndexRecord::find(std::string_view name) const {
  const auto found = std::ranges::find_if(indexes, [&](const Index& index) { return index.definition.name == name; });
  return found == indexes.end() ? nullptr : &*found;
}

indexing::Catalog IndexRecord::catalog() const {
  indexing::Catalog live{version, last_id};
  for (const Index& index : indexes) {
    if (index.failure.empty()) live.indexes.push_back(index.definition);
  }
  return live;
}

std::string IndexRecord::encode() const {
  std::string out;
  put_u8(out, kIndexRowVersion);
  put_varint(out, version);
  put_varint(out, last_id);
  for (const Index& index : indexes) {
    put_bytes(out, index.definition.encode());
    put_u8(out, index.percent);
    put_bytes(out, index.failure);
  }
  return out;
}

std::optional<IndexRecord> IndexRecord::decode(std::string_view bytes) {
  Decoder in(bytes);
  if (in.u8() != kIndexRowVersion) return std::nullopt;
  IndexRecord record{in.varint(), static_cast<uint32_t>(in.varint())};
  while (!in.at_end()) {
    auto definition = search::Definition::decode(in.bytes());
    if (!definition) return std::nullopt;
    record.indexes.push_back({std::move(*definition), in.u8(), std::string(in.bytes())});
  }
  return in.ok() ? std::optional(std::move(record)) : std::nullopt;
}

}  // namespace cairn::server
