// The reply of CAIRN.TRACE, taken apart.
#pragma once

#include <string>
#include <vector>

#include "test/sim/crossing/command.h"

namespace cairn::sim::crossing {

struct TraceReply {
  struct Step {
    uint64_t time_us = 0, node = 0, range = 0;
    std::string kind, text;
    uint64_t to = 0, sent_in = 0, term = 0, index = 0;
  };
  Reply reply;  // The reply of the command itself.
  std::vector<Step> steps = {};
  std::vector<Reply> silent_nodes = {};
  int64_t dropped_steps = 0;

  // Throws a Violation unless the trace holds what every trace promises. An error or a lost reply has no steps.
  static TraceReply of(const Reply& whole);
};

}  // namespace cairn::sim::crossing
