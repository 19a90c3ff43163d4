// Counts the allocations of a piece of work, and marks that work for callgrind. One thread only.
#pragma once

#include <cstdint>
#include <functional>

// scripts/bench gives these two names to callgrind.
extern "C" {
// How often `work` has called operator new.
uint64_t cairn_counted(const std::function<void()>& work);
// What a real node leaves to the kernel.
void cairn_not_counted(const std::function<void()>& work);
}
