// Lua 5.1 as Redis offers it to scripts and functions: sandboxed, and bounded in memory and in steps.
//
// Thread safety: any thread. Each thread has its own Lua state with what it has compiled. No call runs inside another.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/resp/writer.h"

namespace cairn::server::lua {

using Words = std::span<const std::string_view>;

// The bounds of a run's memory limit. Compiling and loading get the lower one on every node, so that a library that one
// node accepts loads on all. The upper one keeps the lengths of strings within the `int` that Lua uses for positions.
inline constexpr size_t kMemoryLimitMin = size_t{64} << 20, kMemoryLimitMax = size_t{2} << 30;

// What `#!lua flags=...` and redis.register_function declare.
enum Flag : uint8_t {
  kNoWrites = 1,
  kAllowOom = 2,
  kAllowStale = 4,
  kNoCluster = 8,
  kAllowCrossSlotKeys = 16,
};
std::vector<std::string_view> flag_names(uint8_t flags);  // in the order of FUNCTION LIST

// A script that compile_script_and_get_flags() has passed, or a function of a library that
// load_library_for_validation() has passed.
struct Program {
  std::string_view text;
  std::string_view sha;       // sha1_hex() of the text
  std::string_view function;  // empty: it is a script
};

// What a run can do outside of Lua. Where a call returns false, the run ends at once. No pcall catches that.
class Host {
 public:
  virtual ~Host() = default;
  // redis.call and redis.pcall. Appends one reply of protocol `proto`, perhaps an error. `argv` is not empty.
  virtual bool call(Words argv, int proto, std::string& reply) = 0;
  // The run has done, or is about to do, so much work. A step is one instruction of Lua, about 3 ns. A few instructions
  // take far longer, so a host needs a clock too. The steps of a small run do not depend on earlier runs.
  virtual bool spend(uint64_t steps) = 0;
  virtual size_t memory_limit() const { return kMemoryLimitMin; }
  // The run is about to hold so much memory. It is told in steps of a mebibyte, and only beyond the first one.
  virtual bool take_memory(size_t /*bytes*/) { return true; }
  virtual void log(int level, std::string_view text) = 0;  // redis.log: 0 debug, 1 verbose, 2 notice, 3 warning
  virtual std::string check_command(Words argv) = 0;       // redis.acl_check_cmd: the error to raise, or nothing
  virtual bool may_run(Words /*argv*/) { return true; }    // redis.acl_check_cmd: its answer if there is no error
  virtual uint64_t random() = 0;                           // seeds math.random, if the run uses that
};

enum class Outcome : uint8_t {
  kReplied,  // The script's result or its error was written.
  kRefused,  // the run needed too much memory, or its reply is too long: an error was written that says so
  kStopped,  // The host has stopped the run, and nothing was written.
};
Outcome run_lua_program(const Program& program, Words keys, Words arguments, Host& host, RespWriter& reply);

// The message of an error below is Redis' reply without the '-'.

// Compiles a script of EVAL, and returns the flags of its first line.
Result<uint8_t> compile_script_and_get_flags(std::string_view text);

struct Function {
  std::string name;
  std::optional<std::string> description;
  uint8_t flags = 0;
};
struct Library {
  std::string name;
  std::vector<Function> functions;
};
// Runs the text of FUNCTION LOAD, for a few milliseconds at most.
Result<Library> load_library_for_validation(std::string_view text);

size_t memory_bytes_of_thread();  // What the Lua state of this thread holds, including garbage.

std::string sha1_hex(std::string_view text);

}  // namespace cairn::server::lua
