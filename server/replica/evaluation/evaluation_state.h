// What a command keeps from one evaluation to the next.
#pragma once

#include <cstdint>
#include <vector>

#include "server/replica/evaluation/committed_rows.h"
#include "server/replica/evaluation/long_strings.h"

namespace cairn::server {

struct EvaluationState {
  FetchedRows fetched;
  std::vector<LongString> chunked;
  std::vector<NewOwner> owners;
  uint64_t seed = 0;                   // every evaluation draws the same random numbers; 0: none was drawn
  uint32_t rounds = 0;                 // evaluations that have lacked rows
  uint64_t now_ms = 0;                 // the time of all further evaluations; 0: each has its own
  bool on_loop = false;                // the background could not evaluate it
  std::optional<std::string> overdue;  // the meta row of a hash whose due fields are deleted first

  // The next evaluation begins anew, in its own time.
  void forget_rows() {
    fetched.clear();
    rounds = 0;
    now_ms = 0;
  }
};

}  // namespace cairn::server
