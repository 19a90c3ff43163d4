// The commands of one transaction across ranges, evaluated at their origin on the rows that it has gathered.
// They are the evaluators that a leader runs, so no command knows of transactions.
#pragma once

#include <atomic>
#include <memory>

#include "base/random.h"
#include "server/call/command_call.h"
#include "server/call/loop.h"
#include "server/cluster/transactions/gathered_rows.h"
#include "server/commands/index/index_updater.h"
#include "server/replica/evaluation/background_writes.h"
#include "server/replica/evaluation/replica_options.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {

// A run that misses a row either guesses or waits. One that guesses takes a key that is not locked yet for absent, and
// goes on to name more of what is missing. Its result is void. One that waits pauses in a coroutine until the row has
// come. Invariant: after its first guess a run waits no more.
//
// Thread safety: one thread at a time, but for cancel() and time_passed().
class GroupEvaluation final : private ReplicaView {
 public:
  struct Facts {
    sharding::RangeDescriptor keyspace;  // what all its ranges have in common
    std::shared_ptr<const SubscriberCounts> audience;
    uint32_t level = kBuildLevel;
    Retention retention;
    ReplicaOptions options;
    uint64_t seed = 0;
    std::shared_ptr<const indexing::Catalog> indexes = {};  // of the keyspace, as this node knows them
  };
  // The leader of a range has said the first, and the evaluation adds the rest.
  struct Part {
    uint64_t version_counter = 0;
    uint64_t last_version = 0;
    storage::WriteBatch effects = {};
    std::string notices = {};
  };
  enum class Result : uint8_t { kDone, kNeedsRows, kTooLong };

  struct Time {
    uint64_t now_ms = 0;
    uint64_t script_us = 0;  // TIME in a script answers more than this.
  };

  GroupEvaluation(std::vector<OwnedCommand> commands, Facts facts);
  ~GroupEvaluation() override { end_paused_run(); }

  const Facts& facts() const { return facts_; }
  std::vector<std::string_view> named_keys() const;  // The views are valid as long as this object.

  GatheredRows& rows() { return rows_; }
  void want(std::string_view key);  // before the first run
  const indexing::Catalog* indexes() const { return catalog; }
  Effects part_max() const;                      // What the transaction may write in one range.
  std::vector<Part>& parts() { return parts_; }  // by share
  void note_changed_watch() { watch_changed_ = true; }

  // The next run waits for what it misses, if a coroutine is free. Requires: !is_paused().
  void let_wait(Coroutines& coroutines);
  // Begins a run, or goes on with the one that is paused. `loop`: it runs there, and returns kTooLong above its budget.
  // Null: it runs in the background.
  Result run(Time time, const Loop* loop);
  bool is_paused() const { return coroutine_ != nullptr; }
  bool fits_loop() const { return fits_loop_; }  // False: a run has had to begin again in the background.
  void end_paused_run();                         // Cancels the evaluation, and gives its coroutine back.
  void cancel() { cancelled_ = true; }
  void time_passed(Duration since_start) { passed_us_ = since_start / kMicrosecond; }

  // After kDone.
  std::vector<std::string>& replies() { return replies_; }
  const std::string& messages() const { return messages_; }  // the notices that are about no key
  const KeyLookups& lookups() const { return lookups_; }
  const std::vector<std::string>& script_calls() const { return script_calls_; }
  uint64_t last_script_time_us() const { return read_time_ ? script_us_ : 0; }  // 0: no script has asked for TIME

 private:
  // The reply of a refused command stands, and its effects are left out.
  enum class Refusal : uint8_t { kNone, kByCommand, kByIndex };

  Result run_to_end();
  Result run_commands();
  void remember_refusal(size_t command);
  void share_out();
  bool is_void() const { return rows_.misses() > 0 || outdated_; }
  WorkBudget budget() const;
  void pause(Result reason);
  bool await_missed();  // True: rows were missing, and have come.
  bool await_fetch();
  void adapt_patience();
  GatheredRows::Key* key_of(std::string_view row_key);  // as in GatheredRows, but it may wait for the key
  Part* part_of(std::string_view row_key);              // null: its key is not locked yet
  bool guesses_too_long() const;
  bool takes_write(std::string_view row_key, bool is_prefix = false);

  RowResult get(std::string_view row_key) override;
  RowState page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) override;
  RowState page_of_keys(const storage::RowPage& page, std::string_view pattern, const RowVisit& visit,
                        PageEnd& end) override;
  bool has_marks(std::string_view key_prefix) const override;
  void put(std::string_view row_key, std::string_view value) override;
  void remove(std::string_view row_key) override;
  void remove_prefix(std::string_view prefix) override;
  void clear_all() override {}  // sessions refuse what would flush
  uint64_t whole_bytes_max() const override { return facts_.options.whole_bytes_max; }
  ChunksWritten write_chunks(std::string_view key_prefix, uint64_t owner, std::string_view head,
                             std::string_view tail) override;
  uint64_t next_owner(std::string_view key_prefix) override { return next_version(key_prefix); }
  uint64_t next_version(std::string_view key_prefix) override;
  void skip_versions(std::string_view key_prefix, uint64_t last) override;
  Effects written() const override { return own_->written(); }
  size_t held_bytes() const override { return own_->held_bytes(); }
  void end_command() override;
  Moment watch(std::string_view key_prefix) override;
  bool changed_since(std::string_view /*key_prefix*/, const Moment& /*moment*/) override { return watch_changed_; }
  uint64_t now_ms() const override { return given_.now_ms; }
  uint64_t random() override { return random_->next(); }
  bool use_key(std::string_view key) override;
  void await_used_keys() override;
  bool script_may_go_on() override;
  uint64_t script_time_us() override;

  const std::vector<OwnedCommand> commands_;
  const Facts facts_;
  GatheredRows rows_;  // every look at a key makes it wanted
  std::vector<Part> parts_;
  bool watch_changed_ = false;
  std::vector<std::string> replies_;
  std::vector<Refusal> refusals_;  // by command
  std::string messages_;
  KeyLookups lookups_;
  std::vector<std::string> script_calls_;
  std::atomic<bool> cancelled_ = false;
  std::atomic<uint64_t> passed_us_ = 0;
  bool fits_loop_ = true;
  uint64_t patience_;  // A run waits so many times, and guesses from then on.
  // The present run
  std::unique_ptr<Coroutine> coroutine_;
  Result result_ = Result::kDone;  // of the coroutine, or why it has paused
  Time given_;                     // to the last call of run()
  uint64_t waits_ = 0, commands_run_ = 0;
  uint64_t checks_ = 0;    // calls of script_may_go_on() since the last pause
  bool outdated_ = false;  // A key that it has waited for expired after the run had begun.
  bool read_time_ = false;
  std::vector<std::string> used_keys_;  // of the next command of a script
  const Loop* loop_ = nullptr;
  Instant script_until_ = kNever;
  uint64_t script_us_ = 0;
  uint64_t guesses_ = 0;  // steps of scripts behind the first miss
  std::optional<SeededRandom> random_;
  std::optional<BackgroundWrites> own_;
  std::optional<indexing::IndexUpdater> index_updater_;  // with an index that is global and not ASYNC
};

}  // namespace cairn::server
