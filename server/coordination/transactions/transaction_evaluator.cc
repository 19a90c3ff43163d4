#include "server/coordination/transactions/transaction_evaluator.h"

#include <span>

#include "base/assert.h"
#include "server/commands/databases.h"
#include "server/commands/index/catalog.h"
#include "server/commands/index/index_rows.h"
#include "server/commands/key_access.h"
#include "server/commands/keys.h"
#include "server/commands/keyspaces/row_translation.h"
#include "server/commands/messages/subscriber_counts.h"
#include "server/commands/once.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/transaction.h"
#include "server/replica/evaluation/data_entry.h"
#include "server/replica/evaluation/long_strings.h"
#include "server/replica/evaluation/pending_rows.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

// Each command of a group has a work budget of its own, as it would have alone. The sum of those would be a poor limit
// for the group, because a script is charged for its compilation even if it is cached.
constexpr Duration kCpuTimeOfGroup = 10 * kMillisecond;
// A key costs the coordinator about this many times as much work as it costs a leader.
constexpr size_t kCostOfKeyHere = 4;
constexpr uint64_t kKeysThatFitMin = 100'000;  // Even on a small node, guessing must find many keys in one run.
constexpr uint64_t kWorkOfCheck = 16;  // A script does about this many units between two calls of script_may_go_on().

// A streamed key exists twice for a while, which would make a cache evict other keys. So a cache streams only what
// does not fit into one entry.
RowView::Effects largest_copy_in_memory(RowView::Effects entry_max, const CacheState& cache) {
  constexpr size_t kUsualBytesMax = 16U << 20;
  return {cache.limited ? entry_max.bytes : kUsualBytesMax, entry_max.count};
}

// Reading the CPU time is a system call, which costs as much as a quick command.
constexpr size_t kCommandsBetweenClocks = 64;
bool is_quick(const CommandSpec& spec) { return (spec.flags & kFast) != 0 || spec.name == "SET"; }

WorkBudget make_work_budget(const Loop* loop, const ReplicaOptions& options) {
  return loop != nullptr ? WorkBudget(options.work_here_max) : WorkBudget();
}

// Returns the key that a keyspace notification is about.
std::string_view key_of_event(const Notice& event) {
  const std::string_view channel = event.name;
  return channel.starts_with("__keyspace@") ? channel.substr(channel.find(':') + 1) : event.data;
}

std::string_view name_of_event(const Notice& event) {
  const std::string_view channel = event.name;
  return channel.starts_with("__keyspace@") ? std::string_view(event.data) : channel.substr(channel.find(':') + 1);
}

bool is_key_event(const Notice& notice) {
  return notice.kind == Notice::Kind::kMessage && notice.slot != Notice::kNoSlot;
}

bool has_cross_range_rename(const Notices& notices, TransactionReadCache& rows) {
  std::optional<size_t> source;
  return std::ranges::any_of(notices, [&](const Notice& notice) {
    if (!is_key_event(notice)) return false;
    const std::string_view event = name_of_event(notice);
    if (event == "rename_from") source = rows.find_or_add_key(key_of_event(notice)).share;
    return event == "rename_to" && source && source != rows.find_or_add_key(key_of_event(notice)).share;
  });
}

// Gives `copy` the meta rows that the run has written for keys of `keyspace`, under the row keys that they have there.
void copy_written_meta_rows(const TransactionReadCache& rows, BackgroundWrites& written, KeyspaceId keyspace,
                            BackgroundWrites& copy) {
  constexpr char kMetaKind = static_cast<char>(sharding::RowKind::kMeta);
  for (const auto& [prefix, key] : rows.keys()) {
    const Overlay::Row* meta = key.keyspace == keyspace ? written.find_latest_write(prefix + kMetaKind) : nullptr;
    if (meta == nullptr) continue;
    const std::string row_key = prefix_of_key(keyspace, key.name) + kMetaKind;
    meta->deleted ? copy.remove(row_key) : copy.put(row_key, meta->value);
  }
}

}  // namespace

bool TransactionEvaluator::Facts::needs_old_rows() const {
  return (audience->events() & kEventsOfOldRow) != 0 || keyspaces.has_feed() ||
         (keyspaces.own().indexes && keyspaces.own().indexes->has_index_with_scope(search::Scope::kGlobal));
}

