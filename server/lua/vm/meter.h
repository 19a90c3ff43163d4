// Counts the steps and the memory of the run on this thread, and ends the run when it may have no more.
//
// A run ends by a C++ exception that is no error of Lua, so no error handler of the script sees it. Lua catches it at
// every protected call: whoever makes one passes the status to rethrow_halt_after_pcall().
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "server/lua/vm/engine.h"

struct lua_State;

namespace cairn::server::lua {

enum class Halt : uint8_t { kNone, kByHost, kNoMemory, kLongReply };

struct Meter {
  Host* host = nullptr;          // null: nothing is limited
  lua_State* running = nullptr;  // the coroutine, or the main state
  int instructions_per_hook = 0;
  uint64_t steps_reported = 0;
  uint64_t steps_pending = 0;
  uint64_t allocation_steps_free = 0;
  size_t used_bytes = 0;   // The memory of this thread's Lua state, including garbage, and of every Text.
  size_t start_bytes = 0;  // What earlier runs have left of `used_bytes`.
  size_t limit_bytes = 0;
  size_t collect_at_bytes = 0;
  size_t granted_bytes = 0;  // The host is asked again when `used_bytes` exceeds this.
  Halt halt = Halt::kNone;
  bool halted_in_allocation = false;  // The Lua state may be inconsistent then, and is not used again.
};
inline constinit thread_local Meter meter;

inline constexpr int kInstructionsPerHook = 200;  // The most Lua instructions between two calls of the count hook.
inline constexpr uint64_t kStepsPerReport = 1000;
inline constexpr size_t kCopiedBytesPerStep = 8;

void start_meter(Host& host, lua_State* state);
void stop_meter();
// Starts counting the instructions of the Lua coroutine that runs from now on. Its count starts anew.
void install_instruction_count_hook(lua_State* state);
void collect_garbage(lua_State* state);

[[noreturn]] void throw_script_halt(Halt reason);
void rethrow_halt_after_pcall(int status);
void charge_steps_to_host_or_halt();

// Charges `steps` of work to the running script. This may end the run.
inline void spend(uint64_t steps) {
  meter.steps_pending += steps;
  if (meter.steps_pending >= kStepsPerReport) charge_steps_to_host_or_halt();
}
inline void spend_on_copy(size_t bytes) { spend(bytes / kCopiedBytesPerStep); }

// As realloc, but it ends the run instead of failing. Freeing and shrinking always succeed.
void* metered_realloc(void* block, size_t old_bytes, size_t new_bytes);

template <class T>
struct MeteredAllocator {
  using value_type = T;
  MeteredAllocator() = default;
  template <class Other>
  MeteredAllocator(MeteredAllocator<Other>) {}
  T* allocate(size_t count) { return static_cast<T*>(metered_realloc(nullptr, 0, count * sizeof(T))); }
  void deallocate(T* block, size_t count) { metered_realloc(block, count * sizeof(T), 0); }
  friend bool operator==(MeteredAllocator, MeteredAllocator) = default;
};
// A string whose memory counts against the script's limit. Use it for all text whose length a script decides.
using Text = std::basic_string<char, std::char_traits<char>, MeteredAllocator<char>>;

}  // namespace cairn::server::lua
