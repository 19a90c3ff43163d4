#include "server/lua/interpreter.h"

#include <algorithm>

#include "base/ascii.h"
#include "server/lua/library/replies.h"
#include "server/lua/sandbox.h"
#include "server/lua/vm/compiler.h"
#include "server/lua/vm/run_state.h"
#include "server/lua/vm/shebang.h"

namespace cairn::server::lua {
namespace {
// The limit of the script cache, and of the library cache. A full cache is emptied.
constexpr size_t kCacheBytesMax = 2u << 20;
constexpr size_t kCacheEntryBytes = 512;
constexpr size_t kKeptStateBytesMax = 12u << 20;

void* allocate_for_lua(void*, void* block, size_t old_bytes, size_t new_bytes) {
  return metered_realloc(block, old_bytes, new_bytes);
}

struct ErasedWork {
  void (*call)(void*);
  void* work;
};

int run_type_erased_callback(lua_State* state) {
  const auto [call, work] = *static_cast<ErasedWork*>(lua_touserdata(state, 1));
  lua_settop(state, 0);
  call(work);
  if (meter.halt != Halt::kNone) return 0;
  meter.steps_pending += kInstructionsPerHook;  // Charge the last instructions, which the count hook has not seen.
  charge_steps_to_host_or_halt();
  return 0;
}

// Calls the function below the arguments. Its result or its error takes their place. Returns Lua's status.
int call_with_error_handler(lua_State* state, int arguments) {
  const int handler = lua_gettop(state) - arguments;
  push_slot(state, kErrorHandlerSlot);
  lua_insert(state, handler);
  const int status = lua_pcall(state, arguments, 1, handler);
  lua_remove(state, handler);
  return status;
}

void push_string_array(lua_State* state, Words words) {
  lua_createtable(state, static_cast<int>(words.size()), 0);
  for (int number = 0; const std::string_view word : words) {
    push_text(state, word);
    lua_rawseti(state, -2, ++number);
  }
}

void set_keys_or_argv_global(lua_State* state, Slot name, Words words) {
  push_slot(state, kScriptGlobalsSlot);
  push_slot(state, name);
  push_string_array(state, words);
  lua_rawset(state, -3);
  lua_pop(state, 1);
}

// FCALL ignores case, but a library may have two names that differ only in that.
std::optional<int> find_function_callback_index(const std::vector<Function>& functions, std::string_view name) {
  auto found = std::ranges::find(functions, name, &Function::name);
  if (found == functions.end()) {
    found = std::ranges::find(functions, ascii_lower(name), [](const Function& f) { return ascii_lower(f.name); });
  }
  if (found == functions.end()) return std::nullopt;
  return static_cast<int>(found - functions.begin()) + 1;
}

Error error_from_stack_top(lua_State* state, std::string_view context) {
  return refusal(std::string(context).append(until_nul(string_at_stack_index(state, -1))));
}
}  // namespace

Interpreter::Interpreter() : state_(lua_newstate(allocate_for_lua, nullptr)) {
  build_sandbox(state_);
  lua_pushcfunction(state_, run_type_erased_callback);  // stays at the bottom of the stack
}

Interpreter::~Interpreter() { lua_close(state_); }

Halt Interpreter::run_metered(Host& host, void (*call)(void*), void* work) {
  ErasedWork erased{call, work};
  run_state = {};
  lua_pushvalue(state_, 1);
  lua_pushlightuserdata(state_, &erased);
  start_meter(host, state_);
  const int status = lua_pcall(state_, 1, 0, 0);
  stop_meter();
  lua_settop(state_, 1);
  const Halt halt = status != 0 && meter.halt == Halt::kNone ? Halt::kNoMemory : meter.halt;
  reusable_ = halt != Halt::kNoMemory && !meter.halted_in_allocation && meter.used_bytes <= kKeptStateBytesMax;
  return halt;
}

void Interpreter::switch_environment(Scope scope) {
  if (scope_ != scope) install_scope_globals(state_, scope);
  scope_ = scope;
}

Result<void> Interpreter::compile_and_push_script(std::string_view text) {
  if (compile_and_push_chunk(state_, without_shebang(text), "@user_script")) return {};
  return error_from_stack_top(state_, "Error compiling script (new function): ");
}

Result<Library> Interpreter::load_library(std::string_view text) {
  Library library;
  if (!compile_and_push_chunk(state_, without_shebang(text), "@user_function")) {
    return error_from_stack_top(state_, "Error compiling function: ");
  }
  lua_newtable(state_);
  pop_to_slot(state_, kCallbacksSlot);
  switch_environment(Scope::kLoading);
  run_state.loading = &library;
  const int status = call_with_error_handler(state_, 0);
  run_state.loading = nullptr;
  rethrow_halt_after_pcall(status);
  if (status != 0) {
    if (lua_istable(state_, -1)) push_raw_field(state_, lua_gettop(state_), "err");
    return error_from_stack_top(state_, "Error registering functions: ");
  }
  if (library.functions.empty()) return refusal("No functions registered");
  lua_pop(state_, 1);
  push_slot(state_, kCallbacksSlot);
  // Restart the count, so that the run costs the same as with a cached program.
  install_instruction_count_hook(state_);
  return library;
}

Result<const Interpreter::Compiled*> Interpreter::find_or_compile_program(const Program& program, Cache& cache) {
  if (const auto found = cache.by_sha.find(program.sha); found != cache.by_sha.end()) {
    spend(found->second.steps);
    return &found->second;
  }
  const Meter before = meter;
  Compiled compiled;
  if (program.function.empty()) {
    CAIRN_TRY_VOID(compile_and_push_script(program.text));
  } else {
    CAIRN_TRY(Library library, load_library(program.text));
    compiled.functions = std::move(library.functions);
  }
  compiled.steps = meter.steps_reported + meter.steps_pending - before.steps_reported - before.steps_pending;
  meter.allocation_steps_free = before.allocation_steps_free;
  // The collector may have run meanwhile, so the growth alone can be too low.
  const size_t growth = meter.used_bytes - std::min(meter.used_bytes, before.used_bytes);
  const size_t bytes = kCacheEntryBytes + std::max(growth, program.text.size());
  if (cache.bytes + bytes > kCacheBytesMax) {
    lua_newtable(state_);
    pop_to_slot(state_, cache.slot);
    cache = {cache.slot};
  }
  cache.bytes += bytes;
  compiled.number = static_cast<int>(cache.by_sha.size()) + 1;
  push_slot(state_, cache.slot);
  lua_insert(state_, -2);
  lua_rawseti(state_, -2, compiled.number);
  lua_pop(state_, 1);
  return &cache.by_sha.emplace(program.sha, std::move(compiled)).first->second;
}

Result<void> Interpreter::load_and_push_lua_function(const Program& program) {
  Cache& cache = program.function.empty() ? scripts_ : libraries_;
  CAIRN_TRY(const Compiled* compiled, find_or_compile_program(program, cache));
  push_slot(state_, cache.slot);
  lua_rawgeti(state_, -1, compiled->number);
  if (program.function.empty()) return {};
  const auto number = find_function_callback_index(compiled->functions, program.function);
  if (!number) return refusal("Function not found");
  lua_rawgeti(state_, -1, *number);
  return {};
}

void Interpreter::run_program_and_reply(const Program& program, Words keys, Words arguments, RespWriter& reply) {
  if (const Result<void> pushed = load_and_push_lua_function(program); !pushed)
    return reply.error(pushed.error().message);
  const bool is_script = program.function.empty();
  switch_environment(is_script ? Scope::kScript : Scope::kFunction);
  if (is_script) {
    set_keys_or_argv_global(state_, kKeysNameSlot, keys);
    set_keys_or_argv_global(state_, kArgumentsNameSlot, arguments);
  } else {
    push_string_array(state_, keys);
    push_string_array(state_, arguments);
  }
  const int status = call_with_error_handler(state_, is_script ? 0 : 2);
  if (meter.halt != Halt::kNone) return;  // throwing once more would double what a stop costs
  rethrow_halt_after_pcall(status);
  status == 0 ? write_script_result_as_resp(state_, reply)
              : write_script_error_reply(state_, is_script ? program.sha : program.function, reply);
}

}  // namespace cairn::server::lua
