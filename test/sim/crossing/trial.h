// One trial: some commands, in one form and through one door, again and again while one event takes place.
#pragma once

#include <vector>

#include "test/sim/crossing/listeners.h"
#include "test/sim/crossing/moved_keys.h"
#include "test/sim/crossing/schedule.h"
#include "test/sim/crossing/waiters.h"

namespace cairn::sim::crossing {

class Trial {
 public:
  Trial(Stage& stage, const TrialPlan& plan, Coverage& coverage);

  // Requires: the subject is at rest. So it is afterwards. `with_feed`: the keyspace gets a feed if it can have one.
  void run(bool with_feed);
  bool had_feed() const { return had_feed_; }
  const Choices& choices() const { return choices_; }
  uint64_t commands() const { return commands_; }

 private:
  bool has(bool (Command::*trait)() const) const;
  bool flushes() const;
  bool allows_feed() const;
  std::set<std::string> possible_gaps() const;
  bool may_lose_writes() const;
  Allowance allowance() const;

  Commands draw_round();
  Manner manner_for(const Commands& unit);
  void prepare_rows(Line& line, const Commands& first);
  SimMachine* choose_door();
  std::vector<Words> greeting(uint32_t selected) const;
  bool enter(Line& line, uint32_t selected, bool loading = false);  // false: a node that restarts has not let it in
  bool watch(Line& line, const Commands& unit, const Manner& manner);
  bool run_unit(Line& line, const Commands& unit);
  bool run_round(Line& line, Commands commands, bool first);
  void run_rounds(const Commands& first, const Happening& happening, BlockedClients& blocked);
  Verdict compare_listeners(Listeners& listeners, bool killed);
  void write_to_moved_keys();
  void record(Verdict of_contents, Verdict of_listener);

  Stage& stage_;
  Choices choices_;
  Specs specs_;
  const server::CommandSpec* last_;
  Coverage& coverage_;
  const Form& form_;
  const Meanwhile* meanwhile_;
  const std::string key_;  // the commands use it most; in an ordered keyspace it may be their only one
  const bool one_key_;
  const uint32_t selected_;
  const std::string protocol_;
  Judge judge_;
  MovedKeys moved_{stage_, judge_};
  SimMachine* door_ = nullptr;
  uint64_t commands_ = 0;
  bool had_feed_ = false;
  bool several_ranges_ = false;  // The commands may have run in different ones.
};

}  // namespace cairn::sim::crossing
