// One Lua state with what it has compiled.
//
// Thread safety: it belongs to the thread that made it, which has no other.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/lua/library/libraries.h"

namespace cairn::server::lua {

class Interpreter {
 public:
  Interpreter();
  Interpreter(const Interpreter&) = delete;
  Interpreter& operator=(const Interpreter&) = delete;
  ~Interpreter();

  // Calls `work` as one run: under the meter, with the default settings, and where errors of Lua are caught. The other
  // functions are for `work` to call.
  template <class Work>
  Halt run_metered(Host& host, Work work) {
    return run_metered(
        host, [](void* erased) { (*static_cast<Work*>(erased))(); }, &work);
  }
  bool is_reusable() const { return reusable_; }

  void run_program_and_reply(const Program& program, Words keys, Words arguments, RespWriter& reply);
  // Pushes the compiled script.
  Result<void> compile_and_push_script(std::string_view text);
  // Pushes the table of the callbacks.
  Result<Library> load_library(std::string_view text);

 private:
  struct Compiled {
    int number = 0;  // The index of the compiled code in its cache's Lua table.
    // The steps that loading took. Every run is charged them, so its cost does not depend on the cache.
    uint64_t steps = 0;
    std::vector<Function> functions;
  };
  struct Cache {
    Slot slot;
    std::map<std::string, Compiled, std::less<>> by_sha{};
    size_t bytes = 0;
  };

  Halt run_metered(Host& host, void (*call)(void*), void* work);
  void switch_environment(Scope scope);
  Result<const Compiled*> find_or_compile_program(const Program& program, Cache& cache);
  // Pushes the Lua function of the script or library function onto the stack.
  Result<void> load_and_push_lua_function(const Program& program);

  lua_State* state_;
  bool reusable_ = true;
  std::optional<Scope> scope_;
  Cache scripts_{kScriptsSlot};
  Cache libraries_{kLibrariesSlot};
};

}  // namespace cairn::server::lua