TransactionEvaluator::TransactionEvaluator(std::vector<OwnedCommand> commands, Facts facts)
    : RowView({.level = facts.level,
               .range = &facts_.shape,
               .limits = facts.options,
               .retention = facts.keyspaces.own().retention,
               .catalog = facts.keyspaces.own().indexes.get(),
               .audience = facts.audience.get(),
               .leader = nullptr,
               .bulk = nullptr,
               .remote = this}),
      commands_(std::move(commands)),
      facts_(std::move(facts)),
      rows_(range->keyspace_id, facts_.options.origin_rows_max,
            facts_.keyspaces.spans_database() ? &facts_.keyspaces.database() : nullptr),
      replies_(commands_.size()),
      refusals_(commands_.size()),
      script_calls_(commands_.size()),
      streamed_(largest_copy_in_memory(effects_limit_per_range(), facts_.keyspaces.own().retention.cache)) {
  if (facts_.keyspaces.spans_database()) spanned = &facts_.keyspaces;
  if (catalog != nullptr &&
      (catalog->has_index_with_scope(search::Scope::kGlobal) || catalog->has_index_with_scope(search::Scope::kAsync)))
    index_updater_.emplace(static_cast<RowView&>(*this));
  if (index_updater_) rows_.keep_terms_in_own_keyspace();
}

// Returns the limit for the effects in one range.
RowView::Effects TransactionEvaluator::effects_limit_per_range() const { return shared_entry_max(*this); }

void TransactionEvaluator::add_key_to_fetch(std::string_view key) {
  const std::string_view prefix = rows_.find_or_add_key(key).prefix;
  const auto writes = [](const OwnedCommand& command) { return (command.spec()->flags & kWrite) != 0; };
  if (!index_updater_ || std::ranges::none_of(commands_, writes)) return;
  for (const search::Definition& index : catalog->indexes) {
    if (index.scope == search::Scope::kGlobal && index.has_prefix_matching(key))
      (void)rows_.get_or_mark_for_fetch(indexing::term_record_row_key(prefix, indexing::Part::kPublished, index.id));
  }
}

void TransactionEvaluator::create_coroutine_for_next_run(Coroutines& coroutines) {
  CAIRN_ASSERT(!is_paused());
  coroutine_ = coroutines.make([this] {
    result_ = run_and_distribute_effects();
    if (result_ == Result::kNeedsRows) guessing_.adapt_wait_limit(rows_.misses(), read_time_);
  });
}

TransactionEvaluator::Result TransactionEvaluator::start_or_resume_run(Time time, const Loop* loop, FetchAtOnce fetch) {
  fetch_at_once_ = coroutine_ ? FetchAtOnce() : std::move(fetch);
  given_ = time;
  loop_ = loop;
  work = make_work_budget(loop_, facts_.options);
  script_time_.restart();
  checks_ = 0;
  is_too_long_together_ = false;
  if (loop != nullptr && commands_.size() > 1) cpu_end_ = loop->processor_time() + kCpuTimeOfGroup;
  if (!coroutine_) {
    result_ = run_and_distribute_effects();
  } else if (coroutine_->resume()) {
    coroutine_.reset();
  }
  fetch_at_once_ = {};
  if (result_ == Result::kTooLong && !is_paused()) fits_loop_ = false;
  return result_;
}

// Resumes a paused script without a work budget, which makes it unwind at once.
void TransactionEvaluator::abort_paused_run() {
  cancel();
  if (!coroutine_) return;
  loop_ = nullptr;
  work = WorkBudget(0);
  (void)work.expect(WorkBudget::kBackground);
  const bool returned = coroutine_->resume();
  CAIRN_ASSERT_MSG(returned, "a cancelled run has paused");
  coroutine_.reset();
}

void TransactionEvaluator::suspend_coroutine(Result reason) {
  result_ = reason;
  coroutine_->suspend();
}

bool TransactionEvaluator::await_missing_rows() {
  if (rows_.misses() == 0) return false;
  if (fetch_at_once_) return fetch_missing_rows_at_once();
  if (!guessing_.may_wait() || !suspend_until_rows_fetched()) return false;
  ++guessing_.run.waits;
  return true;
}

