#include "server/cluster/clients/blocked_clients.h"

#include <algorithm>

#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/cluster/clients/blocked_across.h"
#include "server/cluster/ranges/ranges.h"
#include "server/commands/transaction.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
// The answer to a renewal brings the client's place in the queue, which it keeps under the next leader.
constexpr Duration kFirstRenewal = 250 * kMillisecond;
constexpr size_t kLossesMax = 16;

bool is_verdict(std::string_view reply, Verdict verdict) { return reply.starts_with(static_cast<char>(verdict)); }
}  // namespace

void BlockedClients::add(const ClientId& client, const CommandCall& call, const Wait& wait, RangeId range) {
  last_arrival_us_ =
      std::max(last_arrival_us_ + 1, loop_.own_clock().wall_ms() * 1000);  // the clock counts milliseconds
  Blocked& blocked = blocked_[client.session];
  blocked.ticket = {.client = client,
                    .command = last_attempt_ + 1,
                    .arrival_us = last_arrival_us_,
                    .unserved_to = committed(range).value};
  blocked.words.assign(call.argv.begin(), call.argv.end());
  blocked.call = {&kAttemptCommand, {}, call.place, call.proto, call.target};
  blocked.key = ordering_key(call);
  blocked.range = range;
  blocked.takes = wait.takes();
  blocked.deadline = deadline_in(wait.timeout_ms, loop_.now());
  send(blocked);
}

storage::AppliedPosition BlockedClients::last_applied(RangeId range) const {
  Replica* replica = ranges_.find(range);
  if (replica == nullptr) return {};
  return {replica->applied(), replica->tablet().applied().term};
}

LogIndex BlockedClients::committed(RangeId range) const {
  return std::max(last_applied(range).index, range_router_.known_log(range).value_or(KnownLog{}).commit);
}

// `blocked` may be gone afterwards.
void BlockedClients::send(Blocked& blocked) {
  if (blocked.under_way == 0 && range_router_.has_split(blocked.call.place)) return hand_over(blocked);
  if (const RangeId now = range_router_.range_at(blocked.call.place, blocked.key).value_or(blocked.range);
      now != blocked.range && blocked.under_way == 0) {
    blocked.range = now;  // it has no receipts of the range that it came from
    blocked.ticket.unserved_to = blocked.unsure ? 0 : committed(now).value;
  }
  if (!blocked.unsure && blocked.under_way == 0)
    blocked.ticket.unserved_to = std::max(blocked.ticket.unserved_to, committed(blocked.range).value);
  Ticket ticket = blocked.ticket;
  ticket.attempt = ++last_attempt_;
  uint64_t& term = terms_[blocked.range];
  ticket.term = term = std::max(term, last_applied(blocked.range).term.value);
  const bool first = ticket.attempt == ticket.command;
  if (first) ticket.arrival_us = 0;
  // No leader has the term 0. With its own it tells its commit.
  const auto log = range_router_.known_log(blocked.range);
  if (first && log && log->term.value == 0 && ranges_.find(blocked.range) == nullptr) ticket.term = 0;
  if (!blocked.takes || (!blocked.unsure && blocked.under_way == 0)) ticket.unserved_to = Ticket::kNeverServed;
  const Instant renewal = loop_.now() + (first ? kFirstRenewal : kRenewEvery);
  schedule(blocked, ticket.mode == Ticket::Mode::kWait ? std::min(renewal, blocked.deadline) : kNever);
  ++blocked.under_way;

  const std::string encoded = ticket.encode();
  const std::vector<std::string> words = blocked.words;
  std::vector<std::string_view> argv{kAttemptCommand.name, encoded};
  argv.insert(argv.end(), words.begin(), words.end());
  CommandCall call = blocked.call;
  call.argv = argv;
  if (CAIRN_PLANTED("pop-loses-level")) call.target.consistency = Consistency::kDefault;
  range_router_.ask(call, blocked.range, [this, ticket, again = verdict_text(Verdict::kAgain)](std::string_view reply) {
    const bool harmless = ticket.term == 0 && outcome_of(reply) == Outcome::kUnknown && !stopped_;
    answered(ticket.client.session, ticket.command, harmless ? again : reply);
  });
}

// No attempt is under way. One whose answer was lost may have taken an element, and then the command must not run
// again.
void BlockedClients::hand_over(Blocked& blocked) {
  if (blocked.unsure) return finish(blocked, last_word(blocked));
  if (blocked.ticket.mode == Ticket::Mode::kWithdraw || blocked.reason != Unblock::kTimeout) {
    blocked.verdict = verdict_text(Verdict::kNothing);
    return finish(blocked, last_word(blocked));
  }
  schedule(blocked, kNever);
  const Blocked left = std::move(blocked_.extract(blocked.ticket.client.session).mapped());
  const std::vector<std::string_view> argv(left.words.begin(), left.words.end());
  across_.add(
      {find_command(argv[0]), argv, {left.call.place.keyspace, kAcrossRanges}, left.call.proto, left.call.target},
      left.deadline, left.ticket.waited);
}

// An element ends the command at once, for its receipt stops all other attempts. Everything else ends it only when no
// attempt can take an element any more.
void BlockedClients::answered(uint64_t session, uint64_t command, std::string_view reply) {
  const auto found = blocked_.find(session);
  if (found == blocked_.end() || found->second.ticket.command != command) return;
  Blocked& blocked = found->second;
  if (is_verdict(reply, Verdict::kReply) && !reply.substr(1).starts_with('-')) return finish(blocked, reply.substr(1));
  take_note(blocked, reply);
  if (--blocked.under_way > 0) return;
  if (blocked.verdict.empty() && blocked.losses < kLossesMax && !stopped_) return send(blocked);
  finish(blocked, last_word(blocked));
}

