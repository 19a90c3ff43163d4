#include "server/cluster/zones/system_voters.h"

#include <algorithm>
#include <tuple>

namespace cairn::server {
namespace {
using SystemMembers = std::span<const SystemMember>;

uint32_t count_eligible_members(SystemMembers members, std::string_view zone, bool only_voters) {
  return static_cast<uint32_t>(std::ranges::count_if(members, [&](const SystemMember& member) {
    return member.is_eligible && member.zone == zone && (member.votes || !only_voters);
  }));
}

const SystemMember* learner_below_quota(SystemMembers members, const sharding::ZoneQuotas& zones) {
  const SystemMember* best = nullptr;
  for (const SystemMember& member : members) {
    if (member.votes || !member.is_eligible || !member.is_caught_up) continue;
    if (count_eligible_members(members, member.zone, true) >= zones.of(member.zone)) continue;
    if (best == nullptr || member.machine_mates < best->machine_mates) best = &member;
  }
  return best;
}

const SystemMember* voter_above_quota(SystemMembers members, const sharding::ZoneQuotas& zones) {
  const auto rank = [](const SystemMember& voter) {
    return std::tuple(!voter.is_eligible, !voter.is_caught_up, voter.machine_mates);
  };
  const SystemMember* best = nullptr;
  for (const SystemMember& member : members) {
    if (!member.votes || member.leads) continue;
    if (member.is_eligible && count_eligible_members(members, member.zone, true) <= zones.of(member.zone)) continue;
    if (best == nullptr || rank(member) > rank(*best)) best = &member;
  }
  return best;
}

bool may_demote_voter(SystemMembers members, const sharding::ZoneQuotas& zones, const SystemMember& going,
                      const SystemMember* coming) {
  size_t voters = 0, caught_up = 0;
  bool keeps_standby = going.zone != zones.standby || !going.is_caught_up;
  for (const SystemMember& member : members) {
    if (&member == &going || (!member.votes && &member != coming)) continue;
    ++voters;
    caught_up += member.is_caught_up ? 1 : 0;
    keeps_standby = keeps_standby || (member.zone == zones.standby && member.is_caught_up);
  }
  return keeps_standby && 2 * caught_up > voters && voters >= 3;
}
}  // namespace

std::optional<VoterChange> next_voter_change_for_zones(SystemMembers members, sharding::ZoneQuotas zones) {
  const uint32_t primaries = count_eligible_members(members, zones.primary, false);
  const uint32_t standbys = count_eligible_members(members, zones.standby, false);
  if (primaries < 2 || standbys == 0) return std::nullopt;
  const bool has_five = primaries >= 3 && primaries + standbys >= 5;
  zones.in_standby = has_five ? std::min(standbys, 2U) : 1;
  zones.in_primary = (has_five ? 5 : 3) - zones.in_standby;

  VoterChange change;
  const SystemMember* coming = learner_below_quota(members, zones);
  const SystemMember* going = voter_above_quota(members, zones);
  if (coming != nullptr) change.promoted = coming->node;
  if (going != nullptr && may_demote_voter(members, zones, *going, coming)) change.demoted = going->node;
  return change;
}

}  // namespace cairn::server
