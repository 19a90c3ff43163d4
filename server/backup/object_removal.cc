#include "server/backup/object_removal.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::server::backup {
namespace {

Result<void> remove_from_folder(ObjectStore& objects, const std::string& folder, const std::string& name,
                                const GoOn& check_cancelled) {
  CAIRN_TRY_VOID(check_cancelled());
  return objects.remove(fmt::format("{}/{}", folder, name));
}

// Locks end with age, but a hold can protect objects of any age. So this looks for a young object that can be removed,
// by halving, and tries all older ones. Beyond that object, a few refusals mean that all younger ones are locked too. A
// long lock therefore does not cost a request for each object that it protects.
Result<DetailedListing> remove_oldest_first(ObjectStore& objects, const std::string& folder,
                                            std::span<const std::string> names, const GoOn& check_cancelled) {
  constexpr size_t kRefusalsMax = 8;
  CAIRN_TRY(const DetailedListing listed, objects.list_details(folder));
  std::vector<DetailedListing::const_iterator> by_age;
  for (const std::string& name : names) {
    if (const auto found = listed.find(name); found != listed.end()) by_age.push_back(found);
  }
  std::ranges::sort(by_age, {}, [](auto object) { return std::tie(object->second.written_ms, object->first); });
  const auto try_to_remove = [&](size_t at) -> Result<bool> {
    const Result<void> removed = remove_from_folder(objects, folder, by_age[at]->first, check_cancelled);
    if (!removed && !is_locked(removed)) return removed.error();
    return removed.has_value();
  };
  size_t old_enough = by_age.size();  // The last of these objects is removed by the search.
  for (; old_enough > 0; old_enough /= 2) {
    CAIRN_TRY(const bool is_removed, try_to_remove(old_enough - 1));
    if (is_removed) break;
  }
  DetailedListing locked;
  size_t refusals_left = kRefusalsMax;
  for (size_t at = 0; at < by_age.size(); ++at) {
    if (at + 1 == old_enough) continue;
    if (refusals_left > 0) {
      CAIRN_TRY(const bool is_removed, try_to_remove(at));
      if (is_removed) continue;
      if (at >= old_enough) --refusals_left;
    }
    locked.insert(*by_age[at]);
  }
  return locked;
}

}  // namespace

Result<DetailedListing> remove_unless_locked(ObjectStore& objects, const std::string& folder,
                                             std::span<const std::string> names, const GoOn& check_cancelled) {
  for (; !names.empty(); names = names.subspan(1)) {
    const Result<void> removed = remove_from_folder(objects, folder, names.front(), check_cancelled);
    if (is_locked(removed)) return remove_oldest_first(objects, folder, names, check_cancelled);
    CAIRN_TRY_VOID(removed);
  }
  return DetailedListing();
}

}  // namespace cairn::server::backup
