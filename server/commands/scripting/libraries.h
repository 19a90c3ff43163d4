// The libraries of FUNCTION LOAD. One row of the system range holds them all (docs/internals/formats/system-range.md).
// Pure.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/lua/vm/engine.h"

namespace cairn::server {

struct StoredLibrary {
  lua::Library declared;
  std::string text, sha;
};

class Libraries {
 public:
  static constexpr size_t kBytesMax = 8u << 20;  // The limit on the row that stores all libraries.

  static Libraries decode(std::string_view row);  // as far as it can be read
  std::string encode() const;

  const std::map<std::string, StoredLibrary, std::less<>>& all() const { return libraries_; }
  size_t functions() const { return owners_.size(); }
  // By the name of the function in any case. Null: there is none.
  std::pair<const StoredLibrary*, const lua::Function*> find(std::string_view function) const;

  // The message of an error is Redis' reply. After one, this object is of no use.
  Result<void> add(StoredLibrary library, bool replace);
  bool remove(std::string_view name);

 private:
  std::map<std::string, StoredLibrary, std::less<>> libraries_;
  std::map<std::string, std::pair<std::string, size_t>> owners_;  // function in lower case -> library, place in it
};

}  // namespace cairn::server
