#include "server/commands/stream/stream_entry_references.h"

#include <algorithm>

namespace cairn::server {

std::optional<OnReference> parse_reference_policy(const Call& call, size_t at) {
  if (call.is(at, "KEEPREF")) return OnReference::kKeep;
  if (call.is(at, "DELREF")) return OnReference::kDelete;
  return call.is(at, "ACKED") ? std::optional(OnReference::kSpare) : std::nullopt;
}

StreamEntryReferences::StreamEntryReferences(Stream& stream, OnReference rule) : stream_(stream), rule_(rule) {
  if (rule == OnReference::kKeep) return;
  for (const std::string& name : group_names(stream)) {
    const Group& group = members_.emplace_back(stream, name).group;
    if (rule == OnReference::kSpare) highest_released_ = std::min(highest_released_, group.last_id);
  }
}

Group* StreamEntryReferences::find_group(std::string_view name) {
  const auto known = std::ranges::find(members_, name, &Member::name);
  Group& group = known != members_.end() ? known->group : members_.emplace_back(stream_, name).group;
  return group.exists() ? &group : nullptr;
}

bool StreamEntryReferences::try_release_for_deletion(StreamId id) {
  if (rule_ == OnReference::kKeep) return true;
  if (id > highest_released_ || !stream_.rows.call().spend(members_.size())) return false;
  for (Member& member : members_) {
    const auto delivery = member.group.find_pending_entry(id);
    if (!delivery) continue;
    if (rule_ == OnReference::kSpare) return false;
    member.group.acknowledge(*delivery);
  }
  return true;
}

bool StreamEntryReferences::save_changed_groups() {
  bool changed = false;
  for (Member& member : members_) {
    if (member.group.pending().count == member.pending_before) continue;
    member.group.save();
    changed = true;
  }
  return changed;
}

}  // namespace cairn::server
