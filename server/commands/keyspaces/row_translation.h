// Gives the rows of a key the row keys that they have in another keyspace. A row names its key only at the start of its
// row key, so nothing else changes. Pure.
#pragma once

#include <string>
#include <string_view>

#include "base/codec.h"
#include "base/types.h"

namespace cairn::server {

inline KeyspaceId keyspace_of_row(std::string_view row_key) { return {get_big_u32(row_key.data())}; }

// Whether this row, or prefix of rows, has the layout of another keyspace.
inline bool is_row_of_other_keyspace(std::string_view row_key, KeyspaceId keyspace) {
  return row_key.size() > sizeof(uint32_t) && keyspace_of_row(row_key) != keyspace;
}

// Returns a position among the rows of one keyspace for another one with the same sharding. An empty one stays empty.
std::string position_in_keyspace(std::string_view position, KeyspaceId keyspace);

// Translates between the two row keys of each row of one key.
class RowTranslation {
 public:
  // `row_key` is a row or a prefix of rows of the key. If it belongs to no key, nothing is translated.
  RowTranslation(std::string_view row_key, KeyspaceId target);

  // These two also take the bounds of pages. A bound outside of the key's rows stays outside, on the same side.
  std::string to_target(std::string_view row_key) const { return translate(row_key, source_, target_); }
  std::string to_source(std::string_view row_key) const { return translate(row_key, target_, source_); }

 private:
  static std::string translate(std::string_view row_key, std::string_view from, std::string_view to);

  std::string source_, target_;  // What all rows of the key begin with.
};

}  // namespace cairn::server
