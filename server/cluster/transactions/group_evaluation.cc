#include "server/cluster/transactions/group_evaluation.h"

#include "server/commands/databases.h"
#include "server/commands/index/catalog.h"
#include "server/commands/index/index_rows.h"
#include "server/commands/messages/audience.h"
#include "server/commands/once.h"
#include "server/commands/transaction.h"
#include "server/replica/evaluation/data_entry.h"
#include "server/replica/evaluation/long_strings.h"
#include "server/replica/evaluation/pending_rows.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

constexpr size_t kBudgetsOfGroup = 4;
constexpr Duration kScriptTimeHere = 2 * kMillisecond;
// A script that runs on with keys that only seem absent may never end.
constexpr size_t kGuessedKeysMax = 4096;
constexpr uint64_t kGuessesMax = 50'000;

// Of a keyspace notification.
std::string_view key_of_event(const Notice& event) {
  const std::string_view channel = event.name;
  return channel.starts_with("__keyspace@") ? channel.substr(channel.find(':') + 1) : event.data;
}

}  // namespace

GroupEvaluation::GroupEvaluation(std::vector<OwnedCommand> commands, Facts facts)
    : commands_(std::move(commands)),
      facts_(std::move(facts)),
      rows_(facts_.keyspace.keyspace_id, facts_.options.origin_rows_max),
      replies_(commands_.size()),
      refusals_(commands_.size()) {
  range = &facts_.keyspace;
  across_ranges = true;
  level = facts_.level;
  audience = facts_.audience.get();
  block_samples_min = facts_.options.block_samples_min;
  first_page_rows = facts_.options.first_page_rows;
  entry_rows_max = facts_.options.entry_rows_max;
  set_retention(facts_.retention);
  catalog = facts_.indexes.get();
  if (catalog != nullptr && catalog->has(search::Scope::kGlobal)) upkeep_.emplace(static_cast<RowView&>(*this));
}

// The published terms of a document come with its lock.
RowView::Effects GroupEvaluation::part_max() const { return shared_entry_max(*this); }

void GroupEvaluation::want(std::string_view key) {
  const std::string_view prefix = rows_.want(key).prefix;
  const auto writes = [](const OwnedCommand& command) { return (command.spec()->flags & kWrite) != 0; };
  if (!upkeep_ || std::ranges::none_of(commands_, writes)) return;
  for (const search::Definition& index : catalog->indexes) {
    if (index.scope == search::Scope::kGlobal && index.covers(key))
      (void)rows_.get(indexing::record_key(prefix, indexing::Part::kPublished, index.id));
  }
}

GroupEvaluation::Result GroupEvaluation::run(uint64_t now_ms, const Loop* loop) {
  now_ms_ = now_ms;
  loop_ = loop;
  events = audience->events();
  const uint64_t budget = facts_.options.work_here_max * std::min(commands_.size(), kBudgetsOfGroup);
  work = loop != nullptr ? WorkBudget(budget) : WorkBudget();
  Result result = Result::kDone;
  for (ptrdiff_t running = -1; result == Result::kDone && running != std::ranges::count(refusals_, Refusal::kNone);) {
    running = std::ranges::count(refusals_, Refusal::kNone);
    result = run_commands();
  }
  if (result == Result::kDone) share_out();
  own_.reset();
  return result;
}

// It ends at a command that is refused, whose effects cannot be taken back here.
GroupEvaluation::Result GroupEvaluation::run_commands() {
  own_.emplace(UINT64_MAX);
  random_.emplace(facts_.seed);
  rows_.begin_evaluation();
  notices.clear();
  lookups_ = {};
  script_us_ = guesses_ = 0;
  for (Part& part : parts_) part.last_version = part.version_counter;
  std::vector<std::string_view> argv;
  for (size_t i = 0; i < commands_.size(); ++i) {
    if (refusals_[i] == Refusal::kByIndex) remember_refusal(i);
    if (refusals_[i] != Refusal::kNone) continue;
    const CommandCall call = commands_[i].call(argv);
    if (loop_ != nullptr && argv.size() > facts_.options.arguments_here_max) return Result::kTooLong;
    script_until_ = kNever;
    replies_[i].clear();
    RespWriter reply(replies_[i], call.proto);
    const KeyPlace place{call.place.keyspace, sharding::key_slot(first_key(*call.spec, call.argv))};
    EvalStatus status = evaluate_at(place, *call.spec, call.argv, *this, reply, lookups_);
    const Refusal refusal = status == EvalStatus::kRefused ? Refusal::kByCommand : Refusal::kByIndex;
    if (upkeep_ && status == EvalStatus::kDone) status = upkeep_->finish_across_ranges(reply, 0);
    if (upkeep_) upkeep_->forget();
    end_command();
    if (rows_.misses() > 0) continue;  // the later ones name their keys too
    if (status == EvalStatus::kNeedsRows || work.exceeded()) return Result::kTooLong;
    if (status != EvalStatus::kRefused) continue;
    refusals_[i] = refusal;
    break;
  }
  return rows_.misses() > 0 ? Result::kNeedsRows : Result::kDone;
}