bool TransactionEvaluator::fetch_missing_rows_at_once() {
  const std::optional<Time> time = outdated_ || work.exceeded() ? std::nullopt : fetch_at_once_();
  for (Part& part : parts_) part.last_version = std::max(part.last_version, part.version_counter);
  if (!time) {
    fetch_at_once_ = {};
    return false;
  }
  outdated_ = time->now_ms > given_.now_ms;
  given_.script_us = time->script_us;
  return true;
}

// Pauses the script while the attempt locks and fetches the missing rows. False: the run cannot pause, or has been
// ended.
bool TransactionEvaluator::suspend_until_rows_fetched() {
  if (!coroutine_ || cancelled_ || outdated_ || work.exceeded()) return false;
  suspend_coroutine(Result::kNeedsRows);
  if (cancelled_) return false;
  for (Part& part : parts_) part.last_version = std::max(part.last_version, part.version_counter);
  outdated_ = rows_.has_newly_expired_key(expiry_stops_at_ms, now_ms()) || streamed_.has_underestimated_source();
  return true;
}

TransactionEvaluator::Result TransactionEvaluator::run_and_distribute_effects() {
  events = audience->events();
  if (facts_.lacks_old_rows) events &= ~kEventsOfOldRow;  // They may have been switched on since the attempt began.
  events |= facts_.keyspaces.event_classes_of_feeds();
  Result result = Result::kDone;
  for (ptrdiff_t running = -1; result == Result::kDone && running != std::ranges::count(refusals_, Refusal::kNone);) {
    running = std::ranges::count(refusals_, Refusal::kNone);
    result = run_commands();
  }
  if (result == Result::kDone && !split_effects_by_range()) result = Result::kNeedsRows;
  own_.reset();
  return result;
}

// Stops at a refused command, because this evaluator cannot roll back that command's effects.
TransactionEvaluator::Result TransactionEvaluator::run_commands() {
  own_.emplace(UINT64_MAX);
  random_.emplace(facts_.seed);
  rows_.reset_read_and_expiry_tracking();
  notices.clear();
  lookups_ = {};
  script_us_ = 0;
  guessing_.run = {};
  streamed_.begin_run();
  outdated_ = read_time_ = false;
  expiry_stops_at_ms = now_ms();
  for (Part& part : parts_) part.last_version = part.version_counter;
  std::vector<std::string_view> argv;
  for (size_t i = 0; i < commands_.size(); ++i) {
    if (loop_ != nullptr && i > 0) {
      const bool is_due = i % kCommandsBetweenClocks == 0 || !is_quick(*commands_[i - 1].spec());
      is_too_long_together_ = is_due && loop_->processor_time() > cpu_end_;
      if (is_too_long_together_) return Result::kTooLong;
      work = make_work_budget(loop_, facts_.options);
    }
    if (refusals_[i] == Refusal::kByIndex) store_refusal_under_token(i);
    if (refusals_[i] != Refusal::kNone) continue;
    const CommandCall call = commands_[i].call(argv);
    const size_t cost_of_argument = (call.spec->flags & kRunsScripts) != 0 ? 1 : kCostOfKeyHere;
    if (loop_ != nullptr && call.argv.size() * cost_of_argument > facts_.options.arguments_here_max)
      return Result::kTooLong;
    script_time_.restart();
    replies_[i].clear();
    const size_t earlier_notices = notices.size();
    RespWriter reply(replies_[i], call.proto);
    const KeyPlace place{range->keyspace_id, sharding::key_slot(first_key(*call.spec, call.argv))};
    const std::string_view error = spanned != nullptr ? spanned->apply_settings(*this, *call.spec, call.argv) : "";
    if (!error.empty()) reply.error(error);
    EvalStatus status =
        error.empty() ? evaluate_at(place, *call.spec, call.argv, *this, reply, lookups_) : EvalStatus::kRefused;
    release_large_scratch();
    const Refusal refusal = status == EvalStatus::kRefused ? Refusal::kByCommand : Refusal::kByIndex;
    if (index_updater_ && status == EvalStatus::kDone)
      status = index_updater_->add_terms_to_global_indexes(*call.spec, reply, 0);
    if (index_updater_) index_updater_->forget();
    end_command();
    script_calls_[i].clear();
    for (Notice& notice : std::span(notices).subspan(std::min(earlier_notices, notices.size()))) {
      if (notice.kind == Notice::Kind::kScriptCalls) script_calls_[i].push_back(std::move(notice.data));
    }
    if (cancelled_) return Result::kTooLong;
    if (must_run_again()) continue;  // Run the later commands anyway, to learn which keys they need.
    if (status == EvalStatus::kNeedsRows || work.exceeded()) return Result::kTooLong;
    if (status != EvalStatus::kRefused) continue;
    refusals_[i] = refusal;
    break;
  }
  return must_run_again() ? Result::kNeedsRows : Result::kDone;
}

