// The rows by which sets and sorted sets find a member. They lie in the order of the members' hashes.
#pragma once

#include <deque>
#include <span>
#include <string>
#include <vector>

#include "server/commands/collection/collection.h"

namespace cairn::server {

std::string member_row(std::string_view member);

// Calls `visit(member, value)`.
void visit_members(Collection& rows, const Collection::Visit& visit);

// Numbers below the number of members, each with the same chance. With a negative `count` they may repeat.
std::vector<uint64_t> random_places(Collection& rows, int64_t count);

// SSCAN and ZSCAN. `write` appends `items_each` items to the reply.
void scan_members(Call& call, Encoding encoding, size_t items_each, const Collection::Visit& write);

// Set algebra. `visit` gets each member of the result once, with its value in each source that has it.
enum class Algebra : uint8_t { kUnion, kIntersection, kDifference };
using SourceValues = std::span<const std::optional<std::string_view>>;
void combine(Algebra algebra, std::deque<Collection>& sources,
             const std::function<bool(std::string_view member, SourceValues values)>& visit);

}  // namespace cairn::server
