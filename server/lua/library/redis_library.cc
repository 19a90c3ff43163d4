#include <openssl/sha.h>

#include <cmath>
#include <vector>

#include "base/text.h"
#include "base/version.h"
#include "server/lua/library/libraries.h"
#include "server/lua/library/replies.h"
#include "server/lua/vm/run_state.h"
#include "server/resp/double_text.h"

namespace cairn::server::lua {
namespace {
constexpr size_t kKeptReplyBytesMax = 64u << 10;
constexpr uint64_t kStepsPerCommand = 60;  // the host counts the command's own work

// Kept from one command to the next, to save their allocation.
struct CommandBuffers {
  std::vector<std::string_view> argv;
  std::string reply;
};
thread_local CommandBuffers command_buffers;

void push_redis_error(lua_State* state, std::string_view message) {
  push_error_table(state, Text("ERR ").append(message));
}

// The release with one byte for each of its three parts, as in redis.REDIS_VERSION_NUM.
constexpr int kRedisVersionNumber = [] {
  int number = 0, part = 0;
  for (const char letter : std::string_view(kRedisVersion)) {
    if (letter == '.') number = (number + part) * 256;
    part = letter == '.' ? 0 : (part * 10) + (letter - '0');
  }
  return number + part;
}();

// Lua's own conversion keeps only 14 digits. Redis passes -0 on as 0.
void push_number_as_argument(lua_State* state, double number) {
  spend(std::fabs(number) < 1e14 && static_cast<double>(static_cast<int64_t>(number)) == number ? kStepsPerElement
                                                                                                : kStepsPerNumber);
  push_text(state, DoubleText(number == 0 ? 0 : number).view());
}

// Converts the Lua arguments to the words of a command. Returns an error text, which is empty on success.
std::string_view lua_arguments_to_argv(lua_State* state, std::vector<std::string_view>& argv) {
  const int count = lua_gettop(state);
  spend(kStepsPerCommand + 4 * static_cast<uint64_t>(count));
  if (count == 0) return "Please specify at least one argument for this redis lib call";
  argv.clear();
  for (int i = 1; i <= count; ++i) {
    if (lua_type(state, i) == LUA_TNUMBER) {
      push_number_as_argument(state, lua_tonumber(state, i));
      lua_replace(state, i);
    }
    if (!lua_isstring(state, i)) return "Lua redis lib command arguments must be strings or integers";
    spend_on_copy(argv.emplace_back(string_at_stack_index(state, i)).size());
  }
  return {};
}

// Runs the command and pushes its reply. Returns false if that is an error.
bool run_command_and_push_reply(lua_State* state) {
  auto& [argv, reply] = command_buffers;
  if (const std::string_view error = lua_arguments_to_argv(state, argv); !error.empty()) {
    push_redis_error(state, error);
    return false;
  }
  struct Release {
    std::string& reply;
    ~Release() { reply.capacity() > kKeptReplyBytesMax ? std::string().swap(reply) : reply.clear(); }
  } const release{reply};
  if (!meter.host->call(argv, run_state.proto, reply)) throw_script_halt(Halt::kByHost);
  lua_settop(state, 0);
  push_reply(state, reply);
  return reply[0] != '-' && reply[0] != '!';
}

int redis_call(lua_State* state) {
  if (!run_command_and_push_reply(state)) raise_stack_top_as_error(state);
  return 1;
}

int redis_pcall(lua_State* state) {
  run_command_and_push_reply(state);
  return 1;
}

int redis_acl_check_cmd(lua_State* state) {
  if (const std::string_view error = lua_arguments_to_argv(state, command_buffers.argv); !error.empty()) {
    raise_redis_error(state, error);
  }
  if (const std::string error = meter.host->check_command(command_buffers.argv); !error.empty()) {
    raise_redis_error(state, std::string_view(error).substr(error.starts_with("ERR ") ? 4 : 0));
  }
  lua_pushboolean(state, meter.host->may_run(command_buffers.argv) ? 1 : 0);
  return 1;
}

int redis_sha1hex(lua_State* state) {
  if (lua_gettop(state) != 1) raise_redis_error(state, "wrong number of arguments");
  const std::string_view text = string_at_stack_index(state, 1);
  spend(300 + text.size() / 2);
  push_text(state, sha1_hex(text));
  return 1;
}

// Returns false after pushing an error, which the caller returns to the script instead of raising it.
bool expect_single_string_argument(lua_State* state) {
  spend(kStepsPerCall);
  if (lua_gettop(state) == 1 && lua_type(state, 1) == LUA_TSTRING) return true;
  push_redis_error(state, "wrong number or type of arguments");
  return false;
}

int redis_error_reply(lua_State* state) {
  if (!expect_single_string_argument(state)) return 1;
  const std::string_view line = string_at_stack_index(state, 1);
  push_error_table(state, line.substr(line.starts_with('-')));
  return 1;
}

int redis_status_reply(lua_State* state) {
  if (!expect_single_string_argument(state)) return 1;
  lua_createtable(state, 0, 1);
  lua_pushvalue(state, 1);
  lua_setfield(state, -2, "ok");
  return 1;
}

int redis_log(lua_State* state) {
  spend(1000);
  if (lua_gettop(state) < 2) raise_redis_error(state, "redis.log() requires two arguments or more.");
  if (!lua_isnumber(state, 1)) raise_redis_error(state, "First argument must be a number (log level).");
  const int64_t level = truncated(lua_tonumber(state, 1));
  if (level < 0 || level > 3) raise_redis_error(state, "Invalid log level.");
  Text line;
  for (int i = 2; i <= lua_gettop(state); ++i) {
    spend(kStepsPerElement);
    if (lua_isstring(state, i)) line.append(i > 2 ? " " : "").append(string_at_stack_index(state, i));
  }
  // A library is loaded by every thread, and again after cache eviction, so logging then would repeat lines.
  if (!run_state.loading) meter.host->log(static_cast<int>(level), line);
  return 0;
}

int redis_setresp(lua_State* state) {
  spend(kStepsPerCall);
  if (lua_gettop(state) != 1) raise_redis_error(state, "redis.setresp() requires one argument.");
  const int64_t proto = truncated(lua_tonumber(state, 1));
  if (proto != 2 && proto != 3) raise_redis_error(state, "RESP version must be 2 or 3.");
  run_state.proto = static_cast<int>(proto);
  return 0;
}

// Every write is replicated, whatever the script asks for.
int redis_set_repl(lua_State* state) {
  spend(kStepsPerCall);
  if (lua_gettop(state) != 1) raise_redis_error(state, "redis.set_repl() requires one argument.");
  if (const int64_t flags = truncated(lua_tonumber(state, 1)); flags < 0 || flags > 3) {
    raise_redis_error(state, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
  }
  return 0;
}

template <bool kAnswer>
int return_constant_boolean(lua_State* state) {
  spend(kStepsPerCall);
  lua_pushboolean(state, kAnswer);
  return 1;
}

int redis_debug(lua_State*) {
  spend(kStepsPerCall);
  return 0;
}

void set_integer_fields(lua_State* state, std::initializer_list<std::pair<const char*, int>> constants) {
  for (const auto& [name, value] : constants) {
    lua_pushinteger(state, value);
    lua_setfield(state, -2, name);
  }
}
}  // namespace

std::string sha1_hex(std::string_view text) {
  unsigned char digest[SHA_DIGEST_LENGTH];
  SHA1(reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest);
  return to_hex(digest);
}

void raise_redis_error(lua_State* state, std::string_view message) {
  push_redis_error(state, message);
  raise_stack_top_as_error(state);
}

void push_redis_library(lua_State* state, Scope scope) {
  lua_newtable(state);
  add_functions_to_top_table(state, {{"log", redis_log}});
  set_integer_fields(state, {{"LOG_DEBUG", 0}, {"LOG_VERBOSE", 1}, {"LOG_NOTICE", 2}, {"LOG_WARNING", 3}});
  set_integer_fields(state, {{"REDIS_VERSION_NUM", kRedisVersionNumber}});
  set_text_field(state, "REDIS_VERSION", kRedisVersion);
  // Scripts for Valkey read these.
  set_text_field(state, "SERVER_NAME", "cairn");
  set_text_field(state, "VALKEY_VERSION", kRedisVersion);
  set_integer_fields(state, {{"VALKEY_VERSION_NUM", kRedisVersionNumber}});
  if (scope == Scope::kLoading) return add_register_function(state);

  add_functions_to_top_table(state, {{"acl_check_cmd", redis_acl_check_cmd},
                                     {"call", redis_call},
                                     {"error_reply", redis_error_reply},
                                     {"pcall", redis_pcall},
                                     {"set_repl", redis_set_repl},
                                     {"setresp", redis_setresp},
                                     {"sha1hex", redis_sha1hex},
                                     {"status_reply", redis_status_reply}});
  set_integer_fields(state,
                     {{"REPL_NONE", 0}, {"REPL_AOF", 1}, {"REPL_SLAVE", 2}, {"REPL_REPLICA", 2}, {"REPL_ALL", 3}});
  if (scope == Scope::kFunction) return;

  add_functions_to_top_table(state, {{"breakpoint", return_constant_boolean<false>},
                                     {"debug", redis_debug},
                                     {"replicate_commands", return_constant_boolean<true>}});
}

}  // namespace cairn::server::lua
