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

class FunctionLibraries {
 public:
  static constexpr size_t kBytesMax = 8u << 20;  // The limit on the row that stores all libraries.

  static FunctionLibraries decode(std::string_view row);  // Decodes as much of the row as can be read.
  std::string encode() const;

  const std::map<std::string, StoredLibrary, std::less<>>& all() const { return libraries_; }
  size_t functions() const { return owners_.size(); }
  // Finds a function and its library by the function's name, in any case. Null: there is none.
  std::pair<const StoredLibrary*, const lua::Function*> find_function(std::string_view function) const;

  // The message of an error is Redis' reply. After an error this object must be dropped.
  Result<void> add(StoredLibrary library, bool replace);
  bool remove(std::string_view name);

 private:
  std::map<std::string, StoredLibrary, std::less<>> libraries_;
  // For each function name in lower case: its library, and its index there.
  std::map<std::string, std::pair<std::string, size_t>> owners_;
};

}  // namespace cairn::server
