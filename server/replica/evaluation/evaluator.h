// Evaluates commands on the leader of a range. A command sees the pending effects of earlier commands over the
// committed rows, and its own effects join the open batch. The evaluator never waits and knows nothing of consensus.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/random.h"
#include "server/call/command_call.h"
#include "server/call/loop.h"
#include "server/commands/index/index_updater.h"
#include "server/commands/index/vector_cache.h"
#include "server/commands/scripting/long_script_history.h"
#include "server/commands/scripting/script_time_limit.h"
#include "server/replica/admission/disk_room.h"
#include "server/replica/evaluation/committed_rows.h"
#include "server/replica/evaluation/data_entry.h"
#include "server/replica/evaluation/database_change_tracker.h"
#include "server/replica/evaluation/key_uses.h"
#include "server/replica/evaluation/long_strings.h"
#include "server/replica/evaluation/pending_effects.h"
#include "server/replica/evaluation/replica_options.h"
#include "server/replica/evaluation/watch_table.h"
#include "sharding/range_descriptor.h"

namespace cairn::sharding {
struct RangeDescriptor;
}

namespace cairn::server {

// What a command that has to be evaluated again keeps from one evaluation to the next.
struct EvaluationState {
  FetchedRows fetched;
  std::vector<LongString> chunked;  // The long strings of the command, which enter the log ahead of it.
  std::vector<NewOwner> owners;
  uint64_t seed = 0;           // Makes every evaluation draw the same random numbers. 0: none was drawn.
  uint32_t rounds = 0;         // The number of evaluations that have lacked rows.
  uint64_t now_ms = 0;         // The time of all further evaluations. 0: each has its own time.
  uint64_t applied_batch = 0;  // The fetched rows have the writes up to this batch. It counts if `rounds` is not 0.
  bool on_loop = false;        // The command must run on the loop, because the background could not evaluate it.
  // The meta row key of a hash whose expired fields must be deleted before the command runs.
  std::optional<std::string> overdue;
  MemoryReservation turn;  // The memory that the command has been given for its evaluations.

  // Makes the next evaluation fetch its rows again, and take its own time.
  void forget_rows() {
    fetched.clear();
    rounds = 0;
    now_ms = 0;
  }
};

struct Evaluation {
  enum class Outcome : uint8_t {
    kReplied,      // The reply is written. With any other outcome the command has left no reply and no effects.
    kNeedsRows,    // Rows must be fetched from disk. Evaluator::take_fetch_request() names them.
    kNeedsChunks,  // Long strings must be in the log first. Evaluator::move_wanted_chunks_into() has them.
    kTooLong,      // The command is too much work for the loop.
    kOverdue,      // A hash has too many expired fields. Evaluator::take_overdue() names it.
    kNeedsMemory,  // The memory budget must first grant Evaluator::memory().wanted_bytes().
    kNeedsSpace,   // A nearly full disk takes the effects only when less is uncommitted.
    kWouldWrite,   // The command may not write, but has to, as a read of an expired key does.
  };
  Outcome outcome = Outcome::kReplied;
  size_t effect_bytes = 0;    // The bytes that the command has added to the open batch.
  uint64_t seen_batch = 0;    // The newest batch whose pending effects the reply depends on, or 0.
  bool wrote = false;         // The command has written, even if that was undone.
  bool has_turn = false;      // Evaluator::memory() holds a reservation, which the caller must take over.
  bool lacks_space = false;   // The effects do not fit on the disks, and the reply is that error.
  DatabaseSet databases = 0;  // The databases that the command has used.
  uint32_t held_bytes = 0;    // After kNeedsSpace, the size of the effects that have to wait.
  KeyLookups lookups;
};

// Pending effects and watches end with the evaluator.
// Invariant: an evaluation that does not finish leaves nothing in the open batch or among the pending writes that later
// commands see.
// Thread safety: on the loop of the tablet.
class Evaluator final : private RowView, private LeaderDuties {
 public:
  struct Setting {
    Term term;
    uint64_t leadership = 0;  // Tells the evaluators of one term apart.
    const SubscriberCounts* audience = nullptr;
    ConvergentRowSteps* steps = nullptr;                // Set only in a convergent range.
    std::function<bool(std::string_view key)> may_use;  // False if another command or a lock holds the key.
    std::function<bool()> may_list;                     // Says whether a listing sees all writes that it has to see.
    std::function<EntryVerdict(const CommandCall& call, const EntryEffects& effects)> admit;  // See admit_effects().
    uint64_t &script_us, &evaluation;  // Counters of the replica, which continue from one evaluator to the next.
    const KeyUses* uses = nullptr;
  };

