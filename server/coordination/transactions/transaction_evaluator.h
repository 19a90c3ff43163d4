// Evaluates the commands of a transaction across ranges, or of a batch of transactions, on their coordinator. It runs
// the same command functions as a leader does, on the TransactionReadCache, and divides the effects among the ranges.
#pragma once

#include <atomic>
#include <memory>

#include "base/memory_budget.h"
#include "base/random.h"
#include "server/call/command_call.h"
#include "server/call/loop.h"
#include "server/commands/index/index_updater.h"
#include "server/commands/scripting/script_time_limit.h"
#include "server/coordination/transactions/guess_budget.h"
#include "server/coordination/transactions/staged_effects.h"
#include "server/coordination/transactions/streamed_copies.h"
#include "server/coordination/transactions/transaction_keyspaces.h"
#include "server/coordination/transactions/transaction_read_cache.h"
#include "server/replica/evaluation/background_writes.h"
#include "server/replica/evaluation/replica_options.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {

// About what a key costs its coordinator, besides its name and rows.
inline constexpr size_t kBytesOfTransactionKey = sizeof(TransactionReadCache::Key) + 128;

// A run that misses a row either guesses or waits. A run that guesses takes a key that is not locked yet for absent,
// and continues in order to name more of what is missing. A run that waits pauses in a coroutine until the row has
// come. Neither is needed for a row of a range that this node leads, which a run on the event loop fetches at once.
//
// Invariant: a run that has guessed gives no effects and no replies, and after its first guess a run waits no more.
// Thread safety: one thread at a time, but for cancel() and time_passed().
class TransactionEvaluator final : private RowView, private RemoteKeys {
 public:
  // What the node knows when the attempt begins.
  struct Facts {
    TransactionKeyspaces keyspaces;
    sharding::RangeDescriptor shape;  // Only the fields that all ranges of the own keyspace have in common are set.
    std::shared_ptr<const SubscriberCounts> audience;
    uint32_t level = kOldestLevel;
    ReplicaOptions options;
    uint64_t seed = 0;
    // The rows are fetched with RowRequest::overwrites. Requires: !needs_old_rows() when the attempt began.
    bool lacks_old_rows = false;

    // Whether it matters for events or indexes what a key was before it is overwritten.
    bool needs_old_rows() const;
  };
  // What the transaction does in one range. The leader has told `version_counter`, and the evaluation sets the rest.
  struct Part {
    uint64_t version_counter = 0;
    uint64_t last_version = 0;
    storage::WriteBatch effects = {};
    std::string notices = {};
    std::string receipts = {};
    std::optional<StagedEffects> staged = {};  // Set if `effects` would have been too large with these rows.
  };
  // kTooLong: the run has exceeded its budget of work, or was cancelled.
  enum class Result : uint8_t { kDone, kNeedsRows, kTooLong };

  struct Time {
    uint64_t now_ms = 0;
    uint64_t script_us = 0;  // TIME in a script answers a later time than this.
  };

  // Fetches the missing rows without waiting, and returns the transaction's time afterwards. None: some are still
  // missing.
  using FetchAtOnce = std::function<std::optional<Time>()>;

  TransactionEvaluator(std::vector<OwnedCommand> commands, Facts facts);
  ~TransactionEvaluator() override { abort_paused_run(); }

  const Facts& facts() const { return facts_; }
  std::span<const OwnedCommand> commands() const { return commands_; }

  TransactionReadCache& rows() { return rows_; }
  void add_key_to_fetch(std::string_view key);   // Adds a key that is to be locked before the first run.
  Effects effects_limit_per_range() const;       // The most that the transaction may write in one range.
  std::vector<Part>& parts() { return parts_; }  // TransactionReadCache::Key::share is an index into the parts.
  using RowView::cache;
  using RowView::capture_info_for_background;
  void note_changed_watch() { watch_changed_ = true; }

  // Lets the next run wait for the rows that it misses, if a coroutine is free. Requires: !is_paused().
  void create_coroutine_for_next_run(Coroutines& coroutines);
  // Begins a run, or continues with the paused one. With a `loop` the caller is on that loop, and the run returns
  // kTooLong above its budget. With null the caller is a background thread, and has no `fetch`.
  Result start_or_resume_run(Time time, const Loop* loop, FetchAtOnce fetch = {});
  bool is_paused() const { return coroutine_ != nullptr; }
  bool fits_loop() const { return fits_loop_; }  // False: a run has had to begin again in the background.
  // After Result::kTooLong: no command was too long by itself, but together they have used up their CPU time.
  bool is_too_long_together() const { return is_too_long_together_; }
  void abort_paused_run();  // Cancels the evaluation, and gives its coroutine back.
  void cancel() { cancelled_ = true; }
  void time_passed(Duration since_start) { passed_us_ = since_start / kMicrosecond; }

