#include "server/lua/vm/meter.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "server/lua/vm/stack.h"

namespace cairn::server::lua {
namespace {
constexpr uint64_t kStepsPerAllocation = 30;  // Includes the cost of collecting and freeing the block.
// Lua allocates no string that it still has, and no stack that is large already. So what a run allocates depends a
// little on earlier runs. With this allowance the steps of a small run do not.
constexpr uint64_t kAllocationStepsFree = 20'000;
constexpr size_t kCollectionGapBytesMin = 1u << 20;
constexpr size_t kGrantBytes = 1U << 20;
constexpr size_t kStringBytesPerHook = 2u << 20;

void on_instruction_count_hook(lua_State* state, lua_Debug*) {
  meter.steps_pending += static_cast<uint64_t>(lua_gethookcount(state));
  charge_steps_to_host_or_halt();
  if (meter.used_bytes < meter.collect_at_bytes) return;
  // Lua 5.1 cannot collect when an allocation fails, and by itself it waits until the memory has doubled.
  collect_garbage(state);
  // The node's budget may have less room than the limit, so garbage stays a fraction of what the run needs.
  const size_t room = std::min(meter.limit_bytes - std::min(meter.used_bytes, meter.limit_bytes),
                               std::max(meter.used_bytes, kMemoryLimitMin));
  meter.collect_at_bytes = meter.used_bytes + std::max(room / 2, kCollectionGapBytesMin);
}

// One instruction can read a whole string, to compare it or to make a number of it, and no hook can tell. So the
// larger the strings may be, the more often the host gets to look at its clock.
void shorten_hook_interval_for_alloc(size_t bytes) {
  if (bytes * static_cast<size_t>(meter.instructions_per_hook) <= kStringBytesPerHook) return;
  const int instructions = std::max(static_cast<int>(kStringBytesPerHook / bytes), 4);
  if (std::exchange(meter.instructions_per_hook, instructions) != instructions)
    install_instruction_count_hook(meter.running);
}

void reserve_memory_or_halt(size_t growth_bytes, size_t new_bytes) {
  meter.halted_in_allocation = true;
  if (growth_bytes > meter.limit_bytes - std::min(meter.used_bytes, meter.limit_bytes))
    throw_script_halt(Halt::kNoMemory);
  if (meter.used_bytes + growth_bytes > meter.granted_bytes) {
    meter.granted_bytes = meter.used_bytes + growth_bytes + kGrantBytes;
    if (!meter.host->take_memory(meter.granted_bytes - meter.start_bytes)) throw_script_halt(Halt::kByHost);
  }
  const uint64_t steps = kStepsPerAllocation + new_bytes / kCopiedBytesPerStep;
  const uint64_t free_steps = std::min(steps, meter.allocation_steps_free);
  meter.allocation_steps_free -= free_steps;
  meter.steps_pending += steps - free_steps;
  // Small amounts are left for the count hook to report, because halting inside an allocation ruins the Lua state.
  if (meter.steps_pending >= 16 * kStepsPerReport) charge_steps_to_host_or_halt();
  meter.halted_in_allocation = false;
}
}  // namespace

void start_meter(Host& host, lua_State* state) {
  meter = {.host = &host,
           .instructions_per_hook = kInstructionsPerHook,
           .allocation_steps_free = kAllocationStepsFree,
           .used_bytes = meter.used_bytes,
           .start_bytes = meter.used_bytes,
           .limit_bytes = meter.used_bytes + host.memory_limit(),
           .collect_at_bytes = meter.used_bytes + kMemoryLimitMin / 2,
           .granted_bytes = meter.used_bytes + kGrantBytes};
  install_instruction_count_hook(state);
}

void stop_meter() { meter.host = nullptr; }

void install_instruction_count_hook(lua_State* state) {
  meter.running = state;
  lua_sethook(state, on_instruction_count_hook, LUA_MASKCOUNT, meter.instructions_per_hook);
}

void collect_garbage(lua_State* state) {
  meter.steps_pending += meter.used_bytes / 3;
  charge_steps_to_host_or_halt();
  lua_gc(state, LUA_GCCOLLECT, 0);
}

void throw_script_halt(Halt reason) {
  if (meter.halt == Halt::kNone) meter.halt = reason;
  throw meter.halt;
}

void rethrow_halt_after_pcall(int status) {
  // A negative status is any exception that Lua did not throw. Of those, only std::bad_alloc is not a halt already.
  if (status < 0 || status == LUA_ERRMEM) throw_script_halt(Halt::kNoMemory);
}

void charge_steps_to_host_or_halt() {
  const uint64_t steps = std::exchange(meter.steps_pending, 0);
  meter.steps_reported += steps;
  if (meter.host && !meter.host->spend(steps)) throw_script_halt(Halt::kByHost);
}

void* metered_realloc(void* block, size_t old_bytes, size_t new_bytes) {
  if (new_bytes == 0) {
    std::free(block);
    meter.used_bytes -= old_bytes;
    return nullptr;
  }
  if (new_bytes > old_bytes && meter.host) {
    reserve_memory_or_halt(new_bytes - old_bytes, new_bytes);
    if (!block) shorten_hook_interval_for_alloc(new_bytes);
  }
  void* moved = block ? std::realloc(block, new_bytes) : std::malloc(new_bytes);
  // Null would make Lua exit the process if it was growing the stack of a suspended coroutine.
  if (!moved && new_bytes > old_bytes) {
    meter.halted_in_allocation = true;
    throw_script_halt(Halt::kNoMemory);
  }
  meter.used_bytes += new_bytes - old_bytes;
  return moved ? moved : block;
}

}  // namespace cairn::server::lua
