#include "server/runtime/adaptive_log_writer.h"

#include <catch2/catch.hpp>

namespace cairn::server {
namespace {

TEST_CASE("the loop waits for the disk unless reads come during its writes") {
  constexpr uint32_t kWrites = 10 * LogWaitChoice::kWritesPerTrial;
  LogWaitChoice choice;
  uint64_t reads = 0;
  // Returns how many writes were not waited for. A read that comes during an awaited write is served after it.
  const auto count_free_writes = [&](uint64_t reads_between, uint64_t reads_during) {
    uint32_t free_writes = 0;
    for (uint32_t write = 0; write < kWrites; ++write) {
      reads += reads_between;
      const bool waits = choice.waits_for_next_write(reads);
      reads += reads_during;
      if (!waits) choice.note_end_of_write(reads);
      free_writes += waits ? 0 : 1;
    }
    return free_writes;
  };
  CHECK(count_free_writes(0, 0) == 0);
  CHECK(count_free_writes(1, 0) == kWrites / LogWaitChoice::kWritesPerTrial);
  CHECK(count_free_writes(0, 1) >= kWrites - LogWaitChoice::kWritesPerTrial);
  CHECK(count_free_writes(0, 0) == LogWaitChoice::kWritesPerSuccess);
}

}  // namespace
}  // namespace cairn::server
