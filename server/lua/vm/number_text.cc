// Scripts often build names such as 'job:' .. id. Lua formats each such number with sprintf, which takes several times
// as long as the rest of the concatenation. It has no interface for that, so the linker sends its calls here
// (cmake/CairnDependencies.cmake).
#include <cstdarg>
#include <lua.hpp>
#include <string_view>

#include "server/lua/vm/stack.h"

namespace cairn::server::lua {

// This is what glibc turns sprintf into in a hardened build, such as that of Debian's Lua.
[[gnu::format(printf, 4, 5)]] int print_to_buffer(char* text, int flag, size_t room, const char* format,
                                                  ...) asm("__wrap___sprintf_chk");

int print_to_buffer(char* text, int flag, size_t room, const char* format, ...) {
  constexpr int kDigits = 14;
  static_assert(std::string_view(LUA_NUMBER_FMT) == "%.14g");
  va_list arguments;
  va_start(arguments, format);
  int length = 0;
  if (std::string_view(format) == LUA_NUMBER_FMT && room >= LUAI_MAXNUMBER2STR) {
    length = static_cast<int>(write_digits({text, LUAI_MAXNUMBER2STR - 1}, va_arg(arguments, double), kDigits));
    text[length] = '\0';
  } else {
    length = __builtin___vsprintf_chk(text, flag, room, format, arguments);
  }
  va_end(arguments);
  return length;
}

}  // namespace cairn::server::lua
