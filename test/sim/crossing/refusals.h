// The errors with which the documents let a command be refused, and when. A refused command has changed nothing.
#pragma once

#include "test/sim/crossing/stage.h"

namespace cairn::sim::crossing {

struct Attempt {
  const Stage& stage;
  const Choices& trial;
  const Commands& unit;       // the commands that the error may be about
  bool atomic = false;        // they are in a transaction or a script
  bool script_lost = false;   // Since SCRIPT LOAD their node has restarted, or SCRIPT FLUSH has run.
  bool kill_follows = false;  // SCRIPT KILL or FUNCTION KILL is in their pipeline.
  bool has_token = false;
};
bool is_documented_refusal(const Attempt& attempt, const Reply& reply);

}  // namespace cairn::sim::crossing
