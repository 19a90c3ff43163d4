#include "server/replica/evaluation/evaluator.h"

#include <algorithm>
#include <utility>

#include "base/codec.h"
#include "base/plant.h"
#include "server/commands/blocking/attempt.h"
#include "server/commands/databases.h"
#include "server/commands/index/catalog.h"
#include "server/commands/key_access.h"
#include "server/commands/messages/subscriber_counts.h"
#include "server/commands/rows/row_class.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {
namespace {

// The rows that a command needs may depend on the time. After this many disk reads its time is frozen, so that each
// further evaluation makes progress.
constexpr uint32_t kRoundsInMovingTime = 3;
// After this many disk reads, a command moves to a background thread if it can, and reads synchronously there.
constexpr uint32_t kRoundsOnLoop = 64;

WorkBudget work_budget_for_command(const CommandSpec& spec, uint64_t units) {
  // The budget of a blocking command always suffices to find that one key is empty.
  if (is_attempt(spec)) return WorkBudget(units + 4 * WorkBudget::kSeek);
  const bool may_be_long = is_exec(spec) || (spec.flags & (kRunsScripts | kWorksLong)) != 0;
  return !is_internal(spec.name) || may_be_long ? WorkBudget(units) : WorkBudget();
}
}  // namespace

[[gnu::always_inline]] inline void Evaluator::reset_for_evaluation(EvaluationState* state) {
  state_ = state;
  pending_.overlay.begin();
  committed_.begin(state != nullptr ? &state->fetched : nullptr);
  wanted_chunks_.clear();
  given_owners_.clear();
  chunked_bytes_ = seen_batch_ = seed_ = 0;
  random_.reset();
  overdue_.reset();
  used_keys_.clear();
  script_time_.restart();
  databases = {};
  notices.clear();
  events = audience->events();
  if (!bounds_.feed.empty()) [[unlikely]]
    events |= event_classes_needed_by_feed(bounds_);
  static_cast<RowLimits&>(*this) = options_;
  if (setting_.steps != nullptr) cache.storage_refusal = StorageRefusal::kNone;
  if (state == nullptr) return;
  seed_ = state->seed;
  // A command that has written chunks was admitted already, and its own chunks may be what has filled the keyspace.
  if (!state->chunked.empty()) cache.full = false;
  for (LongString& text : state->chunked) text.used = false;
  for (NewOwner& owner : state->owners) owner.used = false;
}

bool Evaluator::script_may_go_on() { return script_time_.has_time_left(loop_) || work.expect(WorkBudget::kBackground); }

// Long strings enter the log in pieces that wait by themselves. Their total is checked now, so that a write which
// cannot succeed does not fill the disk first.
[[gnu::always_inline]] inline EntryVerdict Evaluator::admit_written(const CommandCall& call, size_t effects_start) {
  EntryEffects effects{std::string_view(pending_.batch.bytes()).substr(effects_start), 0, cache.took_room};
  for (const LongString& text : wanted_chunks_) effects.staged_bytes += text.bytes.size();
  EntryVerdict verdict = setting_.admit(call, effects);
  verdict.waits = verdict.waits && wanted_chunks_.empty();
  return verdict;
}