  // The references outlive the evaluator. Its owner calls set_level() and set_retention() before it evaluates.
  Evaluator(storage::Tablet& tablet, const sharding::RangeDescriptor& bounds, const ReplicaOptions& options,
            const Loop& loop, Setting setting)
      : RowView({.level = kOldestLevel,
                 .range = &bounds,
                 .limits = options,
                 .retention = {},
                 .catalog = nullptr,
                 .audience = setting.audience,
                 .leader = this,
                 .bulk = nullptr,
                 .remote = nullptr}),
        bounds_(bounds),
        options_(options),
        loop_(loop),
        setting_(std::move(setting)),
        committed_(tablet) {}

  // `state` comes from the command's earlier evaluations, and is null in the first one. `now_ms` judges expiry.
  Evaluation evaluate(const CommandCall& call, RespWriter& reply, uint64_t now_ms, EvaluationState* state,
                      bool may_write = true) {
    ++evaluation_;
    return evaluate_command(call, reply, now_ms, state, may_write);
  }
  // Evaluates a command that neither writes nor watches. It leaves no trace, and has no reply if it meets an expired
  // key.
  Evaluation read(const CommandCall& call, RespWriter& reply, uint64_t now_ms) {
    const Evaluation result = evaluate_command(call, reply, now_ms, nullptr, false);
    if (result.has_turn) memory_.turn() = {};
    return result;
  }
  WorkMemory& memory() { return memory_; }
  TracedReads& traced_reads() { return committed_.traced(); }  // Begin it just before an evaluation.
  // After an evaluation without a reply, the take function for its outcome prepares `state` for the next evaluation.
  storage::FetchRequest take_fetch_request(EvaluationState& state);
  // Returns the bytes of the strings that it has added to `state`.
  uint64_t move_wanted_chunks_into(EvaluationState& state);
  void take_overdue(EvaluationState& state) { state.overdue = std::move(overdue_); }

  // The keys that the last evaluation has declared with use_key().
  KeyNames take_used_keys();
  // True: the last command, which had a reply, has used keys of several slots.
  bool has_crossed_slots() const { return crossed_slots; }
  using RowView::listed_keys;
  Notices take_notices() { return std::exchange(notices, {}); }

  // Adds effects that belong to no command. False: `effects` has written nothing.
  bool write(const std::function<void(RowView&)>& effects);
  // Reports effects that were evaluated in the background, and become the next log entry.
  void record_background_effects(std::string_view operations, const DatabaseUse& use);
  void reserve_versions(uint64_t last) { version_counter_ = std::max(version_counter_, last); }

  PendingEffects& pending() { return pending_; }
  const PendingEffects& pending() const { return pending_; }

  using RowView::set_retention;
  indexing::VectorCache* vectors() override { return &vector_cache_; }
  void set_level(uint32_t of_cluster) { level = of_cluster; }
  bool is_below_build_level() const { return level < kBuildLevel; }
  bool certainly_lacks(std::string_view row_key);
  uint64_t version_counter() const { return version_counter_; }
  std::shared_ptr<const indexing::Catalog> current_index_catalog();  // The present indexes of the range.
  bool take_index_work() { return index_updater_.take_left_work(); }
  // When databases were flushed or swapped. Effects that were undone do not count.
  const DatabaseChangeTracker& epochs() const { return epochs_; }