// Stores a UNIQUE violation as the reply of the idempotency token, because a retry could otherwise succeed later. The
// token's row is the only effect.
void TransactionEvaluator::store_refusal_under_token(size_t command) {
  std::vector<std::string_view> argv;
  const CommandCall call = commands_[command].call(argv);
  const std::optional<Token> token = is_exec(*call.spec) ? token_of_exec(call.argv) : std::nullopt;
  if (!token || replies_[command].starts_with("-TRYAGAIN")) return;
  std::string refusal = replies_[command];
  RespWriter reply(refusal, call.proto);
  // The run that was refused has read and written the same row, so nothing is missing.
  (void)remember({*this, reply, range->keyspace_id, sharding::key_slot(token->key)}, *token, 0);
}

// Divides effects and events among the ranges. An event is normally sent by the range of its key, in order with that
// key's other events. But subscribers pair the two events of a RENAME by their order, so then all events are sent
// together. False: the copies cannot be streamed, and another run has to make them.
bool TransactionEvaluator::split_effects_by_range() {
  CAIRN_ASSERT_MSG(!must_run_again(), "a run that has guessed would give effects");
  messages_.clear();
  storage::WriteBatch effects;
  own_->drain_into(effects, {});
  storage::BatchReader reader(effects.bytes());
  for (storage::Op op{}; reader.next(op);) {
    if (Part* part = range_part_for_row(op.key)) part->effects.add(op);
  }
  effects = {};
  const Effects entry_max = effects_limit_per_range();
  // Only one range takes staged rows, and a streamed key might have fitted into an entry.
  bool streams_well = true;
  for (size_t share = 0; share < parts_.size() && level >= kStagedEffectsLevel; ++share) {
    Part& part = parts_[share];
    const auto copies = streamed_.go_to(share) ? std::span(streamed_.copies()) : std::span<const RowCopy>();
    if (copies.empty() && Effects{part.effects.bytes().size(), part.effects.count()}.within(entry_max)) continue;
    part.staged = StagedEffects::take_from(part.effects, copies, entry_max, rows_);
    streams_well = streams_well && part.staged && !copies.empty();
  }
  if (!streams_well && !streamed_.copies().empty()) {
    streamed_.give_up();
    for (Part& part : parts_) part = {.version_counter = part.version_counter};
    return false;
  }
  const bool events_together = has_cross_range_rename(notices, rows_);
  for (Notice& notice : notices) {
    if (notice.kind == Notice::Kind::kScriptCalls) continue;
    // A feed event always goes to the range of its key, even for a RENAME.
    if (notice.kind == Notice::Kind::kFeedEvent) {
      notice.encode(parts_.at(rows_.find_or_add_key(notice.name).share).notices);
      continue;
    }
    notice.encode(is_key_event(notice) && !events_together
                      ? parts_.at(rows_.find_or_add_key(key_of_event(notice)).share).notices
                      : messages_);
  }
  return true;
}

bool TransactionEvaluator::try_to_stream(std::span<const RowCopy> copies) {
  const TransactionReadCache::Key* source = find_or_fetch_key_of_row(copies.front().from);
  const TransactionReadCache::Key* target = find_or_fetch_key_of_row(copies.front().to);
  if (streamed_.give_up_if_touched(copies.front().from)) {
    outdated_ = true;
    return false;
  }
  return level >= kStagedEffectsLevel && source != nullptr && target != nullptr &&
         streamed_.try_to_add(copies, *source, *target);
}

