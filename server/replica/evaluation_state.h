// What a command keeps from one evaluation to the next.
#pragma once

#include <cstdint>
#include <vector>

#include "server/replica/committed_rows.h"
#include "server/replica/long_strings.h"

namespace cairn::server {

struct EvaluationState {
  FetchedRows fetched;
  std::vector<LongString> chunked;
  std::vector<NewOwner> owners;
  uint64_t seed = 0;                   // every evaluation draws the same random numbers; 0: none was drawn
  uint32_t rounds = 0;                 // evaluations of a script that have lacked rows
  bool on_loop = false;                // the background could not evaluate it
  std::optional<std::string> overdue;  // the meta row of a hash whose due fields are deleted first
};

}  // namespace cairn::server