 private:
  // The functions of RowView and LeaderDuties follow. The longer ones are in evaluator_rows.cc.
  RowResult get(std::string_view row_key) override;
  RowState page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) override;
  bool read_together(const std::vector<storage::RowPage>& pages, std::vector<PageKeys>& found) override {
    return committed_.read_together(pages, found, [&] { return keys_of_pages(pages, found); });
  }
  RowState applied_page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) override {
    return committed_.visit(page, visit, end);
  }
  uint32_t slots_end() const override { return bounds_.last_slot + 1; }
  void put(std::string_view row_key, std::string_view value) override;
  void remove(std::string_view row_key) override;
  void remove_prefix(std::string_view prefix) override;
  void clear_all() override;
  // Only collections with one row per element ("exploded") and long strings get version numbers. So a range that has
  // never given out a version has none of them.
  bool may_be_exploded(std::string_view) override { return has_given_versions(version_counter_); }
  bool has_marks(std::string_view) const override { return version_counter_ >= kMarkedVersions; }
  bool defer_expiry(std::string_view meta_key) override {
    overdue_ = meta_key;
    return true;
  }
  Effects written() const override { return {pending_.batch.bytes().size() + chunked_bytes_, pending_.batch.count()}; }
  size_t held_bytes() const override { return 0; }  // Its effects go straight into the batch.
  void end_command() override { drop_kept(); }
  ConvergentRowSteps* steps() override { return setting_.steps; }
  uint64_t whole_bytes_max() const override { return options_.whole_bytes_max; }
  ChunksWritten write_chunks(std::string_view key_prefix, uint64_t owner, std::string_view head,
                             std::string_view tail) override;
  uint64_t next_owner(std::string_view key_prefix) override;
  Moment watch(std::string_view key_prefix) override;
  bool changed_since(std::string_view key_prefix, const Moment& moment) override;
  bool database_changed_since(uint8_t database, const Moment& moment) override {
    return epochs_.changed_since(only_database(database), moment.number);
  }
  uint64_t next_version(std::string_view) override { return ++version_counter_; }
  void skip_versions(std::string_view /*key_prefix*/, uint64_t last) override { reserve_versions(last); }
  uint64_t now_ms() const override { return now_ms_; }
  uint64_t random() override;
  bool use_key(std::string_view key) override;
  bool use_all_keys() override { return setting_.may_list(); }
  std::optional<KeyUse> use_of(std::string_view key) override {
    return setting_.uses != nullptr && setting_.uses->active() ? std::optional(setting_.uses->of(key)) : std::nullopt;
  }
  bool script_may_go_on() override;
  uint64_t script_time_us() override {
    return setting_.script_us = std::max({setting_.script_us + 1, now_ms_ * 1000, loop_.wall_us()});
  }

  Evaluation evaluate_command(const CommandCall& call, RespWriter& reply, uint64_t now_ms, EvaluationState* state,
                              bool may_write);
  void reset_for_evaluation(EvaluationState* state);
  EntryVerdict admit_written(const CommandCall& call, size_t effects_start);
  EvalStatus update_indexes(const CommandSpec& spec, RespWriter& reply, size_t reply_start, size_t effects_start);
  void invalidate_watches_and_vectors(std::string_view operations);

  const sharding::RangeDescriptor& bounds_;
  const ReplicaOptions& options_;
  const Loop& loop_;
  const Setting setting_;
  CommittedRows committed_;
  PendingEffects pending_;
  WatchTable watched_;
  std::shared_ptr<const indexing::Catalog> indexes_;
  indexing::IndexUpdater index_updater_{*this};
  indexing::VectorCache vector_cache_{options_.memory};
  uint64_t version_counter_ = 0;
  // Records each flush or swap of a database by the number of the evaluation that made it.
  DatabaseChangeTracker epochs_;
  ScriptTimeLimit script_time_;  // It covers all scripts of the current evaluation.
  LongScriptHistory long_scripts_;

  // The number of the current evaluation. All members below belong to that evaluation.
  uint64_t& evaluation_ = setting_.evaluation;
  uint64_t now_ms_ = 0;
  EvaluationState* state_ = nullptr;
  std::vector<LongString> wanted_chunks_;  // The long strings that the command writes and that are not in the log yet.
  std::vector<NewOwner> given_owners_;     // The versions that were given to new collections.
  uint64_t chunked_bytes_ = 0;             // The size of all long strings that the command writes.
  std::optional<std::string> overdue_;
  uint64_t seed_ = 0;
  std::optional<SeededRandom> random_;
  uint64_t seen_batch_ = 0;
  WorkMemory memory_{options_.memory};
  std::string used_keys_;  // The keys that the command has used, each preceded by its length.
};

}  // namespace cairn::server
