#include "server/cluster/zones/slow_link.h"

#include <algorithm>

#include "server/cluster/zones/two_zones.h"

namespace cairn::server {

std::map<NodeId, LinkView> without_slowness_between_zones(std::map<NodeId, LinkView> views,
                                                          const Directory& directory) {
  if (std::ranges::all_of(views, [](const auto& view) { return view.second.slow.empty(); })) return views;
  const TwoZones zones(directory);
  const std::string primary = zones.quotas().primary;
  if (primary.empty()) return views;
  size_t primaries = 0;
  bool is_slow_within_standby = false;
  for (const auto& [node, view] : views) {
    const size_t slow_primaries = zones.count_in(view.slow, primary);
    if (zones.is_in(node, primary)) {
      if (slow_primaries != 0) return views;
      ++primaries;
    } else if (slow_primaries != view.slow.size()) {
      is_slow_within_standby = true;
    }
  }
  const size_t standbys = views.size() - primaries;
  if (primaries < 2 || standbys < 2 || (primaries >= standbys && is_slow_within_standby)) return views;
  for (auto& [node, view] : views) {
    const bool is_primary = zones.is_in(node, primary);
    std::erase_if(view.slow, [&](NodeId other) { return zones.is_in(other, primary) != is_primary; });
  }
  return views;
}

}  // namespace cairn::server