TransactionReadCache::Key* TransactionEvaluator::find_or_fetch_key_of_row(std::string_view row_key) {
  TransactionReadCache::Key* key = rows_.find_or_add_key_of_row(row_key);
  (void)await_missing_rows();
  return key;
}

TransactionEvaluator::Part* TransactionEvaluator::range_part_for_row(std::string_view row_key) {
  const TransactionReadCache::Key* key = find_or_fetch_key_of_row(row_key);
  return key != nullptr && key->locked ? &parts_[key->share] : nullptr;
}

RowResult TransactionEvaluator::get(std::string_view row_key) {
  if (streamed_.give_up_if_touched(row_key)) {
    outdated_ = true;
    return {RowState::kNeedsRows, {}};
  }
  if (const Overlay::Row* own = own_->find_latest_write(row_key))
    return {own->deleted ? RowState::kAbsent : RowState::kFound, own->value};
  RowResult row = rows_.get_or_mark_for_fetch(row_key);
  while (await_missing_rows()) row = rows_.get_or_mark_for_fetch(row_key);
  return row;
}

RowState TransactionEvaluator::page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) {
  if (streamed_.give_up_if_touched(page.prefix)) {
    outdated_ = true;
    return RowState::kNeedsRows;
  }
  uint64_t batch = 0;
  return PendingRows(own_->sorted_rows(), page, work).merge(visit, end, batch, [&](const RowVisit& merged) {
    // If the page itself is missing, no row was visited. Otherwise the visitor has missed some other row.
    for (;;) {
      end = {};
      bool visited = false;
      const auto see = [&](std::string_view key, std::string_view value) {
        visited = true;
        return merged(key, value);
      };
      const RowState state = rows_.visit_page_or_mark_for_fetch(page, std::ref(see), end);
      if (visited || !await_missing_rows()) return state;
    }
  });
}

// A run that has guessed missing rows may be in a branch that the real run never takes, so it does not lock a range for
// a listing.
RowState TransactionEvaluator::page_of_keys(const storage::RowPage& page, std::string_view pattern,
                                            const RowVisit& visit, PageEnd& end) {
  const RowAnswer::Page* fetched = nullptr;
  while ((fetched = rows_.listing().find_page_after(pattern, page.start_after)) == nullptr) {
    if (must_run_again()) return RowState::kNeedsRows;
    rows_.listing().set_wanted_page(pattern, page.start_after);
    if (!suspend_until_rows_fetched()) return RowState::kNeedsRows;
  }
  const auto first = std::ranges::upper_bound(fetched->rows, page.start_after, {}, &PageRows::value_type::first);
  const auto rest = std::span(first, fetched->rows.end());
  const auto shown = rest.first(std::min<uint64_t>(rest.size(), page.rows_max));
  end.reached = shown.size() < rest.size() ? shown.back().first : fetched->end.reached;
  end.complete = !end.reached.starts_with(page.prefix);
  storage::RowPage stretch = page;
  stretch.bound = end.reached + '\0';
  std::optional<BackgroundWrites> translated;
  if (const KeyspaceId listed = keyspace_of_row(page.prefix); listed != range->keyspace_id)
    copy_written_meta_rows(rows_, *own_, listed, translated.emplace(UINT64_MAX));
  uint64_t batch = 0;
  return PendingRows((translated ? translated : own_)->sorted_rows(), stretch, work)
      .merge(visit, {true, {}}, batch, [&](const RowVisit& merged) {
        (void)std::ranges::all_of(shown, [&](const auto& row) { return merged(row.first, row.second); });
        return RowState::kFound;
      });
}

// Whether a range stores mark rows is known only once the key is locked, so this may have to wait like a read.
bool TransactionEvaluator::has_marks(std::string_view key_prefix) const {
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast)
  const TransactionReadCache::Key* key = const_cast<TransactionEvaluator*>(this)->find_or_fetch_key_of_row(key_prefix);
  return key != nullptr && key->versions >= kMarkedVersions;
}

