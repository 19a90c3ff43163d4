// The groups of rows are stored in the filters of SSTables, so these answers must never change.
#include "server/commands/rows/row_families.h"

#include <catch2/catch.hpp>

#include "sharding/key_encoding.h"

namespace cairn::server {

TEST_CASE("a row group is the prefix of a key, a row kind and a version") {
  std::string key_prefix;
  sharding::append_key_prefix(key_prefix, {}, 7, std::string("a\0\1D12345678", 12));
  for (char kind = 'A'; kind <= 'Z'; ++kind) {
    const std::string group = sharding::version_prefix(key_prefix, static_cast<sharding::RowKind>(kind), 1);
    const std::string row_key = group + "name";
    for (size_t length = 0; length <= row_key.size(); ++length) {
      const bool has_group = std::string_view("CDEG").contains(kind) && length >= group.size();
      CHECK(row_family_classifiers().group_of(std::string_view(row_key).substr(0, length)) == (has_group ? group : ""));
    }
  }
}

}  // namespace cairn::server