Evaluation Evaluator::evaluate_command(const CommandCall& call, RespWriter& reply, uint64_t now_ms,
                                       EvaluationState* state, bool may_write) {
  const auto mark = pending_.open_batch().mark();
  const uint64_t counter = version_counter_;
  const size_t reply_start = reply.size();
  now_ms_ = state != nullptr && state->now_ms != 0 ? state->now_ms : now_ms;
  reset_for_evaluation(state);
  const bool is_script = (call.spec->flags & kRunsScripts) != 0;
  const uint64_t units =
      is_script ? long_scripts_.budget_for(call.argv, options_.work_here_max) : options_.work_here_max;
  work = state != nullptr && state->on_loop ? WorkBudget() : work_budget_for_command(*call.spec, units);
  Evaluation result;
  if (bounds_.index_version != 0) {
    (void)current_index_catalog();
    const bool has_fetched = state != nullptr && state->rounds > 0;
    vector_cache_.begin_evaluation(
        {pending_.newest_batch(), has_fetched ? state->applied_batch : pending_.applied_batch()});
  }
  memory_.begin();
  work_memory = takes_memory_turn(*call.spec) ? &memory_ : nullptr;
  if (state != nullptr && work_memory != nullptr) memory_.turn() = std::move(state->turn);
  reply.count_in(work_memory);
  EvalStatus status = evaluate_at(call.place, *call.spec, call.argv, *this, reply, result.lookups);
  if (bounds_.has_indexes() && status == EvalStatus::kDone && may_write && pending_.batch.count() != mark.count)
    status = update_indexes(*call.spec, reply, reply_start, mark.bytes);
  committed_.end();
  reply.count_in(nullptr);
  // Effects count twice, because both the batch and the overlay hold them.
  const size_t reply_bytes = reply.size() - reply_start,
               effect_bytes = 2 * (pending_.batch.bytes().size() - mark.bytes);
  if (2 * reply_bytes + effect_bytes > WorkMemory::kUncountedBytes && work_memory != nullptr &&
      status == EvalStatus::kDone) [[unlikely]] {
    (void)(memory_.set_reply(reply_bytes) && memory_.set_effects(effect_bytes + chunked_bytes_));
  }
  if (memory_.lacks()) [[unlikely]] {
    memory_.turn() = {};
    wanted_chunks_.clear();
    reply.rollback(reply_start);
    reply.buffer().shrink_to_fit();
    status = memory_.must_wait() ? EvalStatus::kNeedsRows : EvalStatus::kRefused;
    if (!memory_.must_wait()) reply.error(memory_.refuse());
  }
  const bool has_effects = wanted_chunks_.empty() ? status == EvalStatus::kDone && pending_.batch.count() != mark.count
                                                  : status != EvalStatus::kRefused && !committed_.misses();
  EntryVerdict space = has_effects && may_write ? admit_written(call, mark.bytes) : EntryVerdict();
  if (setting_.steps != nullptr && !has_effects) space.refusal = cache.storage_refusal;  // See ConvergentRowSteps.
  if (space.waits || space.is_refusal()) [[unlikely]] {
    memory_.turn() = {};
    release_large_scratch();
    reply.rollback(reply_start);
    result.lacks_space = space.is_refusal();
    result.held_bytes = static_cast<uint32_t>(pending_.batch.bytes().size() - mark.bytes);
    status = result.lacks_space ? EvalStatus::kRefused : EvalStatus::kNeedsRows;
    if (result.lacks_space) reply.error(error_for(space.refusal));
  }
  result.has_turn = memory_.turn().bytes() != 0;
  if (result.has_turn || memory_.lacks()) [[unlikely]]
    release_large_scratch();
  drop_kept();
  work_memory = nullptr;
  state_ = nullptr;
  result.seen_batch = seen_batch_;
  result.databases = databases.entered;
  result.wrote = pending_.batch.count() != mark.count;
  // A script may write another string each time that it runs. In the background it writes its chunks itself.
  if (!wanted_chunks_.empty() && is_script) work.expect(WorkBudget::kBackground);
  if (is_script && (work.exceeded() || status == EvalStatus::kDone)) long_scripts_.note_run(call.argv, work.exceeded());
  const bool chunks = !wanted_chunks_.empty();
  // Any command that asks for other chunks than in its last run also moves to the background, or it might never finish.
  if (chunks && state != nullptr && !committed_.misses() && !std::ranges::all_of(state->chunked, &LongString::used))
    work.expect(WorkBudget::kBackground);
  if (status == EvalStatus::kDone && !chunks && (may_write || !result.wrote)) {
    result.effect_bytes = pending_.batch.bytes().size() - mark.bytes;
    if (databases.mapped) {
      epochs_.changed(databases.changed, evaluation_);
      vector_cache_.clear();
    }
    if (!watched_.empty() || !vector_cache_.empty())
      invalidate_watches_and_vectors(std::string_view(pending_.batch.bytes()).substr(mark.bytes));
    return result;
  }
  pending_.batch.rollback(mark);
  if (pending_.batch.empty())
    pending_.batch.mutable_bytes().shrink_to_fit();  // Free the buffer now, since an idle range would keep it forever.
  pending_.overlay.rollback();
  // The command's own writes were rolled back, so its reply must not wait for their batch. An empty batch is never
  // proposed.
  if (!CAIRN_PLANTED("refused-waits-for-own-write")) result.seen_batch = std::min(seen_batch_, pending_.newest_batch());
  if (state != nullptr) {
    for (LongString& text : state->chunked) text.used = false;  // After the rollback, no row refers to the chunks.
  }
  result.lookups = {};
  notices.clear();
  // A new collection keeps its version while its chunks are written. After a fetch it gets the same one again, so that
  // it asks for the same rows.
  if (!chunks || committed_.misses()) version_counter_ = counter;
  // Only the outcome kNeedsChunks has a use for the long strings, and an idle range would keep them forever.
  if (status == EvalStatus::kRefused || committed_.misses() || work.exceeded()) wanted_chunks_.clear();
  if (status == EvalStatus::kRefused) return result;
  reply.give_back(reply_start);
  result.outcome = chunks && !committed_.misses() ? Evaluation::Outcome::kNeedsChunks : Evaluation::Outcome::kNeedsRows;
  if (status == EvalStatus::kDone && !may_write && result.wrote) {
    result.outcome = Evaluation::Outcome::kWouldWrite;
    return result;
  }
  if (state != nullptr && state->rounds >= kRoundsOnLoop) work.expect(WorkBudget::kBackground);
  if (work.exceeded()) result.outcome = Evaluation::Outcome::kTooLong;
  if (memory_.lacks()) result.outcome = Evaluation::Outcome::kNeedsMemory;
  if (overdue_) result.outcome = Evaluation::Outcome::kOverdue;
  if (space.waits) result.outcome = Evaluation::Outcome::kNeedsSpace;
  return result;
}

