// What clients have done to lists, and what they were told. Every element is appended once, so a read names its
// writers.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "test/sim/checker.h"

namespace cairn::sim::transactions {

struct Step {
  std::string key;
  std::optional<uint64_t> appended = {};  // none: it reads the whole list
  // These two count only if the outcome is kOk.
  std::vector<uint64_t> read = {};
  std::optional<size_t> length = {};  // of the list after the append
  // False: a script uses the key without naming it. After READONLY, later commands may overtake it there.
  bool declared = true;
};

// One command, EXEC or script.
struct Transaction {
  uint64_t connection = 0;
  std::vector<Step> steps = {};
  Outcome outcome = Outcome::kUnknown;
  Instant invoked = 0;
  Instant returned = 0;  // 0: never
  // After READONLY only commands on the same key keep their order, and reads may overtake earlier reads.
  bool passes_reads = false;
  uint64_t pipeline = 0;         // Transactions with the same number above 0 have reached their node together.
  std::string form = "command";  // these three are for messages
  std::string node = {};
  std::string error = {};
};

// The transactions of a connection stand in the order in which it sent them.
using History = std::vector<Transaction>;

std::string describe(const History& history, size_t transaction);
std::string seconds_of(Instant time);

}  // namespace cairn::sim::transactions
