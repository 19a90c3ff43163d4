#include "server/commands/index/tolerance.h"

#include <algorithm>

namespace cairn::server::indexing {
namespace {
constexpr std::string_view kAwaitsRepair = "AWAITSREPAIR";
}  // namespace

bool add_tolerance(search::Definition& index, std::string_view mark) {
  const auto added = index.inert.emplace(mark, "").first;
  if (index.encode().size() <= search::kStoredDefinitionBytesMax) return true;
  index.inert.erase(added);
  return false;
}

bool awaits_repair(const Catalog& catalog, const search::Definition& index) {
  if (tolerates(index, kAwaitsRepair)) return true;
  return std::ranges::any_of(catalog.indexes, [&](const search::Definition& other) {
    return other.id > index.id && other.name == index.name && other.fields.size() == index.fields.size();
  });
}

std::shared_ptr<const Catalog> with_pending_repairs(Catalog catalog) {
  for (search::Definition& index : catalog.indexes) index.inert.emplace(kAwaitsRepair, "");
  return std::make_shared<const Catalog>(std::move(catalog));
}

}  // namespace cairn::server::indexing
