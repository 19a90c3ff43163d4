#include "server/commands/index/tolerance.h"

#include <algorithm>

namespace cairn::server::indexing {

bool add_tolerance(search::Definition& index, std::string_view mark) {
  const auto added = index.inert.emplace(mark, "").first;
  if (index.encode().size() <= search::kStoredDefinitionBytesMax) return true;
  index.inert.erase(added);
  return false;
}

bool awaits_repair(const Catalog& catalog, const search::Definition& index) {
  return std::ranges::any_of(catalog.indexes, [&](const search::Definition& other) {
    return other.id > index.id && other.name == index.name && other.fields.size() == index.fields.size();
  });
}

}  // namespace cairn::server::indexing
