#include "server/cluster/transactions/transaction_attempt.h"

#include <algorithm>
#include <ranges>

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/commands/index/catalog.h"
#include "server/commands/scripting/script_call.h"
#include "server/commands/transaction.h"

namespace cairn::server {
namespace {

using Evaluated = GroupEvaluation::Result;

// A range that is silent for so long has no leader. Meanwhile the keys of other ranges are let go.
constexpr Duration kSilenceMax = 1500 * kMillisecond;
constexpr Duration kFirstSilenceMax = 100 * kMillisecond;  // of a first attempt, which waits for no key
constexpr Duration kAskAnchorFor = 500 * kMillisecond;
constexpr uint32_t kEvaluationsInMovingTime = 3;  // a script may make keys of the time
constexpr uint32_t kRoundsInOneTurn = 8;
constexpr uint64_t kFreedOnLoopMax = 1U << 20;

constexpr std::string_view kTooManyKeys =
    "-ERR a transaction across ranges may use 100000 keys of 16777216 bytes together; nothing was changed\r\n";
constexpr std::string_view kReadsTooMuch =
    "-ERR a transaction across ranges may read 536870912 bytes: give its keys one {tag}; nothing was changed\r\n";
constexpr std::string_view kWritesTooMuch =
    "-ERR a transaction across ranges may write 41943040 bytes or 500000 rows in one range: give its keys one {tag}; "
    "nothing was changed\r\n";
constexpr std::string_view kTooFewCopies =
    "-CLUSTERDOWN a range of the transaction did not reach its durability; the command was not applied\r\n";

}  // namespace

TransactionAttempt::TransactionAttempt(const Loop& loop, Settlement& settlement, StepSender sender, Plan plan,
                                       std::shared_ptr<GroupEvaluation> evaluation, Owner owner)
    : loop_(loop),
      settlement_(settlement),
      sender_(sender),
      plan_(std::move(plan)),
      evaluation_(std::move(evaluation)),
      owner_(std::move(owner)),
      began_(loop.now()),
      renew_at_(began_ + kLockRenewal) {}

GroupEvaluation& TransactionAttempt::evaluation() {
  CAIRN_ASSERT_MSG(!lent_, "a background thread may be using the evaluation");
  return *evaluation_;
}

// A run may add keys, but it changes no name of one that is there.
KeyNames TransactionAttempt::asked_keys() const {
  KeyNames names;
  for (const RangeShare& share : shares_) {
    for (const std::string_view key : share.keys) names.emplace(key);
  }
  return names;
}

void TransactionAttempt::start(const KeyNames& keys) {
  for (const std::string& key : keys) evaluation().want(key);
  gather();
}

void TransactionAttempt::abandon() {
  owner_ = {};
  evaluation_->cancel();  // The node would else wait for a script that may never end.
}

// ---- locks and rows ----

// It waits only for a range above all those that it holds. So no two transactions wait for each other.
void TransactionAttempt::gather() {
  if (!place_missed_keys()) return;
  if (std::ranges::all_of(shares_, [](const RangeShare& share) { return share.lacking.empty(); })) return evaluate();
  const auto unlocked = std::ranges::find_if(shares_, [](const RangeShare& share) { return share.token.empty(); });
  begin_round(&TransactionAttempt::gather);
  if (evaluations_ == 0 && unlocked != shares_.end() && (plan_.in_order || shares_.size() == 1)) {
    ask_rows(static_cast<size_t>(unlocked - shares_.begin()), kLockStep);
  } else {
    for (size_t share = 0; share < shares_.size() && !trouble_; ++share) {
      if (!shares_[share].lacking.empty()) ask_rows(share, kTryStep);
    }
  }
  answered();
}

// False: the attempt has ended.
bool TransactionAttempt::place_missed_keys() {
  GatheredRows& rows = evaluation().rows();
  if (rows.keys().size() > kTransactionKeysMax || rows.name_bytes() > kTransactionKeyBytesMax) {
    end(End::kFailed, kTooManyKeys);
  } else if (rows.bytes() > kFetchedBytesMax) {
    end(End::kFailed, kReadsTooMuch);
  }
  if (over_) return false;
  for (Key* key : rows.take_missed()) {
    if (key->share == GatheredRows::kNoShare) {
      const std::optional<RangeId> range = sender_.range_of(key->name);
      const auto known = std::ranges::find(shares_.rbegin(), shares_.rend(), range, &RangeShare::range);
      key->share = known == shares_.rend() ? shares_.size() : static_cast<size_t>(shares_.rend() - known) - 1;
      if (key->share == shares_.size()) shares_.push_back({range});
      shares_[key->share].keys.emplace_back(key->name);
    }
    shares_[key->share].lacking.push_back(key);
  }
  evaluation().parts().resize(shares_.size());
  return true;
}

void TransactionAttempt::ask_rows(size_t share, const CommandSpec& spec) {
  RangeShare& asked = shares_[share];
  const LockMode mode = &spec == &kTryStep ? std::min(plan_.mode, LockMode::kExclusive) : plan_.mode;
  RowRequest request{mode, plan_.watches, plan_.without_text};
  std::vector<std::string_view> keys;
  for (const Key* key : asked.lacking) {
    if (key->locked) continue;
    keys.emplace_back(key->name);
    if (const auto mark = plan_.marks.find(key->name); mark != plan_.marks.end())
      append_words(request.marks, std::array<std::string_view, 2>{mark->first, mark->second});
  }
  evaluation().rows().ask_for(asked.lacking, request);
  const std::string body = request.encode(), token = asked.token;
  if (token.empty()) asked.asked = loop_.now();
  ++unanswered_;
  sender_.send(spec, asked.keys.front(), {plan_.id, token, body, keys},
               [self = shared_from_this(), share, request = std::move(request)](std::string_view reply) {
                 self->take_rows(share, request, reply);
                 self->answered();
               });
}

void TransactionAttempt::take_rows(size_t share, const RowRequest& request, std::string_view reply) {
  RangeShare& asked = shares_[share];
  asked.asked = kNever;
  auto answer = RowAnswer::decode(reply);
  if (!answer) return note_trouble(reply);
  // Two shares have met in one range, which has merged.
  const auto has_token = [&](const RangeShare& other) { return &other != &asked && other.token == answer->token; };
  if (asked.token.empty() && std::ranges::any_of(shares_, has_token)) note_trouble(kLocksLost);
  asked.token = answer->token;
  if (over_) return let_go();
  for (Key* key : asked.lacking) {
    if (std::exchange(key->locked, true)) continue;
    key->versions = answer->version_counter;
    key->moment = answer->moment;
  }
  evaluation().parts()[share].version_counter = answer->version_counter;
  if (evaluations_ < kEvaluationsInMovingTime) now_ms_ = std::max(now_ms_, answer->now_ms);
  if (answer->changed && !CAIRN_PLANTED("across-skips-watch")) evaluation().note_changed_watch();
  evaluation().rows().take(request, *answer);
  std::erase_if(asked.lacking, [](const Key* key) { return !key->lacks_something(); });
}

// ---- the evaluation ----

void TransactionAttempt::evaluate() {
  ++evaluations_;
  const uint64_t now_ms = now_ms_ != 0 ? now_ms_ : loop_.wall_ms();
  const Evaluated here = script_began_ == kNever ? evaluation().run(now_ms, &loop_) : Evaluated::kTooLong;
  if (here != Evaluated::kTooLong) return evaluated(here);
  if (plan_.is_group && plan_.runs_scripts) return end(End::kApart);
  if (shares_.empty()) return take_any_range();
  run_began_ = loop_.now();
  if (std::exchange(script_began_, std::min(script_began_, run_began_)) == kNever && plan_.runs_scripts) renew();
  if (over_) return;
  lent_ = true;
  const auto result = std::make_shared<Evaluated>();
  const auto run = plan_.runs_scripts ? &Loop::run_long_script : &Loop::run_long_command;
  (loop_.*run)([evaluation = evaluation_, result, now_ms] { *result = evaluation->run(now_ms, nullptr); },
               [self = shared_from_this(), result] {
                 self->run_began_ = kNever;
                 self->lent_ = false;
                 self->over_ ? self->free_rows() : self->evaluated(*result);
               });
}

// Messages and SCRIPT KILL pass through a leader. No client has this key.
void TransactionAttempt::take_any_range() {
  evaluation().rows().want(plan_.id);
  gather();
}

void TransactionAttempt::evaluated(Evaluated result) {
  if (result == Evaluated::kNeedsRows) return gather();
  if (result == Evaluated::kTooLong) return end(End::kFailed, kWritesTooMuch);
  std::vector<GroupEvaluation::Part>& parts = evaluation().parts();
  const std::string& messages = evaluation().messages();
  if (parts.empty() && !messages.empty()) return take_any_range();
  const auto size = [](const GroupEvaluation::Part& part) { return part.effects.bytes().size() + part.notices.size(); };
  const auto largest = std::ranges::max_element(parts, {}, size);
  if (largest != parts.end()) largest->notices += messages;  // they leave before the reply
  if (largest == parts.end() || size(*largest) == 0) return confirm();
  if (plan_.mode == LockMode::kShared) return end(End::kWrites);
  const auto fits = [&](const GroupEvaluation::Part& part) {
    return RowView::Effects{size(part), part.effects.count()}.within(evaluation().part_max());
  };
  if (!std::ranges::all_of(parts, fits)) return end(End::kFailed, kWritesTooMuch);
  if (!owner_.is_wanted || !owner_.is_wanted()) return end(End::kAgain);
  anchor_ = static_cast<size_t>(largest - parts.begin());  // its effects enter the log only once
  prepare();
}

// ---- the end ----

// All locks were held at one moment, if each leader still has its own.
void TransactionAttempt::confirm() {
  begin_round(&TransactionAttempt::commit);
  for (RangeShare& share : shares_) {
    const std::string token = std::exchange(share.token, {});
    sender_.send(kReleaseStep, share.keys.front(), {plan_.id, token, {}, {}}, expect_done());
  }
  answered();
}

// A range that was only read gets an intent too. Followers and scans see no other locks.
void TransactionAttempt::prepare() {
  preparing_ = true;
  begin_round(&TransactionAttempt::decide);
  for (size_t share = 0; share < shares_.size(); ++share) {
    if (share != anchor_) send_share(share, expect_done());
  }
  answered();
}

void TransactionAttempt::decide() {
  if (!owner_.ended) return end(End::kAgain);
  deciding_ = true;
  send_share(anchor_, [self = shared_from_this()](std::string_view reply) { self->decided(reply); });
}

void TransactionAttempt::send_share(size_t share, ReplyDone done) {
  const RangeShare& sent = shares_[share];
  const GroupEvaluation::Part part = std::exchange(evaluation().parts()[share], {});
  const bool decides = share == anchor_;
  std::string keys, other_keys;
  append_words(keys, Argv(sent.keys).first(decides ? 1 : sent.keys.size()));
  for (size_t other = 0; other < shares_.size(); ++other) {
    if (other != share && (decides || other == anchor_)) put_bytes(other_keys, shares_[other].keys.front());
  }
  const std::string body =
      Share{decides, plan_.writer, part.last_version, keys, other_keys, part.effects.bytes(), part.notices}.encode();
  std::string version;
  if (const indexing::Catalog* indexes = evaluation().indexes()) put_varint(version, indexes->version);
  const std::string_view word = version;
  sender_.send(plan_.takes_room ? kShareStep : kShareDeletingStep, sent.keys.front(),
               {plan_.id, sent.token, body, Argv(&word, word.empty() ? 0 : 1)}, std::move(done));
}

// Forwarding has asked what became of a lost step. Where nobody could tell, the anchor may still have its decision.
// Its absence proves nothing to the origin, for the anchor forgets a decision that every range has followed.
void TransactionAttempt::decided(std::string_view reply) {
  if (reply == kStepDone) return commit();
  const Outcome outcome = outcome_of(reply);
  if (!is_indeterminate(outcome)) {
    deciding_ = false;
    note_trouble(reply);
    return end(trouble_.value_or(End::kAgain), std::string(error_));
  }
  auto told = [self = shared_from_this(), outcome, error = std::string(reply)](std::string_view decision) {
    if (decision == kCommitted && outcome == Outcome::kUnknown) return self->commit();
    if (decision == kCommitted || decision == kAborted)
      self->sender_.resolve(self->plan_.id, self->others(), resolution(decision == kCommitted), {});
    self->end(End::kUnknown, error);
  };
  sender_.send(kAskAnchorStep, shares_[anchor_].keys.front(), {plan_.id, {}, {}, {}}, std::move(told),
               loop_.now() + kAskAnchorFor);
}

void TransactionAttempt::commit() {
  if (!deciding_ || shares_.size() == 1) return end(End::kDone);
  Task resolved = plan_.awaits_all ? Task([self = shared_from_this()] { self->end(End::kDone); }) : Task();
  settlement_.commit(sender_, plan_.id, std::string(shares_[anchor_].keys.front()), others(), plan_.writer,
                     std::move(resolved));
  if (!plan_.awaits_all) end(End::kDone);
}

std::vector<std::string> TransactionAttempt::others() const {
  std::vector<std::string> keys;
  for (const RangeShare& share : shares_) {
    if (&share != &shares_[anchor_]) keys.emplace_back(share.keys.front());
  }
  return keys;
}

void TransactionAttempt::let_go() {
  for (RangeShare& share : shares_) {
    const std::string token = std::exchange(share.token, {});
    if (token.empty()) continue;
    const std::string body = preparing_ ? resolution(false) : "";
    sender_.send(preparing_ ? kResolveStep : kReleaseStep, share.keys.front(), {plan_.id, token, body, {}});
  }
}

void TransactionAttempt::end(End how, std::string_view error) {
  if (std::exchange(over_, true)) return;
  const auto self = shared_from_this();
  error_ = error;
  evaluation_->cancel();
  if (!deciding_) let_go();
  if (const Owner owner = std::exchange(owner_, {}); owner.ended)
    owner.ended(how == End::kFailed && plan_.is_group ? End::kApart : how);
  free_rows();
}

// It may have millions of rows to free. The evaluation does not come back from that.
void TransactionAttempt::free_rows() {
  if (lent_ || unanswered_ > 0 || evaluation().rows().bytes() <= kFreedOnLoopMax) return;
  lent_ = true;
  loop_.run_long_command([evaluation = evaluation_] { evaluation->rows().drop_rows(); }, [] {});
}

// ---- rounds of steps ----

void TransactionAttempt::begin_round(Next next) {
  next_ = next;
  ++unanswered_;
}

ReplyDone TransactionAttempt::expect_done() {
  ++unanswered_;
  return [self = shared_from_this()](std::string_view reply) {
    if (reply != kStepDone) self->note_trouble(reply);
    self->answered();
  };
}

void TransactionAttempt::answered() {
  if (--unanswered_ > 0 || over_) return;
  if (trouble_) return end(*trouble_, std::string(error_));
  if (++rounds_ % kRoundsInOneTurn != 0) return (this->*next_)();
  loop_.run_later([self = shared_from_this()] {
    if (!self->over_) ((*self).*(self->next_))();
  });
}

void TransactionAttempt::note_trouble(std::string_view reply) {
  const Outcome outcome = outcome_of(reply);
  if (over_ || trouble_ == End::kFailed) return;
  if (reply == kKeysTaken || reply == kLocksLost || outcome == Outcome::kRangeChanged || outcome == Outcome::kUnknown) {
    trouble_ = reply == kKeysTaken && evaluations_ > 0 ? End::kCollision : trouble_.value_or(End::kAgain);
    return;
  }
  trouble_ = End::kFailed;
  error_ = outcome == Outcome::kShortOfCopies ? kTooFewCopies : reply;
}

// ---- time ----

void TransactionAttempt::tick() {
  const Instant now = loop_.now();
  if (over_) return;
  if (run_began_ != kNever) evaluation_->time_passed(now - run_began_);
  if (plan_.runs_scripts && !preparing_ && script_began_ != kNever && now >= script_began_ + kScriptTimeMax)
    return end(End::kFailed, kScriptTimedOut);
  const Instant asked =
      shares_.empty() ? kNever : std::ranges::min(shares_ | std::views::transform(&RangeShare::asked));
  const Duration silence = now - std::min(now, asked);
  if (silence >= kSilenceMax && plan_.is_group) return end(End::kApart);
  if (silence >= (evaluations_ == 0 && !plan_.in_order ? kFirstSilenceMax : kSilenceMax) &&
      std::ranges::any_of(shares_, [](const RangeShare& share) { return !share.token.empty(); })) {
    note_trouble(kLocksLost);
    return let_go();
  }
  if (now >= renew_at_) renew();
}

// It renews its locks, and its place in the queue where it waits for further ones.
void TransactionAttempt::renew() {
  renew_at_ = loop_.now() + kLockRenewal;
  const bool may_wait = !trouble_ && loop_.now() < began_ + kAttemptsFor;
  const std::string_view body = plan_.runs_scripts && script_began_ != kNever && !preparing_ ? "script" : "";
  for (size_t share = 0; share < shares_.size() && !over_; ++share) {
    const bool awaits = may_wait && shares_[share].asked != kNever;
    if ((shares_[share].token.empty() && !awaits) || std::exchange(shares_[share].renewing, true)) continue;
    sender_.send(kRenewStep, shares_[share].keys.front(), {plan_.id, awaits ? kAwaitsLocks : "", body, {}},
                 [self = shared_from_this(), share](std::string_view reply) {
                   RangeShare& renewed = self->shares_[share];
                   renewed.renewing = false;
                   if (reply == kStepDone && renewed.asked != kNever) renewed.asked = self->loop_.now();
                   if (reply == kScriptKilled && !self->preparing_) self->end(End::kFailed, reply);
                   if (reply == kLocksLost && self->run_began_ != kNever) self->end(End::kAgain);
                 });
  }
}

}  // namespace cairn::server
