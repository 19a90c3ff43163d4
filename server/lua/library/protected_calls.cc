// pcall, xpcall and coroutines, which are the functions that catch Lua errors. None of them can catch the halt of a run
// (meter.h).
#include "server/lua/library/libraries.h"

namespace cairn::server::lua {
namespace {
// Covers the instructions that the count hook misses in both coroutines.
constexpr uint64_t kStepsPerResume = 2 * kInstructionsPerHook;

// Charges for an error. Unwinding takes about a microsecond per C frame, and each Lua call level may have some.
void charge_for_error_unwinding(lua_State* failed) {
  lua_Debug frame;
  int levels = 4;
  while (levels < LUAI_MAXCCALLS && lua_getstack(failed, levels, &frame)) levels *= 2;
  spend(800 * static_cast<uint64_t>(levels));
}

// An error handler. Its upvalue, if it has one, is the handler of the script.
int metered_error_handler(lua_State* state) {
  charge_for_error_unwinding(state);
  if (lua_isnone(state, lua_upvalueindex(1))) return 1;
  lua_pushvalue(state, lua_upvalueindex(1));
  lua_insert(state, 1);
  lua_call(state, 1, 1);
  return 1;
}

// Expects a handler, a function and its arguments on the stack. Leaves a success flag and the results there.
bool call_protected(lua_State* state) {
  spend(3 * kStepsPerCall + static_cast<uint64_t>(lua_gettop(state)));
  const int status = lua_pcall(state, lua_gettop(state) - 2, LUA_MULTRET, 1);
  rethrow_halt_after_pcall(status);
  luaL_checkstack(state, 2, "too many results");
  lua_pushboolean(state, status == 0);
  lua_replace(state, 1);
  return status == 0;
}

int base_pcall(lua_State* state) {
  if (lua_gettop(state) == 0) lua_pushboolean(state, 1);  // Redis then complains of a call of a boolean
  push_slot(state, kUnwindingHandlerSlot);
  lua_insert(state, 1);
  if (!call_protected(state) && lua_istable(state, 2)) {
    // Scripts from before Redis 7 expect errors to be strings.
    lua_getfield(state, 2, "err");
    if (lua_isstring(state, 3)) lua_replace(state, 2);
    lua_settop(state, 2);
  }
  return lua_gettop(state);
}

int base_xpcall(lua_State* state) {
  luaL_checkany(state, 2);
  lua_settop(state, 2);
  lua_pushcclosure(state, metered_error_handler, 1);
  lua_insert(state, 1);
  call_protected(state);
  return lua_gettop(state);
}

std::string_view coroutine_status(lua_State* state, lua_State* coroutine) {
  if (coroutine == state) return "running";
  if (lua_status(coroutine) == LUA_YIELD) return "suspended";
  if (lua_status(coroutine) != 0) return "dead";
  lua_Debug frame;
  if (lua_getstack(coroutine, 0, &frame)) return "normal";
  return lua_gettop(coroutine) > 0 ? "suspended" : "dead";
}

// Hands the values from `first_argument` on to the coroutine. What it gives back takes their place: results, or one
// error.
bool resume_coroutine_with_arguments(lua_State* state, lua_State* coroutine, int first_argument) {
  const int arguments = lua_gettop(state) - first_argument + 1;
  spend(kStepsPerResume + static_cast<uint64_t>(arguments));
  if (const std::string_view status = coroutine_status(state, coroutine); status != "suspended") {
    lua_settop(state, first_argument - 1);
    push_text(state, "cannot resume " + std::string(status) + " coroutine");
    return false;
  }
  if (!lua_checkstack(coroutine, arguments)) raise_error_with_location(state, "too many arguments to resume");
  lua_xmove(state, coroutine, arguments);
  lua_setlevel(state, coroutine);
  install_instruction_count_hook(coroutine);
  const int status = lua_resume(coroutine, arguments);
  install_instruction_count_hook(state);
  if (status < 0) lua_pop(coroutine, 1);  // After a C++ exception, the top slot is a leftover and no error value.
  rethrow_halt_after_pcall(status);
  const bool succeeded = status == 0 || status == LUA_YIELD;
  const int results = succeeded ? lua_gettop(coroutine) : 1;
  if (!lua_checkstack(state, results + 1)) raise_error_with_location(state, "too many results to resume");
  lua_xmove(coroutine, state, results);
  if (!succeeded) charge_for_error_unwinding(coroutine);
  return succeeded;
}

int coroutine_resume(lua_State* state) {
  lua_State* coroutine = lua_tothread(state, 1);
  if (!coroutine) raise_bad_argument(state, 1, "coroutine expected");
  lua_pushboolean(state, resume_coroutine_with_arguments(state, coroutine, 2));
  lua_replace(state, 1);
  return lua_gettop(state);
}

int resume_wrapped_coroutine(lua_State* state) {
  if (resume_coroutine_with_arguments(state, lua_tothread(state, lua_upvalueindex(1)), 1)) return lua_gettop(state);
  if (lua_isstring(state, -1)) {
    luaL_where(state, 1);
    lua_insert(state, -2);
    lua_concat(state, 2);
  }
  raise_stack_top_as_error(state);
}

int coroutine_create(lua_State* state) {
  spend(kStepsPerCall);
  if (!lua_isfunction(state, 1) || lua_iscfunction(state, 1)) raise_bad_argument(state, 1, "Lua function expected");
  lua_State* coroutine = lua_newthread(state);
  lua_pushvalue(state, 1);
  lua_xmove(state, coroutine, 1);
  return 1;
}

int coroutine_wrap(lua_State* state) {
  coroutine_create(state);
  lua_pushcclosure(state, resume_wrapped_coroutine, 1);
  return 1;
}
}  // namespace

void add_pcall_and_xpcall(lua_State* state) {
  lua_pushcfunction(state, metered_error_handler);
  pop_to_slot(state, kUnwindingHandlerSlot);
  add_functions_to_top_table(state, {{"pcall", base_pcall}, {"xpcall", base_xpcall}});
}

void push_coroutine_library(lua_State* state) {
  lua_newtable(state);
  add_metered_stock_functions(state, LUA_COLIBNAME, {{.name = "running"}, {.name = "status"}, {.name = "yield"}});
  add_functions_to_top_table(state,
                             {{"create", coroutine_create}, {"resume", coroutine_resume}, {"wrap", coroutine_wrap}});
}

int build_error_table_with_location(lua_State* state) {
  lua_settop(state, 1);
  lua_createtable(state, 0, 3);
  if (!lua_istable(state, 1)) {
    push_text(state, "ERR ");
    push_slot(state, kScriptGlobalsSlot);
    lua_getfield(state, -1, "tostring");
    lua_replace(state, -2);
    lua_pushvalue(state, 1);
    lua_call(state, 1, 1);
    lua_concat(state, 2);
  } else if (push_raw_field(state, 1, "err"); !lua_isstring(state, -1)) {
    lua_pop(state, 1);
    push_text(state, "ERR unknown error");
  }
  lua_setfield(state, 2, "err");
  lua_Debug frame;
  for (int level = 1; lua_getstack(state, level, &frame); ++level) {
    lua_getinfo(state, "Sl", &frame);
    if (frame.currentline < 0) continue;
    set_text_field(state, "source", frame.source);
    lua_pushinteger(state, frame.currentline);
    lua_setfield(state, 2, "line");
    break;
  }
  return 1;
}

}  // namespace cairn::server::lua
