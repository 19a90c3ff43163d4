#include "server/coordination/transactions/transaction_attempt.h"

#include <algorithm>
#include <array>
#include <ranges>

#include "base/assert.h"
#include "base/plant.h"
#include "consensus/protocol.h"
#include "server/call/outcome.h"
#include "server/call/trace/trace_recorder.h"
#include "server/commands/blocking/attempt.h"
#include "server/commands/databases.h"
#include "server/commands/index/catalog.h"
#include "server/commands/keyspaces/known_fences.h"
#include "server/commands/keyspaces/row_translation.h"
#include "server/commands/rows/feed.h"
#include "server/commands/scripting/script_call.h"
#include "server/commands/transaction.h"
#include "server/coordination/transactions/named_keys.h"
#include "server/replica/transaction_participant.h"
#include "server/replica/waiting/write_receipts.h"
#include "server/resp/messages.h"

namespace cairn::server {
namespace {

using Evaluated = TransactionEvaluator::Result;

// A range that is silent for this long is assumed to have no leader, and the locks in the other ranges are released.
constexpr Duration kSilenceMax = 1500 * kMillisecond;
// The same limit for a first attempt, which never waits for a lock.
constexpr Duration kFirstSilenceMax = 100 * kMillisecond;
// A run that waits this long for a lock, while it holds others, is divided.
constexpr Duration kLockWaitOfRunMax = 300 * kMillisecond;
constexpr Duration kAskAnchorFor = 500 * kMillisecond;
// A script may derive key names from the time, and would then ask for new keys in every run. So after this many
// evaluations, locking a key that does not exist no longer advances the script's time.
constexpr uint32_t kEvaluationsTimedByAbsentKeys = 3;
constexpr size_t kKeysInTurnMax = 1000;
// An evaluation fetches rows at once only up to this total. Further ones come in rounds, between which others run.
constexpr uint64_t kFetchedAtOnceMax = 1U << 20;
constexpr uint32_t kRoundsInOneTurn = 8;
constexpr uint64_t kFreedOnLoopMax = 1U << 20;
constexpr uint64_t kUncountedBytesMax = 64U << 10;  // A smaller transaction does not ask the memory budget.

// The names of a range's keys go into one log entry together with its effects, so this limit is the same on all nodes.
// The number of keys in all ranges is limited only by memory.
constexpr size_t kKeysOfRangeMax = 500'000, kNameBytesOfRangeMax = 16U << 20;
constexpr std::string_view kTooManyKeys =
    "-ERR a transaction across ranges may use 500000 keys or 16777216 bytes of names in one range: give its keys one "
    "{tag}; nothing was changed\r\n";
constexpr std::string_view kReadsTooMuch =
    "-ERR a transaction across ranges may read 536870912 bytes: give its keys one {tag}; nothing was changed\r\n";
constexpr std::string_view kWritesTooMuch =
    "-ERR a transaction across ranges may write 41943040 bytes or 500000 rows in one range: give its keys one {tag}; "
    "nothing was changed\r\n";
static_assert(kTooManyKeys.starts_with(kTooLargeAcrossRanges) && kReadsTooMuch.starts_with(kTooLargeAcrossRanges) &&
              kWritesTooMuch.starts_with(kTooLargeAcrossRanges));
constexpr std::string_view kTooFewCopies =
    "-CLUSTERDOWN a range of the transaction did not reach its durability; the command was not applied\r\n";

void trace_coordinator_event(const Loop& loop, const TransactionStepSender& sender,
                             const consensus::ProtocolEvent& event) {
  if (sender.trace() != 0) loop.traces().add(sender.trace(), {}, event);
}

}  // namespace

TransactionAttempt::TransactionAttempt(const Loop& loop, IntentResolver& intent_resolver, TransactionStepSender sender,
                                       Plan plan, std::shared_ptr<TransactionEvaluator> evaluation, Owner owner)
    : loop_(loop),
      intent_resolver_(intent_resolver),
      sender_(sender),
      plan_(std::move(plan)),
      evaluation_(std::move(evaluation)),
      owner_(std::move(owner)),
      keys_in_turn_max_(std::min<size_t>(kKeysInTurnMax, evaluation_->facts().options.origin_rows_max)),
      time_{.script_us = plan_.script_time_us},
      began_(loop.now()),
      renew_at_(began_ + kLockRenewal),
      progress_at_(began_) {}

TransactionEvaluator& TransactionAttempt::evaluator() {
  CAIRN_ASSERT_MSG(!lent_, "a background thread may be using the evaluation");
  return *evaluation_;
}

size_t TransactionAttempt::scanned_range_count() const {
  return static_cast<size_t>(std::ranges::count_if(shares_, &RangeShare::has_listed));
}

void TransactionAttempt::start(FurtherKeys extra_keys_to_lock) {
  if (plan_.must_divide) return end_and_notify_owner(End::kApart);
  further_keys_ = std::move(extra_keys_to_lock);
  unwanted_ = named_keys_of(evaluator().commands());
  for (const auto& [name, stands_in] : further_keys_)
    stands_in ? evaluator().rows().add_stand_in(*stands_in, name) : unwanted_.push_back(name);
  register_initial_keys();
}

void TransactionAttempt::cancel_for_shutdown() {
  owner_ = {};
  evaluation_->cancel();  // Otherwise shutdown would wait for a script that may never end.
}

// ---- locks and rows ----

void TransactionAttempt::register_initial_keys() {
  for (; !unwanted_.empty() && keys_in_turn_ < keys_in_turn_max_; ++keys_in_turn_, unwanted_.pop_back())
    evaluator().add_key_to_fetch(unwanted_.back());
  if (unwanted_.empty()) return lock_and_fetch_missing();
  if (!end_if_over_limits()) continue_later(&TransactionAttempt::register_initial_keys);
}

// Locks and reads the missing keys.
void TransactionAttempt::lock_and_fetch_missing() {
  if (end_if_over_limits()) return;
  if (unplaced_.empty()) {
    unplaced_ = evaluator().rows().take_keys_to_fetch();
    std::ranges::reverse(unplaced_);
  }
  for (; !unplaced_.empty() && keys_in_turn_ < keys_in_turn_max_; ++keys_in_turn_, unplaced_.pop_back())
    assign_to_range(*unplaced_.back());
  if (!unplaced_.empty()) return continue_later(&TransactionAttempt::lock_and_fetch_missing);
  evaluator().parts().resize(shares_.size());
  // A prefix has moved there since the client's node looked.
  const auto lacks_leader = [](const RangeShare& share) { return consensus::is_convergent(share.sender.keyspace()); };
  if (evaluator().facts().keyspaces.spans_database() && std::ranges::any_of(shares_, lacks_leader))
    return end_and_notify_owner(End::kFailed, error_reply(kKeysWithoutLeader));
  if (!assign_listing_to_range()) return end_and_notify_owner(plan_.is_group ? End::kApart : End::kLists);
  if (std::ranges::none_of(shares_, &RangeShare::needs_rows)) return evaluate_commands();
  begin_parallel_requests(&TransactionAttempt::lock_and_fetch_missing);
  const std::optional<size_t> awaited = range_to_wait_for();
  if (!awaited) return send_to_ranges(&TransactionAttempt::try_lock_range);
  shares_[*awaited].whole = plan_.mode == LockMode::kWholeRange;
  request_locks_and_rows(*awaited, kLockStep, shares_[*awaited].lacking.size());
  continue_if_last_reply();
}

// To avoid deadlocks, an attempt waits only while it has no locks, or for a range that sorts after all its locks.
std::optional<size_t> TransactionAttempt::range_to_wait_for() const {
  const auto is_unlocked = [](const RangeShare& share) { return share.token.empty(); };
  auto awaited = std::ranges::find_if(shares_, is_unlocked);
  if (evaluations_ > 0 || awaited == shares_.end()) return std::nullopt;
  if (!plan_.in_order) {
    if (shares_.size() > 1 && (!plan_.contested_key || !std::ranges::all_of(shares_, is_unlocked))) return std::nullopt;
    if (shares_.size() > 1) {
      const TransactionStepSender sender = sender_.in_keyspace(evaluation_->rows().keyspace_of(*plan_.contested_key));
      awaited = std::ranges::find(shares_, sender.range_of(*plan_.contested_key), &RangeShare::range);
    }
    if (awaited == shares_.end() || awaited->keys.size() > keys_in_turn_max_) return std::nullopt;
  }
  return static_cast<size_t>(awaited - shares_.begin());
}

bool TransactionAttempt::end_if_over_limits() {
  const TransactionReadCache& rows = evaluator().rows();
  const auto exceeds = [](size_t keys, size_t name_bytes) {
    return keys > kKeysOfRangeMax || name_bytes > kNameBytesOfRangeMax;
  };
  const auto has_too_many_keys = [&](const RangeShare& share) { return exceeds(share.keys.size(), share.name_bytes); };
  const uint64_t bytes = rows.bytes() + 2 * rows.name_bytes() + rows.keys().size() * kBytesOfTransactionKey;
  if (exceeds(rows.keys().size(), rows.name_bytes()) && std::ranges::any_of(shares_, has_too_many_keys)) {
    end_and_notify_owner(End::kFailed, kTooManyKeys);
  } else if (rows.bytes() > kFetchedBytesMax) {
    end_and_notify_owner(End::kFailed, kReadsTooMuch);
  } else if (bytes > kUncountedBytesMax) {
    MemoryBudget& budget = MemoryBudget::or_unlimited(evaluator().facts().options.memory);
    if (!budget.try_reserve(memory_, MemoryConsumer::kTransactions, bytes))
      end_and_notify_owner(End::kFailed, error_reply(budget.refuse(MemoryConsumer::kTransactions)));
  }
  return over_;
}

void TransactionAttempt::assign_to_range(Key& key) {
  if (key.share == TransactionReadCache::kNoShare) {
    const TransactionStepSender sender = sender_.in_keyspace(key.keyspace);
    const std::optional<RangeId> range = sender.range_of(key.name);
    // The ranges of two keyspaces may both be unknown.
    const auto has_key = [&](const RangeShare& share) {
      return share.range == range && share.sender.keyspace() == key.keyspace;
    };
    const auto known = std::find_if(shares_.rbegin(), shares_.rend(), has_key);
    key.share = known == shares_.rend() ? shares_.size() : static_cast<size_t>(shares_.rend() - known) - 1;
    if (key.share == shares_.size()) shares_.push_back({range, sender, key.name});
    shares_[key.share].keys.emplace_back(key.name);
    shares_[key.share].name_bytes += key.name.size();
    if (evaluations_ > 0) further_keys_.emplace(key.name);
  }
  shares_[key.share].lacking.push_back(&key);
}

// False: a script lists the keys of a range that is not locked as a whole. The next attempt locks it, in the proper
// order.
bool TransactionAttempt::assign_listing_to_range() {
  const std::optional<KeysRequest>& wanted = evaluator().rows().listing().wanted();
  if (!wanted) return true;
  listed_keyspace_ = keyspace_of_row(wanted->start_after);
  std::string stand_in = routing_key_for_position(listed_keyspace_, wanted->start_after);
  const auto share =
      std::ranges::find(shares_, sender_.in_keyspace(listed_keyspace_).range_of(stand_in), &RangeShare::range);
  if (share != shares_.end() && share->whole) return share->lists = share->has_listed = true;
  further_keys_.emplace(std::move(stand_in), listed_keyspace_);
  return false;
}

size_t TransactionAttempt::try_lock_range(size_t share) {
  if (!shares_[share].needs_rows()) return 0;
  const size_t key_count = std::min(shares_[share].lacking.size(), keys_in_turn_max_);
  request_locks_and_rows(share, kTryStep, key_count);
  return key_count;
}

RowRequest TransactionAttempt::make_row_request(size_t share, LockMode mode, size_t key_count,
                                                std::vector<std::string_view>& keys) {
  CAIRN_ASSERT_MSG(!preparing_, "a lock is asked for after the first intent");
  RangeShare& asked = shares_[share];
  RowRequest request{mode, plan_.watches, plan_.without_text};
  request.overwrites = plan_.overwrites;
  request.wants_script_time = plan_.runs_scripts;
  request.wants_awaited_keys = plan_.has_only_runs && evaluator().facts().level >= kPipelineRunsLevel;
  if (std::exchange(asked.lists, false)) request.keys = evaluator().rows().listing().wanted();
  const auto lacking = std::span(asked.lacking).first(key_count);
  keys.reserve(key_count);
  for (const Key* key : lacking) {
    if (key->locked) continue;
    keys.emplace_back(key->name);
    if (const auto mark = plan_.marks.find(key->name); mark != plan_.marks.end())
      append_words(request.marks, std::array<std::string_view, 2>{mark->first, mark->second});
  }
  evaluator().rows().add_missing_rows_to_request(lacking, request);
  return request;
}

void TransactionAttempt::request_locks_and_rows(size_t share, const CommandSpec& spec, size_t key_count) {
  const LockMode mode = &spec == &kTryStep ? std::min(plan_.mode, LockMode::kExclusive) : plan_.mode;
  std::vector<std::string_view> keys;
  RowRequest request = make_row_request(share, mode, key_count, keys);
  RangeShare& asked = shares_[share];
  const std::string body = request.encode(), token = asked.token;
  if (token.empty()) asked.asked = loop_.now();
  ++unanswered_;
  asked.sender.send(
      spec, asked.first_key, {plan_.id, token, body, keys},
      [self = shared_from_this(), share, key_count, request = std::move(request)](std::string_view reply) {
        self->on_rows_reply(share, key_count, request, reply);
        self->continue_if_last_reply();
      });
}

void TransactionAttempt::on_rows_reply(size_t share, size_t key_count, const RowRequest& request,
                                       std::string_view reply) {
  RangeShare& asked = shares_[share];
  asked.asked = kNever;
  auto answer = RowAnswer::decode(reply);
  if (!answer) return record_retry_or_failure(reply);
  // The same lock token for two ranges means that they have merged.
  const auto has_token = [&](const RangeShare& other) { return &other != &asked && other.token == answer->token; };
  if (asked.token.empty() && std::ranges::any_of(shares_, has_token)) record_retry_or_failure(kLocksLost);
  asked.token = answer->token;
  if (over_) return release_locks();
  for (Key* key : std::span(asked.lacking).first(key_count)) {
    if (std::exchange(key->locked, true)) continue;
    const auto fences = [key](const std::string& prefix) { return key->name.starts_with(prefix); };
    if (std::ranges::any_of(answer->fenced, fences) && keyspace_of_row(key->prefix) == sender_.keyspace())
      record_retry_or_failure(error_reply(kFenced));
    key->versions = answer->version_counter;
    key->moment = answer->moment;
  }
  evaluator().parts()[share].version_counter = answer->version_counter;
  awaited_keys_.insert(answer->awaited_keys.begin(), answer->awaited_keys.end());
  if (answer->changed && !CAIRN_PLANTED("across-skips-watch")) evaluator().note_changed_watch();
  TransactionReadCache& rows = evaluator().rows();
  if (rows.store_fetched_rows(request, *answer) || evaluations_ < kEvaluationsTimedByAbsentKeys) {
    time_.now_ms = std::max(time_.now_ms, answer->now_ms);
    time_.script_us = std::max(time_.script_us, answer->script_time_us);
  }
  if (request.keys &&
      !knows_all_fences(encode_known_fences(known_fences_of(*plan_.known_fences, asked.sender.keyspace())),
                        answer->fenced))
    record_retry_or_failure(error_reply(kFenced));
  // The range has other bounds than this node believes.
  if (request.keys && !(answer->keys && rows.listing().store_page(std::move(*answer->keys))))
    record_retry_or_failure(kLocksLost);
  const auto end = asked.lacking.begin() + static_cast<ptrdiff_t>(key_count);
  const auto is_complete = [&](const Key* key) { return !rows.has_missing_rows(*key); };
  asked.lacking.erase(std::remove_if(asked.lacking.begin(), end, is_complete), end);
}

// Runs in the middle of an evaluation. False: some keys still lack rows, and are left to the next round.
bool TransactionAttempt::fetch_from_local_leaders() {
  TransactionReadCache& rows = evaluator().rows();
  if (rows.listing().wanted()) return false;
  bool complete = true;
  for (Key* key : rows.take_keys_to_fetch(false)) {
    complete = complete && fetch_from_local_leader(*key);
    if (!complete) rows.mark_key_for_fetch(*key);
  }
  return complete;
}

bool TransactionAttempt::fetch_from_local_leader(Key& key) {
  const bool is_assigned = key.share != TransactionReadCache::kNoShare;
  TransactionParticipant* leader = sender_.local_participant(
      is_assigned ? shares_[key.share].range : sender_.in_keyspace(key.keyspace).range_of(key.name));
  if (leader == nullptr || consensus::is_convergent(key.keyspace)) return false;
  assign_to_range(key);
  evaluator().parts().resize(shares_.size());
  RangeShare& share = shares_[key.share];
  CAIRN_ASSERT_MSG(share.lacking.size() == 1, "an evaluation has begun while rows were being fetched");
  while (!share.lacking.empty() && !trouble_ && evaluator().rows().bytes() < kFetchedAtOnceMax) {
    std::vector<std::string_view> keys;
    const RowRequest request = make_row_request(key.share, std::min(plan_.mode, LockMode::kExclusive), 1, keys);
    const std::string reply =
        share.sender.try_lock_at_once(*leader, share.first_key, {plan_.id, share.token, request.encode(), keys});
    if (reply.empty()) break;
    on_rows_reply(key.share, 1, request, reply);
  }
  const bool complete = share.lacking.empty() && !trouble_;
  share.lacking.clear();
  return complete;
}

// ---- the evaluation ----

TransactionEvaluator::Time TransactionAttempt::evaluation_time() const {
  if (time_.now_ms != 0) return time_;
  return {loop_.wall_ms(), std::max(time_.script_us, loop_.wall_us())};  // No leader has told its time yet.
}

// The time of a run must not be earlier than a write that it reads. If this node leads one of the ranges, the run
// begins at this node's present time. No local leader has written later than that, unless its range's time is ahead.
Evaluated TransactionAttempt::evaluate_on_loop() {
  const auto is_local = [this](const RangeShare& share) { return sender_.local_participant(share.range) != nullptr; };
  if (sender_.trace() != 0 || std::ranges::none_of(shares_, is_local))
    return evaluator().start_or_resume_run(evaluation_time(), &loop_);
  if (evaluations_ <= kEvaluationsTimedByAbsentKeys) time_.now_ms = std::max(time_.now_ms, loop_.wall_ms());
  const bool is_present = time_.now_ms >= loop_.wall_ms();
  const TransactionEvaluator::Time began = evaluation_time();
  return evaluator().start_or_resume_run(began, &loop_, [&]() -> std::optional<TransactionEvaluator::Time> {
    if (!fetch_from_local_leaders()) return std::nullopt;
    const bool is_covered = is_present && time_.now_ms <= loop_.wall_ms();
    return TransactionEvaluator::Time{is_covered ? began.now_ms : time_.now_ms, time_.script_us};
  });
}

// False: the run is going to pause for each missing row, so the first rows of all its keys are fetched beforehand in
// one round trip. A group never pauses but guesses and runs again, so that each round trip serves all its members.
bool TransactionAttempt::try_begin_evaluation() {
  const bool waits = plan_.runs_scripts && !plan_.is_group && !shares_.empty() && loop_.coroutines() != nullptr &&
                     evaluations_ >= evaluator().facts().options.guessing_runs;
  if (waits && evaluator().rows().mark_first_pages_for_fetch()) return false;
  ++evaluations_;
  if (!waits) return true;
  evaluator().create_coroutine_for_next_run(*loop_.coroutines());
  script_began_ = std::min(script_began_, loop_.now());
  return true;
}

void TransactionAttempt::evaluate_commands() {
  CAIRN_ASSERT_MSG(unanswered_ == 0, "rows could arrive during the evaluation");
  if (plan_.killed && *plan_.killed) return end_and_notify_owner(End::kFailed, kScriptKilled);
  if (!awaited_keys_.empty() && would_pass_blocked_clients(evaluator().commands(), awaited_keys_))
    return end_and_notify_owner(End::kTooLarge);
  if (!evaluator().is_paused() && !try_begin_evaluation()) return lock_and_fetch_missing();
  evaluator().time_passed(0);
  trace_coordinator_event(loop_, sender_,
                          {.kind = TraceStepKind::kEvaluated, .why = "the command on the rows that it has locked"});
  const bool is_group_of_scripts = plan_.is_group && plan_.runs_scripts;
  const Evaluated here = evaluator().fits_loop() || is_group_of_scripts ? evaluate_on_loop() : Evaluated::kTooLong;
  if (trouble_) return end_and_notify_owner(*trouble_, std::string(error_));
  if (here == Evaluated::kDone && end_if_over_limits()) return;
  if (here != Evaluated::kTooLong) return on_evaluated(here);
  // Halving would not help a long script, and each half would have to queue for its locks again. But it spares the
  // other commands of a long pipeline a commit each.
  if (is_group_of_scripts) {
    const bool halves = plan_.has_only_runs || evaluator().is_too_long_together();
    return end_and_notify_owner(halves ? End::kTooLarge : End::kApart);
  }
  const TransactionEvaluator::Time time = evaluation_time();
  if (shares_.empty()) return lock_dummy_key();
  script_began_ = std::min(script_began_, loop_.now());
  if (!std::exchange(was_in_background_, true) && plan_.runs_scripts) renew_lock_leases();
  if (over_) return;
  if (!plan_.runs_scripts) return evaluate_in_background(time, nullptr);
  evaluator().capture_info_for_background();
  awaits_thread_ = true;
  loop_.await_script_thread([self = shared_from_this(), time, since = loop_.now()](ScriptThread thread) {
    self->awaits_thread_ = false;
    self->script_began_ += self->loop_.now() - since;
    if (!self->over_ && self->owner_.ended) self->evaluate_in_background(time, std::move(thread));
  });
}

void TransactionAttempt::evaluate_in_background(TransactionEvaluator::Time time, ScriptThread thread) {
  run_began_ = loop_.now();
  lent_ = true;
  const auto result = std::make_shared<Evaluated>();
  Task work = [evaluation = evaluation_, result, time] { *result = evaluation->start_or_resume_run(time, nullptr); };
  Task done = [self = shared_from_this(), result] {
    self->run_began_ = kNever;
    self->lent_ = false;
    self->keys_in_turn_ = 0;
    self->over_ ? self->free_large_state_in_background() : self->on_evaluated(*result);
  };
  thread ? loop_.run_on_script_thread(std::move(thread), std::move(work), std::move(done))
         : loop_.run_command_in_background(std::move(work), std::move(done));
}

// Locks a dummy key, so that a transaction without keys has a leader too. Messages and SCRIPT KILL need one.
void TransactionAttempt::lock_dummy_key() {
  evaluator().rows().find_or_add_key(plan_.id);
  lock_and_fetch_missing();
}

void TransactionAttempt::on_evaluated(Evaluated result) {
  if (plan_.killed && *plan_.killed) return end_and_notify_owner(End::kFailed, kScriptKilled);
  if (result == Evaluated::kNeedsRows) return lock_and_fetch_missing();
  if (result == Evaluated::kTooLong) return end_and_notify_owner(End::kFailed, kWritesTooMuch);
  std::vector<TransactionEvaluator::Part>& parts = evaluator().parts();
  const std::string& messages = evaluator().messages();
  if (parts.empty() && !messages.empty()) return lock_dummy_key();
  const auto size = [](const TransactionEvaluator::Part& part) {
    return part.effects.bytes().size() + part.notices.size();
  };
  if (messages.empty() && std::ranges::all_of(parts, [&](const auto& part) { return !part.staged && size(part) == 0; }))
    return release_and_confirm_locks();
  // The range with the most effects records the decision, because its effects are then logged only once. But `default`
  // comes first, because another keyspace may be deleted together with its decisions.
  const auto rank = [&](const TransactionEvaluator::Part& part) {
    const RangeShare& share = shares_[static_cast<size_t>(&part - parts.data())];
    return std::tuple(part.staged.has_value(), is_default(share.sender.keyspace()), size(part));
  };
  const auto largest = std::ranges::max_element(parts, {}, rank);
  const auto planned = plan_.anchor ? std::ranges::find(shares_, plan_.anchor, &RangeShare::range) : shares_.end();
  anchor_ = static_cast<size_t>(planned != shares_.end() ? planned - shares_.begin() : largest - parts.begin());
  parts[anchor_].notices += messages;  // This way the messages are sent before the reply.
  if (plan_.mode == LockMode::kShared) return end_and_notify_owner(End::kWrites);
  const auto fits = [&](const TransactionEvaluator::Part& part) {
    return (!part.staged || &part == &parts[anchor_]) &&
           RowView::Effects{size(part), part.effects.count()}.within(evaluator().effects_limit_per_range());
  };
  if (!std::ranges::all_of(parts, fits)) return end_and_notify_owner(End::kFailed, kWritesTooMuch);
  stage_next_piece_or_prepare();
}

// The pieces go one by one, so that the commands of other clients get into the log between them.
void TransactionAttempt::stage_next_piece_or_prepare() {
  TransactionEvaluator::Part& part = evaluator().parts()[anchor_];
  if (part.staged && !(part.staged->pieces.empty() && part.staged->copies.empty())) {
    StagedEffects& staged = *part.staged;
    begin_parallel_requests(&TransactionAttempt::stage_next_piece_or_prepare);
    if (!staged.pieces.empty()) {
      const std::string body =
          PrepareRequest{
              .last_version = part.last_version, .keys = staged.prefixes, .effects = staged.pieces.front().bytes()}
              .encode();
      staged.pieces.pop_front();
      const RangeShare& anchor = shares_[anchor_];
      anchor.sender.send(kStageStep, anchor.first_key, {plan_.id, anchor.token, body, {}}, make_step_reply_callback());
    }
    if (staged.pieces.empty() && !staged.copies.empty() && !trouble_) request_page_to_copy(staged.next_page);
    return continue_if_last_reply();
  }
  if (!owner_.before_prepare || !owner_.before_prepare()) return end_and_notify_owner(End::kAgain);
  if (trouble_) return end_and_notify_owner(*trouble_);
  can_commit_without_intents() ? commit_without_intents() : begin_prepare_phase();
}

void TransactionAttempt::request_page_to_copy(const storage::RowPage& page) {
  const RangeShare& source = shares_[evaluator().rows().find_or_add_key_of_row(page.prefix)->share];
  const std::string body = RowRequest{.mode = LockMode::kExclusive, .pages = {page}}.encode();
  ++unanswered_;
  source.sender.send(kTryStep, source.first_key, {plan_.id, source.token, body, {}},
                     [self = shared_from_this()](std::string_view reply) {
                       const std::optional<RowAnswer> answer = RowAnswer::decode(reply);
                       if (!answer) self->record_retry_or_failure(reply);
                       if (answer && !answer->pages.empty() && !self->over_)
                         self->evaluator().parts()[self->anchor_].staged->add_copied_page(answer->pages.front());
                       self->continue_if_last_reply();
                     });
}

void TransactionAttempt::add_receipt(const TransactionReceipt& receipt) {
  CAIRN_ASSERT(!preparing_);
  const auto share = std::ranges::find(shares_, receipt.range, &RangeShare::range);
  if (share == shares_.end()) return record_retry_or_failure(kLocksLost);  // The ranges have changed.
  std::string& receipts = evaluator().parts()[static_cast<size_t>(share - shares_.begin())].receipts;
  if (plan_.is_group && receipts.size() + receipt.reply.size() > WriteReceipts::kReplyMax) trouble_ = End::kTooLarge;
  TransactionReceipt kept = receipt;
  kept.reply = kept.reply.substr(0, WriteReceipts::kReplyMax + 1);  // Such a receipt only says that it was applied.
  if (!trouble_) kept.append_to(receipts);
}

// ---- the end ----

// Releases the locks. If every leader confirms that it still had them, they were all held at one moment.
void TransactionAttempt::release_and_confirm_locks() {
  begin_parallel_requests(&TransactionAttempt::resolve_intents_and_finish);
  send_to_ranges(&TransactionAttempt::release_locks_in_range);
}

size_t TransactionAttempt::release_locks_in_range(size_t share) {
  RangeShare& released = shares_[share];
  const std::string token = std::exchange(released.token, {});
  const std::vector<std::string> words = optional_step_arguments(released);
  const std::vector<std::string_view> views(words.begin(), words.end());
  released.sender.send(kReleaseStep, released.first_key, {plan_.id, token, {}, views}, make_step_reply_callback());
  return released.keys.size();
}

// Returns the optional arguments of a step (StepWord), without the trailing ones that are unset.
std::vector<std::string> TransactionAttempt::optional_step_arguments(const RangeShare& share) {
  const TransactionKeyspaces& keyspaces = evaluator().facts().keyspaces;
  const KeyspaceSettings& keyspace = keyspaces.of(share.sender.keyspace());
  const indexing::Catalog* indexes = keyspace.indexes.get();
  const uint64_t time_us = evaluator().last_script_time_us();
  const std::string& feed = keyspace.feed;
  // The commands have been checked only against the fence of the own keyspace.
  const uint64_t fence = keyspace.retention.import == keyspaces.own().retention.import ? keyspace.retention.import : 0;
  const std::array<uint64_t, 4> values{indexes != nullptr ? indexes->version : 0, time_us, Feed::decode(feed).version,
                                       fence};
  size_t count = values.size();
  while (count > 0 && values.at(count - 1) == 0) --count;
  std::vector<std::string> words(count);
  for (size_t i = 0; i < count; ++i) put_varint(words[i], values.at(i));
  return words;
}

// A worker that waits for several queues pops from one, and only reads the others. Their intents would cost two more
// commits for each job. A retry does not try this again, because the anchor may keep making its step wait.
bool TransactionAttempt::can_commit_without_intents() {
  if (!plan_.watches || plan_.in_order || shares_.size() == 1 || !is_attempt(*evaluator().commands().front().spec()))
    return false;
  for (const auto& [share, part] : std::views::zip(shares_, evaluator().parts())) {
    TransactionParticipant* leader = sender_.local_participant(share.range);
    if (leader == nullptr) return false;
    if (&share == &shares_[anchor_]) continue;
    if (!part.effects.empty() || !part.notices.empty() || !part.receipts.empty()) return false;
    if (!leader->confirms_locks_at_once(plan_.id, share.token)) return false;
  }
  return true;
}

// The transaction takes effect now, while all its locks are known to be held. This node runs nothing else before the
// anchor has the write, so no reader can see a later write of another range and miss this one.
void TransactionAttempt::commit_without_intents() {
  const auto self = shared_from_this();  // The anchor may refuse inside send_commit_decision(), which ends the attempt.
  preparing_ = skips_intents_ = true;
  send_commit_decision();
  if (TransactionParticipant* anchor = sender_.local_participant(shares_[anchor_].range))
    anchor->show_commit_or_drop_locks(plan_.id);
  for (RangeShare& share : shares_) {
    if (&share == &shares_[anchor_] || share.token.empty()) continue;
    share.sender.send(kReleaseStep, share.first_key, {plan_.id, std::exchange(share.token, {}), {}, {}});
  }
}

// Even a range that was only read gets a replicated intent, because followers and scans do not see in-memory locks.
void TransactionAttempt::begin_prepare_phase() {
  CAIRN_ASSERT(!preparing_ && !over_);
  preparing_ = true;
  const uint64_t anchor = shares_[anchor_].range.value_or(RangeId()).value;
  trace_coordinator_event(loop_, sender_,
                          {.kind = TraceStepKind::kPrepareRound, .first = shares_.size() - 1, .second = anchor});
  begin_parallel_requests(&TransactionAttempt::send_commit_decision);
  send_to_ranges(&TransactionAttempt::prepare_range);
}

size_t TransactionAttempt::prepare_range(size_t share) {
  if (share == anchor_) return 0;
  send_prepare(share, make_step_reply_callback());
  return shares_[share].keys.size();
}

void TransactionAttempt::send_commit_decision() {
  CAIRN_ASSERT(preparing_ && !deciding_ && unanswered_ == 0 && !trouble_);
  if (!owner_.ended) return end_and_notify_owner(End::kAgain);
  deciding_ = true;
  const uint64_t anchor = shares_[anchor_].range.value_or(RangeId()).value;
  trace_coordinator_event(loop_, sender_, {.kind = TraceStepKind::kCommitRound, .second = anchor});
  send_prepare(anchor_, [self = shared_from_this()](std::string_view reply) { self->on_decision_reply(reply); });
}

void TransactionAttempt::send_prepare(size_t share, ReplyDone done) {
  const RangeShare& sent = shares_[share];
  const TransactionEvaluator::Part part = std::exchange(evaluator().parts()[share], {});
  const bool decides = share == anchor_;
  std::string keys, other_keys;
  append_words(keys, Argv(sent.keys).first(decides ? 1 : sent.keys.size()));
  for (size_t other = 0; other < shares_.size(); ++other) {
    if (other != share && !skips_intents_ && (decides || other == anchor_))
      put_bytes(other_keys, encode_range_key(plan_.id, shares_[other].range_key()));
  }
  const bool has_listed = sent.has_listed && !decides && evaluator().facts().level >= kListingIntentsLevel;
  const std::string body =
      PrepareRequest{decides,      plan_.writer,  part.last_version, keys, other_keys, part.effects.bytes(),
                     part.notices, part.receipts, has_listed}
          .encode();
  const std::vector<std::string> words = optional_step_arguments(sent);
  const std::vector<std::string_view> views(words.begin(), words.end());
  const bool takes_room = plan_.takes_room || evaluator().cache.took_room;
  sent.sender.send(takes_room ? kShareStep : kShareDeletingStep, sent.first_key, {plan_.id, sent.token, body, views},
                   std::move(done));
}

// Handles the reply to the commit step. If its outcome is unknown, the anchor range may still have the decision record.
// A missing record proves nothing, because it is deleted once all ranges have committed. A present one proves only a
// majority, which is not enough if the client demands all replicas.
void TransactionAttempt::on_decision_reply(std::string_view reply) {
  if (reply == kStepDone) return resolve_intents_and_finish();
  const Outcome outcome = outcome_of(reply);
  if (!is_indeterminate(outcome)) {
    deciding_ = false;
    record_retry_or_failure(reply);
    return end_and_notify_owner(trouble_.value_or(End::kAgain), std::string(error_));
  }
  auto told = [self = shared_from_this(), outcome, error = std::string(reply)](std::string_view decision) {
    if (decision == kCommitted && outcome == Outcome::kUnknown &&
        !self->shares_[self->anchor_].sender.needs_all_copies())
      return self->resolve_intents_and_finish();
    if (decision == kCommitted || decision == kAborted)
      self->sender_.send_resolve_steps(self->plan_.id, self->non_anchor_range_keys(),
                                       encode_commit_or_abort(decision == kCommitted), {});
    self->end_and_notify_owner(End::kUnknown, error);
  };
  shares_[anchor_].sender.send(kAskAnchorStep, shares_[anchor_].first_key, {plan_.id, {}, {}, {}}, std::move(told),
                               loop_.now() + kAskAnchorFor);
}

void TransactionAttempt::resolve_intents_and_finish() {
  CAIRN_ASSERT_MSG(preparing_ == deciding_, "an attempt with intents succeeds without a decision");
  if (!deciding_ || shares_.size() == 1 || skips_intents_) return end_and_notify_owner(End::kDone);
  // The decision may vanish with its keyspace. So the client hears of it only when the other keyspaces have followed.
  const RangeShare& anchor = shares_[anchor_];
  const auto is_elsewhere = [&](const RangeShare& share) {
    return share.sender.keyspace() != anchor.sender.keyspace();
  };
  const bool awaits_all =
      plan_.awaits_all || (!is_default(anchor.sender.keyspace()) && std::ranges::any_of(shares_, is_elsewhere));
  Task resolved = awaits_all ? Task([self = shared_from_this()] { self->end_and_notify_owner(End::kDone); }) : Task();
  size_t keys = 0;
  for (const RangeShare& share : shares_) keys += share.keys.size();
  const size_t ranges_at_once = std::max<size_t>(shares_.size() * keys_in_turn_max_ / keys, 1);
  intent_resolver_.propagate_commit_to_participants(anchor.sender, plan_.id, anchor.first_key, non_anchor_range_keys(),
                                                    plan_.writer, std::move(resolved), ranges_at_once);
  if (!awaits_all) end_and_notify_owner(End::kDone);
}

std::vector<RangeKey> TransactionAttempt::non_anchor_range_keys() const {
  std::vector<RangeKey> keys;
  for (const RangeShare& share : shares_) {
    if (&share != &shares_[anchor_] && !skips_intents_) keys.push_back(share.range_key());
  }
  return keys;
}

void TransactionAttempt::release_locks() {
  CAIRN_ASSERT_MSG(!deciding_, "the intents of a transaction that may have committed would be aborted");
  for (RangeShare& share : shares_) {
    const std::string token = std::exchange(share.token, {});
    if (token.empty()) continue;
    const std::string body = preparing_ ? encode_commit_or_abort(false) : "";
    // The reply shows whether SCRIPT KILL has hit the script. It arrives before that leader grants locks to the next
    // attempt.
    ReplyDone note_kill;
    if (plan_.killed)
      note_kill = [killed = plan_.killed](std::string_view reply) { *killed |= reply == kScriptKilled; };
    share.sender.send(preparing_ ? kResolveStep : kReleaseStep, share.first_key, {plan_.id, token, body, {}},
                      std::move(note_kill));
  }
}

void TransactionAttempt::end_and_notify_owner(End outcome, std::string_view error) {
  if (std::exchange(over_, true)) return;
  CAIRN_ASSERT(!deciding_ || outcome == End::kDone || outcome == End::kUnknown);
  const auto self = shared_from_this();
  error_ = error;
  evaluation_->cancel();
  if (!deciding_) release_locks();
  if (const Owner owner = std::exchange(owner_, {}); owner.ended)
    owner.ended(outcome == End::kFailed && plan_.is_group ? End::kApart : outcome);
  free_large_state_in_background();
}

// Frees a large evaluation in the background, since it may have millions of rows and a paused script. The evaluation
// cannot be used afterwards.
void TransactionAttempt::free_large_state_in_background() {
  if (lent_) return;
  const TransactionReadCache& rows = evaluator().rows();
  const bool clears = unanswered_ == 0 && (rows.bytes() > kFreedOnLoopMax || rows.keys().size() > kKeysInTurnMax);
  if (!clears && !evaluator().is_paused()) return;
  lent_ = true;
  auto free = [evaluation = evaluation_, clears] {
    evaluation->abort_paused_run();
    if (clears) evaluation->rows().clear();
  };
  loop_.run_command_in_background(std::move(free), [] {});
}

// ---- rounds of steps ----

void TransactionAttempt::begin_parallel_requests(Next next) {
  CAIRN_ASSERT(unanswered_ == 0);
  next_ = next;
  ++unanswered_;
}

void TransactionAttempt::send_to_ranges(Send send, size_t first) {
  for (size_t share = first; share < shares_.size() && !trouble_ && !over_; ++share) {
    if (keys_in_turn_ >= keys_in_turn_max_) {
      return run_next_slice(loop_, [self = shared_from_this(), send, share] {
        self->keys_in_turn_ = 0;
        self->send_to_ranges(send, share);
      });
    }
    keys_in_turn_ += (this->*send)(share);
  }
  continue_if_last_reply();
}

ReplyDone TransactionAttempt::make_step_reply_callback() {
  ++unanswered_;
  return [self = shared_from_this()](std::string_view reply) {
    if (reply != kStepDone) self->record_retry_or_failure(reply);
    self->continue_if_last_reply();
  };
}

void TransactionAttempt::continue_if_last_reply() {
  CAIRN_ASSERT(unanswered_ > 0);
  if (--unanswered_ > 0 || over_) return;
  if (trouble_) return end_and_notify_owner(*trouble_, std::string(error_));
  progress_at_ = loop_.now();
  if (++rounds_ % kRoundsInOneTurn != 0 && keys_in_turn_ < keys_in_turn_max_) return (this->*next_)();
  continue_later(next_);
}

void TransactionAttempt::continue_later(Next next) {
  Task task = [self = shared_from_this(), next] {
    self->keys_in_turn_ = 0;
    if (!self->over_) ((*self).*next)();
  };
  keys_in_turn_ >= keys_in_turn_max_ ? run_next_slice(loop_, std::move(task)) : loop_.run_later(std::move(task));
}

void TransactionAttempt::record_retry_or_failure(std::string_view reply) {
  const Outcome outcome = outcome_of(reply);
  if (over_ || trouble_ == End::kFailed) return;
  const bool has_moved = plan_.follows_moves && (is_error(reply, kFenced) || reply == kKeyspaceConverted);
  if (has_moved || reply == kKeysTaken || reply == kLocksLost || outcome == Outcome::kRangeChanged ||
      outcome == Outcome::kUnknown) {
    trouble_ = reply == kKeysTaken && evaluations_ > 0 ? End::kCollision : trouble_.value_or(End::kAgain);
    return;
  }
  trouble_ = End::kFailed;
  error_ = outcome == Outcome::kShortOfCopies ? kTooFewCopies : reply;
}

// ---- time ----

void TransactionAttempt::renew_locks_and_check_timeouts() {
  const Instant now = loop_.now();
  if (over_) return;
  if (run_began_ != kNever) evaluation_->time_passed(now - run_began_);
  if (plan_.runs_scripts && !preparing_ && !awaits_thread_ && script_began_ != kNever &&
      now >= script_began_ + kScriptTimeMax)
    return end_and_notify_owner(End::kFailed, kScriptTimedOut);
  const Instant asked =
      shares_.empty() ? kNever : std::ranges::min(shares_ | std::views::transform(&RangeShare::asked));
  const Duration silence = now - std::min(now, asked);
  if (silence >= kSilenceMax && plan_.is_group) return end_and_notify_owner(End::kApart);
  const bool has_locks = std::ranges::any_of(shares_, [](const RangeShare& share) { return !share.token.empty(); });
  if (plan_.has_only_runs && has_locks && asked != kNever && now >= progress_at_ + kLockWaitOfRunMax)
    return end_and_notify_owner(End::kTooLarge);
  if (silence >= (evaluations_ == 0 && !plan_.in_order && !plan_.contested_key ? kFirstSilenceMax : kSilenceMax) &&
      has_locks) {
    record_retry_or_failure(kLocksLost);
    return release_locks();
  }
  if (now >= renew_at_) renew_lock_leases();
}

// Renews the leases of the transaction's locks, and its position in the queues for further locks.
void TransactionAttempt::renew_lock_leases() {
  renew_at_ = loop_.now() + kLockRenewal;
  const bool may_wait = !trouble_ && loop_.now() < began_ + kAttemptsFor;
  const std::string_view body = plan_.runs_scripts && script_began_ != kNever && !preparing_ ? "script" : "";
  for (size_t share = 0; share < shares_.size() && !over_; ++share) {
    const bool awaits = may_wait && shares_[share].asked != kNever;
    if ((shares_[share].token.empty() && !awaits) || std::exchange(shares_[share].renewing, true)) continue;
    shares_[share].sender.send(
        kRenewStep, shares_[share].first_key, {plan_.id, awaits ? kAwaitsLocks : "", body, {}},
        [self = shared_from_this(), share](std::string_view reply) {
          RangeShare& renewed = self->shares_[share];
          renewed.renewing = false;
          if (reply == kStepDone && renewed.asked != kNever) renewed.asked = self->loop_.now();
          if (reply == kScriptKilled && !self->preparing_) self->end_and_notify_owner(End::kFailed, reply);
          if (reply == kLocksLost && (self->lent_ || self->awaits_thread_ || self->evaluator().is_paused()))
            self->end_and_notify_owner(End::kAgain);
        });
  }
}

}  // namespace cairn::server