bool TransactionEvaluator::track_write_and_check_key_known(std::string_view row_key, bool is_prefix) {
  TransactionReadCache::Key* key = find_or_fetch_key_of_row(row_key);
  if (index_updater_ && key != nullptr && key->keyspace == range->keyspace_id)
    index_updater_->track_key_of_written_row(row_key, is_prefix);
  outdated_ = streamed_.give_up_if_touched(row_key) || outdated_;
  if (key != nullptr && (is_prefix || row_key.size() > key->prefix.size() + 1)) key->has_written_rows = true;
  return key != nullptr;
}

void TransactionEvaluator::put(std::string_view row_key, std::string_view value) {
  if (track_write_and_check_key_known(row_key)) own_->put(row_key, value);
}

void TransactionEvaluator::remove(std::string_view row_key) {
  if (track_write_and_check_key_known(row_key)) own_->remove(row_key);
}

void TransactionEvaluator::remove_prefix(std::string_view prefix) {
  if (track_write_and_check_key_known(prefix, true)) own_->remove_prefix(prefix);
}

ChunksWritten TransactionEvaluator::write_chunks(std::string_view key_prefix, uint64_t owner, std::string_view head,
                                                 std::string_view tail) {
  LongString text{std::string(key_prefix), owner, std::string(head).append(tail), next_version(key_prefix)};
  own_->put_chunks(text, facts_.options.chunk_bytes);
  return {text.version, facts_.options.chunk_bytes};
}

// Another key of the range may get the same version meanwhile, which does no harm.
uint64_t TransactionEvaluator::next_version(std::string_view key_prefix) {
  Part* part = range_part_for_row(key_prefix);
  return part != nullptr ? ++part->last_version : ++guessing_.run.guesses;
}

void TransactionEvaluator::skip_versions(std::string_view key_prefix, uint64_t last) {
  if (Part* part = range_part_for_row(key_prefix)) part->last_version = std::max(part->last_version, last);
}

void TransactionEvaluator::end_command() {
  ++guessing_.run.commands;
  used_keys_.clear();
  streamed_.end_command();
  drop_kept();
  own_->free_superseded_writes();
  // end_inner_command() ends the transaction if this has used up the budget.
  if (const size_t bytes = own_->held_bytes(); bytes > std::max(MemoryBudget::kSmallBytes, memory_of_writes_.bytes()))
    MemoryBudget::or_unlimited(memory).reserve(memory_of_writes_, MemoryConsumer::kTransactions,
                                               bytes + MemoryBudget::kSmallBytes);
}

RowView::Moment TransactionEvaluator::watch(std::string_view key_prefix) {
  const TransactionReadCache::Key* key = find_or_fetch_key_of_row(key_prefix);
  return key != nullptr ? key->moment : Moment();
}

// Only records the key. It is not locked yet, because the script may still reject it.
bool TransactionEvaluator::use_key(std::string_view key) {
  if (coroutine_) used_keys_.emplace_back(key);
  return true;
}

void TransactionEvaluator::await_used_keys() {
  for (const std::string& key : used_keys_) (void)rows_.find_or_add_key(key);
  used_keys_.clear();
  (void)await_missing_rows();
}

// A script in a coroutine need not restart when its time on the event loop is up. It continues on a background thread
// until it needs another row.
bool TransactionEvaluator::script_may_go_on() {
  guessing_.run.guesses += rows_.misses() > 0 ? 1 : 0;
  const uint64_t keys_that_fit =
      std::max(MemoryBudget::or_unlimited(memory).total() / 2 / kBytesOfTransactionKey, kKeysThatFitMin);
  if (cancelled_ || outdated_ || guessing_.is_spent(rows_.misses(), rows_.keys().size(), keys_that_fit)) return false;
  if (loop_ == nullptr) return true;
  const bool has_time_left = script_time_.has_time_left(*loop_);
  if (!coroutine_ || work.exceeded()) return has_time_left;
  work = make_work_budget(loop_, facts_.options);
  if (!has_time_left || ++checks_ * kWorkOfCheck > facts_.options.work_here_max) suspend_coroutine(Result::kTooLong);
  return !cancelled_;
}

uint64_t TransactionEvaluator::script_time_us() {
  read_time_ = true;
  return script_us_ = std::max({script_us_ + 1, given_.script_us + 1, now_ms() * 1000 + passed_us_});
}

}  // namespace cairn::server
