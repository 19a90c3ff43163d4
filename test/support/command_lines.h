// Commands as lines of text for a SessionHarness, and what they cost.
#pragma once

#include <algorithm>
#include <iterator>
#include <ranges>
#include <sstream>
#include <string>

#include "test/support/session_harness.h"

namespace cairn::test {

// Blanks separate the words.
inline std::string run_line(SessionHarness& h, const std::string& line) {
  std::istringstream in(line);
  return h({std::istream_iterator<std::string>(in), {}});
}

// The units of its WorkBudget that a command spends.
inline uint64_t work_of(SessionHarness& h, const std::string& line) {
  constexpr uint64_t kGiven = uint64_t{1} << 40;
  server::WorkBudget& work = h.sink.rows.work;
  work = server::WorkBudget();
  work.spend(server::WorkBudget::kUnlimited - kGiven);
  run_line(h, line);
  const auto is_left = [&](uint64_t units) { return server::WorkBudget(work).expect(units); };
  const uint64_t left = *std::ranges::partition_point(std::views::iota(uint64_t{0}, kGiven + 2), is_left) - 1;
  work = server::WorkBudget();
  return kGiven - left;
}

}  // namespace cairn::test
