// Runs commands on the subject, repeats on the plain cluster those that have run, and compares the replies.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "test/sim/crossing/coverage.h"
#include "test/sim/crossing/feed_reader.h"
#include "test/sim/crossing/forms.h"
#include "test/sim/crossing/meanwhile.h"

namespace cairn::sim::crossing {

// A connection to each of the two clusters.
struct Line {
  std::unique_ptr<Connection> subject, plain;
};

// What a trial may see, by what it demands and by what happens meanwhile.
struct Allowance {
  bool doubt = false;                   // a write has an unknown outcome
  bool only_if_cut = false;             // that is so only for a client whose own connection broke
  bool needs_all = false;               // or for a write that did not get all its copies
  bool downtime = false;                // CLUSTERDOWN
  bool session_ends = false;            // TRYAGAIN, because the replica of a session has gone
  bool withdrawal = false;              // a command is dropped, because its client has closed and it would have to wait
  bool stale_reads = false;             // reads show anything
  bool other_keys = false;              // commands on all keys show more keys than the plain cluster has, or fewer
  bool lost_watch = false;              // EXEC answers nil without a change
  std::optional<GiveUp> anything = {};  // why writes may be lost, so that any reply and any data may differ
  bool no_ok = false;                   // a replica that every write needs is down
  size_t copies = 0;                    // that an answered write has at least; 0: they are not counted
};

// The judge always compares. Where it has to excuse a difference it gives up: it counts the reason, and no verdict.
class Judge {
 public:
  struct Finding {
    const server::CommandSpec* spec;
    Verdict verdict;
  };

  Judge(Stage& stage, const Choices& trial, std::string key, Coverage& coverage)
      : stage_(stage), trial_(trial), key_(std::move(key)), coverage_(coverage) {}

  void allow(const Allowance& allowance) { allowance_ = allowance; }
  void load_script(Line& line);
  // Each returns false if the trial cannot go on, because nobody knows what the subject holds. The commands of the
  // second only prepare those of the trial: they leave no finding, and it also returns false if one was not applied.
  bool run(Line& line, const Form& form, const Commands& unit, const Manner& manner);
  bool run(Line& line, const Commands& commands);
  bool is_refused(const Line& line, const Commands& unit, const Reply& reply, bool atomic) const;
  bool is_failure(const Commands& unit, const Reply& reply);  // it ends the trial; throws if it is not allowed
  void compare(const Command& command, const Reply& got, const Reply& plain, bool wrote);
  void find(const Command& command, Verdict verdict) { findings_.push_back({&command.spec(), verdict}); }
  void give_up(GiveUp reason) { coverage_.count(reason); }
  void excuse_contents(GiveUp reason) { unsure_ = unsure_.value_or(reason); }

  // Of a unit that was refused as a whole, the commands that were not the cause.
  Commands take_bystanders() { return std::exchange(bystanders_, {}); }
  // Returns what the plain node has done without a notification since the last call.
  UnnotifiedChanges take_unnotified() { return std::exchange(unnotified_, {}); }
  bool saw_failure() const { return failed_; }
  bool saw_transfer() const { return stage_.subject().has_transferred_since(began_); }
  bool saw_write_not_applied() const { return !last_not_applied_.empty(); }
  bool saw_not_applied() const { return not_applied_ != 0; }
  bool knows_contents() const { return !failed_ && !unsure_ && !allowance_.anything; }
  const std::vector<Finding>& findings() const { return findings_; }
  // Requires: the subject is at rest. Afterwards both clusters hold the same.
  Verdict compare_contents(uint32_t selected, bool all_keys);

 private:
  struct Doubt {
    const Form* form;
    Commands unit;
    Manner manner;
  };
  bool run_atomic(Line& line, const Form& form, const Commands& unit, const Manner& manner, const Outcome& got);
  bool run_each(Line& line, const Form& form, const Commands& unit, const Outcome& got);
  bool judge_unit_without_replies(Line& line, const Form& form, const Commands& unit, const Manner& manner,
                                  const Outcome& got);
  Outcome send_again(Line& line, const Form& form, const Commands& unit, const Manner& manner, Outcome first);
  std::pair<Command, Reply> without_failed_samples(const Command& command, const Reply& reply);
  bool is_not_applied(const Commands& unit, const Reply& reply);  // throws if that is not allowed
  void check_allowed(const Commands& unit, const Reply& failure);
  std::optional<GiveUp> excuse_for_reply(const Command& command) const;
  Violation differs(const std::string& difference) const;
  void note_script_flush(const Command& command, const Reply& reply);
  Outcome repeat(Connection& plain, const Form& form, const Commands& unit, Manner manner, bool& wrote);
  void copy_created_consumer(Connection& plain, const Command& read);
  size_t copies_beyond(LogIndex index);

  Stage& stage_;
  const Choices& trial_;
  const std::string key_;
  Coverage& coverage_;
  const Instant began_ = stage_.subject().world().now();
  Allowance allowance_;
  std::vector<Finding> findings_;
  Commands bystanders_;
  std::set<std::string> used_;
  UnnotifiedChanges unnotified_;
  size_t copies_ = 0;  // of the unit that was answered last
  bool failed_ = false;
  bool has_missed_durability_ = false;
  bool kill_follows_ = false;       // in the pipeline that is being judged
  bool has_token_ = false;          // The unit that is being judged has one.
  bool chance_has_chosen_ = false;  // The clusters differ until the DEL behind the last command has run.
  std::string last_not_applied_;    // the latest such command with its error, for the text of a violation
  uint64_t not_applied_ = 0;
  bool scripts_flushed_ = false;
  Instant script_loaded_ = kNever;
  std::optional<GiveUp> unsure_;  // why the plain cluster may not have run what the subject has, apart from `doubt_`
  std::optional<Doubt> doubt_;    // it has run wholly, or not at all
};

}  // namespace cairn::sim::crossing
