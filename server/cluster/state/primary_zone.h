// The stored setting `cluster.primary_zone`, and the check of zones that an operator names. Pure.
//
// Only the stored value counts, and never that of a node's options. Otherwise replicas would move whenever the system
// range gets another leader.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace cairn::server {

class Directory;

inline constexpr std::string_view kPrimaryZoneKey = "cluster.primary_zone";

// Returns the primary zone, and behind it those that lead while it cannot. Empty: the setting is not stored.
std::vector<std::string> stored_primary_zones(const Directory& directory);
Result<void> check_primary_zone_value(const Directory& directory, std::string_view value);

// Names the first of the zones that no member has, or only members that are leaving. Empty: there is none.
std::string check_zones_have_nodes(const Directory& directory, const std::vector<std::string>& zones);

}  // namespace cairn::server