std::shared_ptr<const indexing::Catalog> Evaluator::current_index_catalog() {
  if (bounds_.index_version != (indexes_ ? indexes_->version : 0)) {
    indexes_ = indexing::Catalog::decode(bounds_.index_version, bounds_.indexes);
    catalog = indexes_.get();
  }
  return indexes_;
}

EvalStatus Evaluator::update_indexes(const CommandSpec& spec, RespWriter& reply, size_t reply_start,
                                     size_t effects_start) {
  storage::BatchReader written(std::string_view(pending_.batch.bytes()).substr(effects_start));
  for (storage::Op op{}; written.next(op);)
    index_updater_.track_key_of_written_row(op.key, op.kind == storage::OpKind::kPrefixDelete);
  return index_updater_.update_indexes_in_range(spec, reply, reply_start);
}

bool Evaluator::certainly_lacks(std::string_view row_key) {
  committed_.begin(nullptr);
  const bool absent = get(row_key).state == RowState::kAbsent;
  committed_.end();
  return absent;
}

bool Evaluator::use_key(std::string_view key) {
  put_bytes(used_keys_, key);
  return setting_.may_use(key);
}

KeyNames Evaluator::take_used_keys() {
  KeyNames keys;
  for (Decoder in(used_keys_); !in.at_end();) keys.emplace(in.bytes());
  return keys;
}

storage::FetchRequest Evaluator::take_fetch_request(EvaluationState& state) {
  state.seed = seed_;
  if (state.rounds == 0) state.applied_batch = pending_.applied_batch();
  if (++state.rounds >= kRoundsInMovingTime) state.now_ms = now_ms_;
  return committed_.take_missing();
}

uint64_t Evaluator::move_wanted_chunks_into(EvaluationState& state) {
  state.seed = seed_;
  uint64_t bytes = 0;
  for (LongString& text : std::exchange(wanted_chunks_, {})) {
    text.version = ++version_counter_;
    bytes += text.bytes.size();
    state.chunked.push_back(std::move(text));
  }
  for (NewOwner& owner : std::exchange(given_owners_, {})) state.owners.push_back(std::move(owner));
  return bytes;
}

bool Evaluator::write(const std::function<void(RowView&)>& effects) {
  const uint32_t before = pending_.open_batch().count();
  const size_t start = pending_.batch.bytes().size();
  pending_.overlay.begin();
  effects(*this);
  storage::BatchReader written(std::string_view(pending_.batch.bytes()).substr(start));
  for (storage::Op op; !vector_cache_.empty() && written.next(op);)
    vector_cache_.mark_written_key_stale(op.key, pending_.batch_number());
  return pending_.batch.count() != before;
}

void Evaluator::record_background_effects(std::string_view operations, const DatabaseUse& use) {
  ++evaluation_;
  if (!watched_.empty() || !vector_cache_.empty()) invalidate_watches_and_vectors(operations);
  if (!use.mapped) return;
  vector_cache_.clear();
  epochs_.changed(use.changed, evaluation_);
  if (CAIRN_PLANTED("flush-takes-other-database")) return;
  // A background command holds its keys until its effects are applied, so they need not enter the overlay. The row that
  // maps database numbers must, because every command reads it.
  std::string_view row;
  storage::BatchReader reader(operations);
  for (storage::Op op; reader.next(op);) {
    if (op.key == kDatabasesRow) row = op.value;
  }
  pending_.overlay.write({pending_.batch_number(), SIZE_MAX}, kDatabasesRow, row, false);
}

// Reports the writes of this evaluation to the WATCH table and to the cache of vectors.
void Evaluator::invalidate_watches_and_vectors(std::string_view operations) {
  storage::BatchReader written(operations);
  storage::Op op;
  while (written.next(op)) {
    if (op.kind == storage::OpKind::kClear) {
      watched_.all_changed(evaluation_);
    } else {
      watched_.changed(modified_key_of(op.key), evaluation_);
      vector_cache_.mark_written_key_stale(op.key, pending_.batch_number());
    }
  }
}

}  // namespace cairn::server
