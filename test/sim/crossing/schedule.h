// Chooses the values and deals the commands of each life, so that few lives let every pair of values meet.
#pragma once

#include <cstdint>
#include <vector>

#include "server/commands/command.h"
#include "test/sim/aim.h"
#include "test/sim/crossing/choices.h"

namespace cairn::sim::crossing {

using Specs = std::vector<const server::CommandSpec*>;

struct TrialPlan {
  Choices choices;
  Specs specs;
  // A command that the node answers by itself, or null. It may change the connection, so it comes once, at the end of
  // the first round.
  const server::CommandSpec* last = nullptr;
};

struct LifePlan {
  uint64_t seed = 0;
  uint64_t stage_seed = 0;
  Choices choices;
  std::vector<TrialPlan> trials = {};
};

// Each value comes as often as its weight says, but it goes to the commands that have met it least in the plans of the
// seeds before. No plan depends on what has happened in a life, so a seed alone repeats its life.
class Schedule {
 public:
  Schedule(const Space& space, const Aim& aim) : space_(space), aim_(aim) {}

  bool is_possible() const;      // False: the values of the aim exclude each other. plan() requires true.
  LifePlan plan(uint64_t seed);  // It is fastest for rising seeds.

 private:
  struct Partner {
    Dimension dimension;
    size_t value;
  };
  struct Account {
    int64_t arrears = 0;  // how much more often the pair should have been planned
    bool planned = false;
  };
  LifePlan plan_next();
  std::vector<size_t> aimed_values(Choices choices, Dimension dimension, size_t enough = SIZE_MAX) const;
  void add_aimed_command(TrialPlan& trial, Random& random) const;
  void choose(Choices& choices, Dimension dimension, const std::vector<Partner>& partners, Random& random);

  const Space& space_;
  const Aim& aim_;
  uint64_t next_seed_ = 0;
  std::vector<Account> accounts_;  // by Space::pair()
};

}  // namespace cairn::sim::crossing
