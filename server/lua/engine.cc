#include "server/lua/vm/engine.h"

#include "server/lua/interpreter.h"
#include "server/lua/vm/run_state.h"
#include "server/lua/vm/shebang.h"

namespace cairn::server::lua {
namespace {
// The limit for running a library's top-level code. Compiling has a separate limit.
constexpr uint64_t kLibraryStepsMax = 1'500'000;

std::string no_memory_message(const Host& host) {
  return "the script needs more than " + std::to_string(host.memory_limit()) + " bytes of memory";
}

thread_local std::optional<Interpreter> interpreter_of_thread;

template <class Work>
Halt run_with_thread_interpreter(Host& host, Work work) {
  std::optional<Interpreter>& interpreter = interpreter_of_thread;
  if (!interpreter) interpreter.emplace();
  const Halt halt = interpreter->run_metered(host, [&] { work(*interpreter); });
  if (!interpreter->is_reusable()) interpreter.reset();
  return halt;
}

// The Host that is used while a script or library is validated. It runs no commands.
class CheckingHost final : public Host {
 public:
  bool call(Words, int, std::string&) override { return false; }
  bool spend(uint64_t steps) override { return !run_state.loading || (steps_ += steps) <= kLibraryStepsMax; }
  void log(int, std::string_view) override {}
  std::string check_command(Words) override { return {}; }
  uint64_t random() override { return 0; }

 private:
  uint64_t steps_ = 0;
};
}  // namespace

Outcome run_lua_program(const Program& program, Words keys, Words arguments, Host& host, RespWriter& reply) {
  const size_t start = reply.size();
  const Halt halt = run_with_thread_interpreter(
      host, [&](Interpreter& lua) { lua.run_program_and_reply(program, keys, arguments, reply); });
  if (halt == Halt::kNone) return Outcome::kReplied;
  reply.rollback(start);
  if (halt == Halt::kByHost) return Outcome::kStopped;
  const std::string advice = host.memory_limit() < kMemoryLimitMax ? "; it may use half of memory.budget" : "";
  reply.error(halt == Halt::kLongReply ? std::string(kReplyTooLong)
                                       : refusal(no_memory_message(host) + advice).message);
  return Outcome::kRefused;
}

Result<uint8_t> compile_script_and_get_flags(std::string_view text) {
  CAIRN_TRY(const uint8_t flags, read_script_flags(text));
  CheckingHost host;
  Result<void> loaded;
  const Halt halt =
      run_with_thread_interpreter(host, [&](Interpreter& lua) { loaded = lua.compile_and_push_script(text); });
  if (halt != Halt::kNone) return refusal(no_memory_message(host));
  CAIRN_TRY_VOID(loaded);
  return flags;
}

Result<Library> load_library_for_validation(std::string_view text) {
  CAIRN_TRY(std::string name, read_library_name(text));
  CheckingHost host;
  Result<Library> library;
  const Halt halt = run_with_thread_interpreter(host, [&](Interpreter& lua) { library = lua.load_library(text); });
  if (halt == Halt::kByHost) return refusal("Error registering functions: ERR FUNCTION LOAD timeout");
  if (halt != Halt::kNone) return refusal(no_memory_message(host));
  if (library) library->name = std::move(name);
  return library;
}

size_t memory_bytes_of_thread() { return meter.used_bytes; }

}  // namespace cairn::server::lua
