#include "server/commands/index/catalog.h"

#include <algorithm>

#include "base/codec.h"

namespace cairn::server::indexing {

const search::Definition* Catalog::find(uint32_t id) const {
  const auto found = std::ranges::find(indexes, id, &search::Definition::id);
  return found == indexes.end() ? nullptr : &*found;
}

const search::Definition* Catalog::find_series_label_index() const {
  const auto found = std::ranges::find_if(indexes, &search::Definition::of_labels);
  return found == indexes.end() ? nullptr : &*found;
}

bool Catalog::has_index_with_scope(search::Scope scope) const {
  return std::ranges::find(indexes, scope, &search::Definition::scope) != indexes.end();
}

std::string Catalog::encode() const {
  std::string out;
  put_u32(out, last_id);
  for (const search::Definition& index : indexes) put_bytes(out, index.encode());
  return out;
}

std::shared_ptr<const Catalog> Catalog::decode(uint64_t version, std::string_view bytes) {
  if (version == 0) return nullptr;
  Decoder in(bytes);
  Catalog catalog{version, in.u32()};
  while (!in.at_end()) {
    if (auto index = search::Definition::decode(in.bytes())) catalog.indexes.push_back(std::move(*index));
  }
  return std::make_shared<const Catalog>(std::move(catalog));
}

}  // namespace cairn::server::indexing
