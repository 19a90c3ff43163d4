// Runs commands on the subject, repeats on the plain cluster those that have run, and compares the replies.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "test/sim/crossing/forms.h"
#include "test/sim/crossing/meanwhile.h"

namespace cairn::sim::crossing {

// A connection to each of the two clusters.
struct Line {
  std::unique_ptr<Connection> subject, plain;
};

// What a trial may see, by what it demands and by what happens meanwhile.
struct Allowance {
  bool doubt = false;        // a write has an unknown outcome
  bool only_if_cut = false;  // that is so only for a client whose own connection broke
  bool needs_all = false;    // or for a write that did not get all its copies
  bool downtime = false;     // CLUSTERDOWN
  bool stale_reads = false;  // reads show anything
  bool other_keys = false;   // commands on all keys show more keys than the plain cluster has, or fewer
  bool lost_watch = false;   // EXEC answers nil without a change
  bool anything = false;     // writes may be lost, so no reply says anything
  bool no_ok = false;        // a replica that every write needs is down
  size_t copies = 0;         // that an answered write has at least; 0: they are not counted
};

class Judge {
 public:
  Judge(Stage& stage, const Choices& trial, std::string key) : stage_(stage), trial_(trial), key_(std::move(key)) {}

  void allow(const Allowance& allowance) { allowance_ = allowance; }
  // Each returns false if the trial cannot go on, because nobody knows what the subject holds.
  bool run(Line& line, const Form& form, const Commands& unit, const Manner& manner);
  bool run(Line& line, const Commands& commands) { return run(line, form_named("pipelined"), commands, {}); }
  bool is_refused(const Commands& unit, const Reply& reply, bool atomic) const;
  bool is_failure(const Commands& unit, const Reply& reply);  // it ends the trial; throws if it is not allowed
  void compare(const Command& command, const Reply& got, const Reply& plain, bool wrote) const;
  void give_up() { sure_ = false; }

  bool saw_failure() const { return failed_; }
  // Requires: the subject is at rest. Afterwards both clusters hold the same.
  void compare_contents(uint32_t selected, bool all_keys);

 private:
  struct Doubt {
    const Form* form;
    Commands unit;
    Manner manner;
  };
  bool run_atomic(Line& line, const Form& form, const Commands& unit, const Manner& manner, const Outcome& got);
  bool run_each(Line& line, const Form& form, const Commands& unit, const Outcome& got);
  Outcome repeat(Connection& plain, const Form& form, const Commands& unit, Manner manner, bool& wrote);
  size_t copies_beyond(LogIndex index);

  Stage& stage_;
  const Choices& trial_;
  const std::string key_;
  Allowance allowance_;
  std::set<std::string> used_;
  size_t copies_ = 0;  // of the unit that was answered last
  bool failed_ = false;
  bool sure_ = true;            // the plain cluster has run exactly what the subject has, but for `doubt_`
  std::optional<Doubt> doubt_;  // it has run wholly, or not at all
};

}  // namespace cairn::sim::crossing
