// A set, packed or as rows (docs/internals/formats/collections.md). Its members are numbered from 0 without gaps, so
// picking a random one takes one lookup.
#pragma once

#include "server/commands/collection/members.h"

namespace cairn::server {

// Adds or removes a member. False: the set was as wanted already.
bool add_or_remove_member(Collection& set, std::string_view member, bool should_add);
// Fills a new set. Requires: the members are distinct.
void fill_set(Collection& set, std::span<const std::string> members);
std::string member_at(Collection& set, uint64_t index);
// Takes out this many random members, fewer than all, and shows each to `on_popped`.
void pop_random_members(Collection& set, uint64_t count, const std::function<void(std::string_view member)>& on_popped);
// Visits all members. A small set of integers is visited in numeric order, as in Redis.
void visit_set(Collection& set, const std::function<bool(std::string_view member)>& visit);

}  // namespace cairn::server