  // One reply for each command. The replies and the results below are valid after a run has returned kDone.
  std::vector<std::string>& replies() { return replies_; }
  // The encoded messages to subscribers that are tied to no range, such as those of PUBLISH.
  const std::string& messages() const { return messages_; }
  const KeyLookups& lookups() const { return lookups_; }
  std::vector<std::string>& script_calls(size_t command) { return script_calls_[command]; }
  // The last TIME that a script has seen. 0: no script has asked for it.
  uint64_t last_script_time_us() const { return read_time_ ? script_us_ : 0; }

 private:
  // Why a command was refused. Its error reply stands, and the batch of transactions runs again without the command's
  // effects.
  enum class Refusal : uint8_t { kNone, kByCommand, kByIndex };

  Result run_and_distribute_effects();
  Result run_commands();
  void store_refusal_under_token(size_t command);
  bool split_effects_by_range();
  bool must_run_again() const { return rows_.misses() > 0 || outdated_; }
  void suspend_coroutine(Result reason);
  bool await_missing_rows();  // True: rows were missing, and have come.
  bool fetch_missing_rows_at_once();
  bool suspend_until_rows_fetched();
  // Calls TransactionReadCache::find_or_add_key_of_row(), and waits for the key if the run may wait.
  TransactionReadCache::Key* find_or_fetch_key_of_row(std::string_view row_key);
  Part* range_part_for_row(std::string_view row_key);  // Null: the key of the row is not locked yet.
  bool track_write_and_check_key_known(std::string_view row_key, bool is_prefix = false);

  RowResult get(std::string_view row_key) override;
  RowState page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) override;
  RowState page_of_keys(const storage::RowPage& page, std::string_view pattern, const RowVisit& visit,
                        PageEnd& end) override;
  bool may_be_exploded(std::string_view /*meta_key*/) override { return true; }
  bool has_marks(std::string_view key_prefix) const override;
  void put(std::string_view row_key, std::string_view value) override;
  void remove(std::string_view row_key) override;
  void remove_prefix(std::string_view prefix) override;
  void clear_all() override {}  // Sessions refuse a flush inside a transaction across ranges.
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
  bool try_to_stream(std::span<const RowCopy> copies) override;
  bool script_may_go_on() override;
  uint64_t script_time_us() override;

  const std::vector<OwnedCommand> commands_;
  const Facts facts_;
  TransactionReadCache rows_;  // Every key that a command looks at becomes a key of the transaction.
  std::vector<Part> parts_;
  bool watch_changed_ = false;
  std::vector<std::string> replies_;
  std::vector<Refusal> refusals_;  // One entry for each command.
  std::string messages_;
  KeyLookups lookups_;
  std::vector<std::vector<std::string>> script_calls_;  // The statistics of the scripts of each command.
  std::atomic<bool> cancelled_ = false;
  std::atomic<uint64_t> passed_us_ = 0;
  bool fits_loop_ = true;
  GuessBudget guessing_;
  StreamedCopies streamed_;
  // This member and all below it belong to the current run.
  std::unique_ptr<Coroutine> coroutine_;
  Result result_ = Result::kDone;  // The result of the run, or the reason why it has paused.
  Time given_;                     // The time that the last call of start_or_resume_run() was given.
  uint64_t checks_ = 0;            // The calls of script_may_go_on() since the last pause.
  bool outdated_ = false;  // The run has read a key for which its time is too early, or has streamed the wrong copies.
  bool read_time_ = false;
  Duration cpu_end_ = 0;  // Several commands leave the loop when its thread has used this much CPU time.
  bool is_too_long_together_ = false;
  std::vector<std::string> used_keys_;  // The keys that the next command of a script is about to use.
  const Loop* loop_ = nullptr;
  FetchAtOnce fetch_at_once_;  // It is dropped when it fails, because the run then guesses.
  ScriptTimeLimit script_time_;
  uint64_t script_us_ = 0;
  std::optional<SeededRandom> random_;
  std::optional<BackgroundWrites> own_;  // What the run has written so far.
  MemoryReservation memory_of_writes_;
  // Set only if the keyspace has a global index that is not ASYNC.
  std::optional<indexing::IndexUpdater> index_updater_;
};

}  // namespace cairn::server
