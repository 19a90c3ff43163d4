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

// Locks end with age, so after a few refusals all younger objects are taken to be locked too. A long lock therefore
// does not cost a request for each object that it protects.
Result<DetailedListing> remove_oldest_first(ObjectStore& objects, const std::string& folder,
                                            std::span<const std::string> names, const GoOn& check_cancelled) {
  constexpr size_t kRefusalsMax = 8;
  CAIRN_TRY(const DetailedListing listed, objects.list_details(folder));
  std::vector<DetailedListing::const_iterator> by_age;
  for (const std::string& name : names) {
    if (const auto found = listed.find(name); found != listed.end()) by_age.push_back(found);
  }
  std::ranges::sort(by_age, {}, [](auto object) { return std::tie(object->second.written_ms, object->first); });
  DetailedListing locked;
  for (const auto object : by_age) {
    if (locked.size() < kRefusalsMax) {
      const Result<void> removed = remove_from_folder(objects, folder, object->first, check_cancelled);
      if (removed) continue;
      if (!is_locked(removed)) return removed.error();
    }
    locked.insert(*object);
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
