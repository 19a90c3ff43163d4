// How sets and sorted sets find a member. Large ones have a row for each, in the order of the members' hashes. Small
// ones are packed: an item of a set is its member, and an item of a sorted set is a score followed by the member.
#pragma once

#include <string>
#include <vector>

#include "server/commands/collection/collection.h"

namespace cairn::server {

std::string row_name_for_member(std::string_view member);
// Sets `row_key` to the whole key of a member's row in an exploded collection.
void set_member_row_key(std::string& row_key, std::string_view meta_key, uint64_t version, std::string_view member);
std::string_view member_from_row_name(std::string_view row);
Interval interval_of_all_member_rows();
// Adds the rows of `count` distinct members, which come in any order. `write_value(i, row)` appends the value of one.
void add_member_rows(RowGroupWriter& writer, size_t count, const std::function<std::string_view(size_t)>& member_at,
                     const std::function<void(size_t, std::string&)>& write_value);

// Returns the index that an item has, or would get, in a packed collection. A sorted set is ordered by score, and a set
// so that its integers ascend.
size_t packed_lower_bound(const PackedItems& items, Encoding encoding, std::string_view item);
// Packs a small collection that is stored as rows. Call it before saving a change.
void pack_if_small(Collection& rows);

// Returns the value of a member, which in a sorted set is its score. It is valid until the collection changes.
std::optional<std::string_view> find_member_value(Collection& rows, std::string_view member);
// Calls `visit(member, value)`. Only a collection that is not packed can be visited from a `first_row` on.
void visit_members(Collection& rows, const Collection::Visit& visit, std::string_view first_row = {});

// Returns random member indexes, each with the same chance. With a negative `count` they may repeat.
std::vector<uint64_t> random_member_indexes(Collection& rows, int64_t count);

// SSCAN and ZSCAN. `text_of` makes the item that follows a member out of its value; a set has none.
void run_sscan_or_zscan(Call& call, Encoding encoding, std::string (*text_of)(std::string_view value) = nullptr);

}  // namespace cairn::server
