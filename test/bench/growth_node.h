// One whole node in simulated time, which tells what a command has cost in steps (base/steps.h).
#pragma once

#include <cstdint>
#include <string>

#include "test/sim/crossing/command.h"
#include "test/support/node_harness.h"

namespace cairn::bench {

using sim::Words;

struct Spent {
  uint64_t rows = 0;     // looked at, on the loop and in the background; the upkeep of the tree does not count
  uint64_t written = 0;  // bytes of the log
  uint64_t turn = 0;     // rows of the longest turn of the loop
  uint64_t words = 0;    // bytes of the command and its reply, and the number behind COUNT
  uint64_t change = 0;   // items that it has added, moved or removed
  uint64_t micros = 0;   // processor time, which only people look at
  bool refused = false;
};

class GrowthNode final : private BackgroundExecutor, private storage::DurableWriter {
 public:
  // `across`: the keyspace has several ranges, and keys have no hash tag.
  explicit GrowthNode(bool across);

  bool across() const { return across_; }
  std::string ask(const Words& command);  // The reply is empty if none comes.
  void require(const Words& command);     // It throws an error reply.
  // Leaves `change` to the caller, unless the reply is a number.
  Spent measure(const Words& command);
  void rest();  // The node gets some seconds for its upkeep.
  void move_to_disk();
  void restart();  // with empty caches
  void skip_random_numbers(uint64_t count);

 private:
  void start();
  void submit(JobPriority priority, Slice slice) override;
  void write(storage::File& file, uint64_t offset, std::string_view data, Done done) override;

  const bool across_;
  test::NodeHarness harness_;
  test::HarnessNode* node_ = nullptr;
  uint64_t background_steps_ = 0, upkeep_steps_ = 0;  // the second are a part of the first
  uint64_t longest_turn_ = 0, log_bytes_ = 0;
};

}  // namespace cairn::bench
