#include "server/coordination/blocking/blocked_in_range.h"

#include <algorithm>

#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/databases.h"
#include "server/commands/transaction.h"
#include "server/coordination/blocking/blocked_across.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
// The first renewal comes early, because its reply has the client's queue position, which then survives a failover.
constexpr Duration kFirstRenewal = 250 * kMillisecond;
constexpr size_t kLossesMax = 16;
constexpr std::string_view kLeaderNotAsked =
    "-CLUSTERDOWN the leader of the key's range cannot be asked; the command was not applied\r\n";

bool is_verdict(std::string_view reply, Verdict verdict) { return reply.starts_with(static_cast<char>(verdict)); }
}  // namespace

BlockedInRange::BlockedInRange(BlockedConnections& table, Shared& shared, const CommandCall& call, const Wait& wait,
                               Instant deadline)
    : BlockedCommand(table, call, deadline),
      shared_(shared),
      words_(call.argv.begin(), call.argv.end()),
      key_(ordering_key(call)),
      range_(range_router_.range_at(call).value_or(kAnyRange)),
      takes_(wait.takes()),
      renew_every_(wait.recheck_interval().value_or(kRenewEvery)) {
  ticket_ = {.client = {node_.identity.node, node_.identity.incarnation.value, call.target.id},
             .command = shared.last_attempt + 1,
             .arrival_us = arrival_us_,
             .unserved_to = known_commit_index().value};
}

storage::AppliedPosition BlockedInRange::last_applied() const {
  Replica* replica = shared_.ranges.find(range_);
  if (replica == nullptr) return {};
  return {replica->applied(), replica->tablet().applied().term};
}

LogIndex BlockedInRange::known_commit_index() const {
  return std::max(last_applied().index, range_router_.known_log(range_).value_or(KnownLog{}).commit);
}

void BlockedInRange::start_next_attempt() {
  if (ticket_.mode != BlockingTicket::Mode::kWait) return;
  if (end_) ticket_.mode = BlockingTicket::Mode::kLastTry;
  if (end_ || (under_way_ <= 1 && verdict_.empty())) return send_attempt();
  schedule_next_attempt(std::min(loop_.now() + kFirstRenewal, deadline_));
}

void BlockedInRange::send_attempt() {
  if (under_way_ == 0 && has_split(range_router_, call_.place)) return restart_as_cross_range_wait();
  if (const RangeId now = range_router_.find_range_for_key(call_.place, key_).value_or(range_);
      now != range_ && under_way_ == 0) {
    range_ = now;  // The new range has no receipts of the old one.
    ticket_.unserved_to = unsure_ ? 0 : known_commit_index().value;
  }
  if (!unsure_ && under_way_ == 0) ticket_.unserved_to = std::max(ticket_.unserved_to, known_commit_index().value);
  BlockingTicket ticket = ticket_;
  ticket.attempt = ++shared_.last_attempt;
  uint64_t& known_term = shared_.terms[range_];
  ticket.term = known_term = std::max(known_term, last_applied().term.value);
  const bool first = ticket.attempt == ticket.command;
  if (first) ticket.arrival_us = 0;
  // An earlier leader may have found nothing only because it was deposed, or because of a pop that never committed. So
  // the current leader has to check the keys itself before a timeout is reported.
  if (end_ == Unblock::kTimeout && !CAIRN_PLANTED("timeout-trusts-earlier-leader")) ticket.waited = false;
  // If the range's log is unknown here, send term 0. The leader rejects that, and replies with its term and commit
  // index.
  const auto log = range_router_.known_log(range_);
  if (first && log && log->term.value == 0 && shared_.ranges.find(range_) == nullptr) ticket.term = 0;
  if (!takes_ || (!unsure_ && under_way_ == 0)) ticket.unserved_to = BlockingTicket::kNeverServed;
  const Instant renewal = loop_.now() + (first ? std::min(kFirstRenewal, renew_every_) : renew_every_);
  schedule_next_attempt(ticket.mode == BlockingTicket::Mode::kWait ? std::min(renewal, deadline_) : kNever);
  ++under_way_;

  const std::string encoded = ticket.encode();
  const std::vector<std::string> words = words_;
  std::vector<std::string_view> argv{kAttemptCommand.name, encoded};
  argv.insert(argv.end(), words.begin(), words.end());
  CommandCall call = call_;
  call.spec = &kAttemptCommand;
  call.argv = argv;
  if (CAIRN_PLANTED("pop-loses-level")) call.target.consistency = Consistency::kDefault;
  const bool waits = ticket.mode == BlockingTicket::Mode::kWait;
  range_router_.ask(
      call, range_, while_blocked([this, term = ticket.term, attempt = ticket.attempt, waits](std::string_view reply) {
        if (waits && is_verdict(reply, Verdict::kNothing)) return on_reply_client_not_queued(attempt);
        const bool harmless = term == 0 && outcome_of(reply) == Outcome::kUnknown && !table_.stopped();
        harmless ? on_attempt_reply(attempt, verdict_text(Verdict::kAgain)) : on_attempt_reply(attempt, reply);
      }));
}

