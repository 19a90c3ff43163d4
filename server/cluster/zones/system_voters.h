// Chooses the voters of the system range in a cluster with a primary and a standby zone. Their number is odd, most are
// in the primary, and the standby has at least one, because a recovery needs it. Pure.
#pragma once

#include <optional>
#include <span>
#include <string_view>

#include "base/types.h"
#include "sharding/zone_quotas.h"

namespace cairn::server {

struct SystemMember {
  NodeId node;
  std::string_view zone;
  bool votes = false, leads = false;
  bool is_eligible = true;  // The node is neither leaving nor dead.
  bool is_caught_up = true;
  size_t machine_mates = 0;  // The other voters on its machine.
};

struct VoterChange {
  NodeId promoted, demoted;  // Either may be 0.
};

// Only the names in `zones` count. None: a zone has too few nodes, so the rules for other clusters apply.
std::optional<VoterChange> next_voter_change_for_zones(std::span<const SystemMember> members,
                                                       sharding::ZoneQuotas zones);

}  // namespace cairn::server