// A unique value may become free, so a token keeps the refusal like any other reply. Its row is the only effect.
void GroupEvaluation::remember_refusal(size_t command) {
  std::vector<std::string_view> argv;
  const CommandCall call = commands_[command].call(argv);
  const std::optional<Token> token = is_exec(*call.spec) ? token_of_exec(call.argv) : std::nullopt;
  if (!token) return;
  std::string refusal = replies_[command];
  RespWriter reply(refusal, call.proto);
  // The run that was refused has read and written the same row, so nothing is missing.
  (void)remember({*this, reply, call.place.keyspace, sharding::key_slot(token->key)}, *token, 0);
}

// An event leaves from the range of its key, in order with the other events of that key.
void GroupEvaluation::share_out() {
  messages_.clear();
  script_calls_.clear();
  storage::WriteBatch effects;
  own_->take(effects, {});
  storage::BatchReader reader(effects.bytes());
  for (storage::Op op{}; reader.next(op);) {
    if (Part* part = part_of(op.key)) part->effects.add(op);
  }
  for (Notice& notice : notices) {
    if (notice.kind == Notice::Kind::kScriptCalls) {
      script_calls_.push_back(std::move(notice.data));
      continue;
    }
    const bool is_event = notice.kind == Notice::Kind::kMessage && notice.slot != Notice::kNoSlot;
    notice.encode(is_event ? parts_.at(rows_.want(key_of_event(notice)).share).notices : messages_);
  }
}

GroupEvaluation::Part* GroupEvaluation::part_of(std::string_view row_key) {
  const GatheredRows::Key* key = rows_.key_of(row_key);
  return key != nullptr && key->locked ? &parts_[key->share] : nullptr;
}

bool GroupEvaluation::guesses_too_long() const { return rows_.misses() > kGuessedKeysMax || guesses_ > kGuessesMax; }

RowResult GroupEvaluation::get(std::string_view row_key) {
  if (const Overlay::Row* own = own_->find(row_key))
    return {own->deleted ? RowState::kAbsent : RowState::kFound, own->value};
  return rows_.get(row_key);
}

RowState GroupEvaluation::page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) {
  uint64_t batch = 0;
  return PendingRows(own_->sorted(), page, work).merge(visit, end, batch, [&](const RowVisit& merged) {
    return rows_.page(page, merged, end);
  });
}

bool GroupEvaluation::has_marks(std::string_view key_prefix) const {
  const GatheredRows::Key* key = rows_.key_of(key_prefix);
  return key != nullptr && key->versions >= kMarkedVersions;
}

bool GroupEvaluation::takes_write(std::string_view row_key, bool is_prefix) {
  if (upkeep_) upkeep_->note(row_key, is_prefix);
  return rows_.key_of(row_key) != nullptr;
}

void GroupEvaluation::put(std::string_view row_key, std::string_view value) {
  if (takes_write(row_key)) own_->put(row_key, value);
}

void GroupEvaluation::remove(std::string_view row_key) {
  if (takes_write(row_key)) own_->remove(row_key);
}

void GroupEvaluation::remove_prefix(std::string_view prefix) {
  if (takes_write(prefix, true)) own_->remove_prefix(prefix);
}

ChunksWritten GroupEvaluation::write_chunks(std::string_view key_prefix, uint64_t owner, std::string_view head,
                                            std::string_view tail) {
  LongString text{std::string(key_prefix), owner, std::string(head).append(tail), next_version(key_prefix)};
  own_->put_chunks(text, facts_.options.chunk_bytes);
  return {text.version, facts_.options.chunk_bytes};
}

// Another key of the range may get the same version meanwhile, which does no harm.
uint64_t GroupEvaluation::next_version(std::string_view key_prefix) {
  Part* part = part_of(key_prefix);
  return part != nullptr ? ++part->last_version : ++guesses_;
}

void GroupEvaluation::skip_versions(std::string_view key_prefix, uint64_t last) {
  if (Part* part = part_of(key_prefix)) part->last_version = std::max(part->last_version, last);
}

void GroupEvaluation::end_command() {
  drop_kept();
  own_->release_overwritten();
}

RowView::Moment GroupEvaluation::watch(std::string_view key_prefix) {
  const GatheredRows::Key* key = rows_.key_of(key_prefix);
  return key != nullptr ? key->moment : Moment();
}

bool GroupEvaluation::script_may_go_on() {
  guesses_ += rows_.misses() > 0 ? 1 : 0;
  if (cancelled_ || guesses_too_long()) return false;
  if (loop_ == nullptr) return true;
  const Instant now = loop_->now();
  script_until_ = std::min(script_until_, now + kScriptTimeHere);
  return now < script_until_;
}

uint64_t GroupEvaluation::script_time_us() {
  return script_us_ = std::max(script_us_ + 1, now_ms_ * 1000 + passed_us_);
}

}  // namespace cairn::server