// Routes the command again, once no attempt is in flight. If an attempt's reply was lost, it may have popped an
// element, and then the command ends instead.
void BlockedInRange::restart_as_cross_range_wait() {
  if (unsure_) return finish_with_verdict();
  if (end_.value_or(Unblock::kTimeout) != Unblock::kTimeout) return finish_with_nil_or_error();
  remove_from_table();
  const std::vector<std::string_view> argv(words_.begin(), words_.end());
  const CommandCall call{call_.spec, argv, {call_.place.keyspace, kAcrossRanges}, call_.proto, call_.target};
  table_.add_and_start_first_attempt(
      std::make_shared<BlockedAcross>(table_, shared_.transactions, call, deadline_, ticket_.waited));
}

// A reply with an element ends the command at once, because its receipt stops all other attempts. Any other reply ends
// it only when no attempt can pop an element any more.
void BlockedInRange::on_attempt_reply(uint64_t attempt, std::string_view reply) {
  if (is_verdict(reply, Verdict::kReply) && !reply.substr(1).starts_with('-'))
    return unblock_with_reply(reply.substr(1));
  update_verdict_from_reply(attempt, reply);
  if (--under_way_ > 0) return;
  if (verdict_.empty() && losses_ < kLossesMax && !table_.stopped()) return send_attempt();
  finish_with_verdict();
}

// The leader needed a background thread to find nothing, as for a CLAIM among many pending entries, and so has not
// queued the client. The next renewal looks at all keys again.
void BlockedInRange::on_reply_client_not_queued(uint64_t attempt) {
  ticket_.waited = false;
  if (end_ || !verdict_.empty() || table_.stopped()) return on_attempt_reply(attempt, verdict_text(Verdict::kAgain));
  --under_way_;
}

void BlockedInRange::update_verdict_from_reply(uint64_t attempt, std::string_view reply) {
  if (is_indeterminate(outcome_of(reply))) last_before_loss_ = shared_.last_attempt;
  const bool withdrawn = is_verdict(verdict_, Verdict::kNothing);
  if (takes_ && outcome_of(reply) == Outcome::kShortOfCopies) {  // A retry would wait for the same missing replicas.
    unsure_ = true;
    verdict_ = reply;
  } else if (is_indeterminate(outcome_of(reply))) {
    if (!std::exchange(unsure_, takes_)) outcome_due_ = loop_.now() + node_.options.failures.wait_for_outcome;
    ++losses_;
    verdict_.clear();
  } else if (outcome_of(reply) == Outcome::kNotApplied && awaits_outcome()) {
    // This attempt has found no leader. Ending now would leave open whether the lost one has taken an element.
  } else if (is_verdict(reply, Verdict::kUnknown) && !unsure_) {
    // The leader cannot tell whether an earlier attempt popped. But no reply was lost, so this node can, and says so in
    // its next attempt.
    ++losses_;
  } else if (outcome_of(reply) == Outcome::kRangeChanged) {
    if (!withdrawn) verdict_.clear();
  } else if (is_verdict(reply, Verdict::kAgain)) {
    if (!withdrawn) verdict_.clear();
    Decoder in(reply.substr(1));
    if (in.at_end()) return;  // A newer attempt has reached the leader first.
    ticket_.unserved_to = std::max(ticket_.unserved_to, in.varint());
    ticket_.arrival_us = in.varint();
    ticket_.waited = true;
    losses_ = 0;
    // The leader has queued this attempt. So it knows that no earlier one has taken an element, and lets none run.
    if (attempt > last_before_loss_ && !CAIRN_PLANTED("doubt-outlasts-failover")) unsure_ = false;
  } else if (is_verdict(reply, Verdict::kTerm)) {
    shared_.terms[range_] = std::max(shared_.terms[range_], Decoder(reply.substr(1)).varint());
    if (const auto log = range_router_.known_log(range_); log && log->term.value == 0)
      range_router_.learn_log({range_, Term{shared_.terms[range_]}, log->commit});
  } else if (is_verdict(reply, Verdict::kIds)) {
    std::vector<std::string_view> ids;
    if (!read_words(reply.substr(1), ids) || ids.size() > words_.size() || std::exchange(ticket_.waited, true)) return;
    std::ranges::copy_backward(ids, words_.end());
  } else if (!withdrawn) {
    // A leader looks at its fence only when it knows that no earlier attempt has taken an element.
    if (attempt > last_before_loss_ && is_error(reply, kFenced)) unsure_ = false;
    verdict_ = reply;
  }
}

bool BlockedInRange::awaits_outcome() const {
  return unsure_ && loop_.now() < outcome_due_ && ticket_.mode != BlockingTicket::Mode::kWithdraw &&
         end_.value_or(Unblock::kTimeout) == Unblock::kTimeout;
}

void BlockedInRange::finish_with_verdict() {
  if (is_verdict(verdict_, Verdict::kReply))
    return unblock_or_follow_keys(std::string_view(verdict_).substr(1), words_);
  if (outcome_of(verdict_) == Outcome::kShortOfCopies) return unblock_with_reply(verdict_);
  if (is_verdict(verdict_, Verdict::kNothing)) return finish_with_nil_or_error();
  if (unsure_ || is_verdict(verdict_, Verdict::kUnknown)) return unblock_with_reply(kNobodyTells);
  unblock_or_follow_keys(verdict_.empty() ? kLeaderNotAsked : verdict_, words_);
}

void BlockedInRange::withdraw_wait_on_disconnect() {
  if (std::exchange(ticket_.mode, BlockingTicket::Mode::kWithdraw) != BlockingTicket::Mode::kWithdraw) send_attempt();
}

}  // namespace cairn::server
