// Which rows the storage engine counts as keys, and when they expire.
#pragma once

#include <string>
#include <string_view>

#include "base/types.h"
#include "storage/census/row_class.h"

namespace cairn::server {

// The names of all rows of consumer groups begin with one of these bytes.
inline constexpr std::string_view kConsumerGroupParts = "gcpir";

// Returns the key of the meta row, which stands for the user's `key`.
std::string meta_key_of(KeyspaceId keyspace, std::string_view key);
// Returns what the further rows of the user's `key` begin with.
std::string prefix_of_key(KeyspaceId keyspace, std::string_view key);

// A storage::RowClassifier: meta rows stand for keys. Takes the bytes of any row, of the system range too.
storage::RowClass classify_row_for_key_stats(std::string_view row_key, std::string_view value);
// A storage::RowFilter: the rows of a key's value weigh towards the size limit. Those of indexes and tokens do not.
// Neither do the patches that overlay the chunks of a string, whose bytes count already.
bool is_counted_in_size_limit(std::string_view row_key);
// Returns the prefix of the key that a write of this row modifies for WATCH and for client caches, or nothing. As in
// Redis, the work of a consumer group does not modify its stream.
std::string_view modified_key_of(std::string_view row_key);

}  // namespace cairn::server
