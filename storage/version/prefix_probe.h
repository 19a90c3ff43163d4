// Finds the tables that may have rows under a prefix, from their key ranges and filters alone.
#pragma once

#include <algorithm>
#include <optional>
#include <string_view>

#include "base/checksum.h"
#include "storage/version/version.h"

namespace cairn::storage {

class PrefixProbe {
 public:
  // `prefix` outlives the probe.
  PrefixProbe(std::string_view prefix, const RowFamilies& families) : prefix_(prefix) {
    if (const std::string_view group = families.group_of(prefix); !group.empty()) group_hash_ = hash64(group);
  }

  // Whether `test` holds for one of these tables. Requires: the run belongs to a Version.
  template <class Test>
  bool any_table(const Run& run, Test test) const {
    const auto first = std::ranges::lower_bound(run.infos, prefix_, {}, &SstableInfo::largest);
    for (auto i = static_cast<size_t>(first - run.infos.begin()); i < run.infos.size(); ++i) {
      if (run.infos[i].smallest.view().compare(0, prefix_.size(), prefix_) > 0) break;
      const Sstable& table = *run.tables[i];
      if (group_hash_ && table.properties().filters_groups && !run.filters[i]->may_contain(*group_hash_)) continue;
      if (test(table)) return true;
    }
    return false;
  }
  bool any_table(const Run& run) const {
    return any_table(run, [](const Sstable& /*table*/) { return true; });
  }

 private:
  std::string_view prefix_;
  std::optional<uint64_t> group_hash_;
};

}  // namespace cairn::storage