void BlockedClients::take_note(Blocked& blocked, std::string_view reply) {
  const bool withdrawn = is_verdict(blocked.verdict, Verdict::kNothing);
  if (blocked.takes &&
      outcome_of(reply) == Outcome::kShortOfCopies) {  // another attempt would wait for the same copies
    blocked.unsure = true;
    blocked.verdict = reply;
  } else if (is_indeterminate(outcome_of(reply))) {
    blocked.unsure = blocked.takes;
    ++blocked.losses;
    blocked.verdict.clear();
  } else if (is_verdict(reply, Verdict::kUnknown) && !blocked.unsure) {
    // No answer was lost, so the other attempts tell what the leader cannot. The next one says so.
    ++blocked.losses;
  } else if (outcome_of(reply) == Outcome::kRangeChanged) {
    if (!withdrawn) blocked.verdict.clear();
  } else if (is_verdict(reply, Verdict::kAgain)) {
    if (!withdrawn) blocked.verdict.clear();
    Decoder in(reply.substr(1));
    if (in.at_end()) return;  // the attempt was overtaken
    blocked.ticket.unserved_to = std::max(blocked.ticket.unserved_to, in.varint());
    blocked.ticket.arrival_us = in.varint();
    blocked.ticket.waited = true;
    blocked.losses = 0;
  } else if (is_verdict(reply, Verdict::kTerm)) {
    terms_[blocked.range] = std::max(terms_[blocked.range], Decoder(reply.substr(1)).varint());
    if (const auto log = range_router_.known_log(blocked.range); log && log->term.value == 0)
      range_router_.learn_log({blocked.range, Term{terms_[blocked.range]}, log->commit});
  } else if (is_verdict(reply, Verdict::kIds)) {
    std::vector<std::string_view> ids;
    if (!read_words(reply.substr(1), ids) || ids.size() > blocked.words.size() ||
        std::exchange(blocked.ticket.waited, true))
      return;
    std::ranges::copy_backward(ids, blocked.words.end());
  } else if (!withdrawn) {
    blocked.verdict = reply;
  }
}

std::string BlockedClients::last_word(const Blocked& blocked) {
  if (is_verdict(blocked.verdict, Verdict::kReply)) return blocked.verdict.substr(1);
  if (outcome_of(blocked.verdict) == Outcome::kShortOfCopies) return blocked.verdict;
  std::string text;
  RespWriter reply(text, blocked.call.proto);
  if (is_verdict(blocked.verdict, Verdict::kNothing)) {
    blocked.reason == Unblock::kTimeout ? reply.null_array()
                                        : reply.error(blocked.reason == Unblock::kError ? kUnblocked : kClientClosed);
  } else if (blocked.unsure || is_verdict(blocked.verdict, Verdict::kUnknown)) {
    reply.error("INDETERMINATE the request may have been applied: its leader was lost, and no other one can tell");
  } else if (blocked.verdict.empty()) {
    reply.error("CLUSTERDOWN the leader of the key's range cannot be asked; the command was not applied");
  } else {
    reply.raw(blocked.verdict);
  }
  return text;
}

void BlockedClients::finish(Blocked& blocked, std::string_view reply) {
  const ReplyTarget target = blocked.call.target;
  schedule(blocked, kNever);
  blocked_.erase(target.id);
  range_router_.deliver(target, reply);
}

bool BlockedClients::unblock(uint64_t session, Unblock reason) {
  const auto found = blocked_.find(session);
  if (found == blocked_.end() || stopped_) return false;
  Blocked& blocked = found->second;
  const bool waits = blocked.ticket.mode == Ticket::Mode::kWait;
  if (reason == Unblock::kClosed) {
    blocked.reason = reason;
    blocked.ticket.mode = Ticket::Mode::kWithdraw;
    if (waits) send(blocked);
  } else if (waits) {  // in the next turn: another connection's command is running
    blocked.reason = reason;
    blocked.deadline = loop_.now();
    schedule(blocked, blocked.deadline);
  }
  return waits;
}

void BlockedClients::schedule(Blocked& blocked, Instant due) {
  const uint64_t session = blocked.ticket.client.session;
  due_.erase({std::exchange(blocked.due, due), session});
  if (due != kNever) due_.emplace(due, session);
  arm();
}

void BlockedClients::arm() {
  if (due_.empty() || due_.begin()->first >= armed_) return;
  armed_ = due_.begin()->first;
  loop_.run_after(armed_ - std::min(armed_, loop_.now()), [this, at = armed_] {
    if (at == armed_) time_reached();
  });
}

void BlockedClients::time_reached() {
  const Instant now = loop_.now();
  while (!due_.empty() && due_.begin()->first <= now) {
    Blocked& blocked = blocked_.at(due_.begin()->second);
    const bool over = now >= blocked.deadline;
    if (over) blocked.ticket.mode = Ticket::Mode::kLastTry;
    if (over || (blocked.under_way == 1 && blocked.verdict.empty())) {
      send(blocked);
    } else {
      schedule(blocked, std::min(now + kFirstRenewal, blocked.deadline));
    }
  }
  armed_ = kNever;
  arm();
}

}  // namespace cairn::server
