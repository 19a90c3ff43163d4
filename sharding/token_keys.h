// Row keys of the tokens of CAIRN.ONCE (docs/internals/formats/keys.md). A token lies among the rows of a key, so it
// moves with them, but it is no part of the key's value.
//
//   [what append_key_prefix() makes][kind A][version 0, u64][token]
#pragma once

#include <string>
#include <string_view>

namespace cairn::sharding {

std::string token_row_key(std::string_view key_prefix, std::string_view token);
// These take the bytes of any row key.
bool is_token_row(std::string_view row_key);
// The prefix of the key whose value changes with this row. Empty: a token, an index row, or no row of a key.
std::string_view changed_key_of(std::string_view row_key);

}  // namespace cairn::sharding
