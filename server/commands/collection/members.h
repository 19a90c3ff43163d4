// The rows by which sets and sorted sets find a member. They lie in the order of the members' hashes.
#pragma once

#include <string>
#include <vector>

#include "server/commands/collection/collection.h"

namespace cairn::server {

std::string member_row(std::string_view member);
// Sets `row_key` to the whole key of a member's row in an exploded collection.
void set_member_row_key(std::string& row_key, std::string_view meta_key, uint64_t version, std::string_view member);
std::string_view member_of_row(std::string_view row);
Interval member_rows();

// Calls `visit(member, value)`, from `first_row` on if there is one.
void visit_members(Collection& rows, const Collection::Visit& visit, std::string_view first_row = {});

// Returns random member indexes, each with the same chance. With a negative `count` they may repeat.
std::vector<uint64_t> random_places(Collection& rows, int64_t count);

// SSCAN and ZSCAN. `text_of` makes the item that follows a member out of its value; a set has none.
void scan_members(Call& call, Encoding encoding, std::string (*text_of)(std::string_view value) = nullptr);

}  // namespace cairn::server
