#include "server/commands/scripting/exported_libraries.h"

#include "server/commands/dump/rdb.h"
#include "server/lua/vm/engine.h"
#include "server/lua/vm/shebang.h"

namespace cairn::server {

void append_library_record(std::string& out, std::string_view text) {
  rdb::put_string(out += static_cast<char>(rdb::kLibrary), lua::without_byte_order_mark(text));
}

// The words may also name the library's own variables, or stand in code that loading does not run. So a copy is loaded
// in which they are misspelled throughout. The library's own names still agree there, and Valkey's are undefined.
bool needs_valkey_to_load(std::string_view text) {
  std::string copy(text);
  for (const std::string_view name : {"server", "SERVER_NAME", "VALKEY_VERSION"}) {
    for (size_t at = copy.find(name); at != std::string::npos; at = copy.find(name, at + 1))
      copy[at + name.size() - 1] = 'Q';
  }
  return copy != text && !lua::load_library_for_validation(copy);
}

}  // namespace cairn::server
