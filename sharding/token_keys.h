// Row keys of the tokens of CAIRN.ONCE (docs/internals/formats/keys.md). A token lies among the rows of a key, so it
// moves with them, but it is no part of the key's value.
//
//   [what append_key_prefix() makes][kind A][version 0, u64][token]
#pragma once

#include <string>
#include <string_view>

namespace cairn::sharding {

std::string token_row_key(std::string_view key_prefix, std::string_view token);
// Both functions accept any kind of row key.
bool is_token_row(std::string_view row_key);
// Returns the key prefix of the Redis key whose value this row is part of. It is empty for token, index and other rows.
std::string_view changed_key_of(std::string_view row_key);

}  // namespace cairn::sharding
