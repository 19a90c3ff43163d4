#include "server/routing/forward/in_doubt_resolver.h"

#include <algorithm>
#include <array>

#include "server/call/internal_commands.h"
#include "server/call/outcome.h"

namespace cairn::server {
namespace {
constexpr Duration kAskAgainAfter = 5 * kMillisecond;
constexpr Duration kAskAgainPastDeadline = 50 * kMillisecond;
constexpr Duration kPatienceWhileItRuns = 2 * kSecond;

bool reply_has_write_status(const ReplyHead& head, WriteStatus status) {
  return head.type == ':' && head.number == static_cast<int64_t>(status);
}
}  // namespace

void InDoubtResolver::schedule_outcome_query(InDoubtQuery query) {
  loop_.run_later(
      [this, shared = std::make_shared<const InDoubtQuery>(std::move(query))] { query_write_outcome(shared); });
}

void InDoubtResolver::query_write_outcome(const Shared& query) {
  const bool is_late = loop_.now() >= query->deadline;
  if (is_late && !(query->is_awaited && query->is_awaited())) return query->done(WriteStatus::kCannotTell, {});
  const std::string write = query->doubt.encode();
  const std::array<std::string_view, 2> argv{kOutcomeCommand.name, write};
  ask_({&kOutcomeCommand, argv, {}, 2, {{}, query->consistency}}, query->range, is_late ? kNever : query->deadline,
       [this, query](std::string_view reply) { report_outcome_or_retry(query, reply); });
}

void InDoubtResolver::ask_again(const Shared& query) {
  loop_.run_after(loop_.now() < query->deadline ? kAskAgainAfter : kAskAgainPastDeadline,
                  [this, query] { query_write_outcome(query); });
}

void InDoubtResolver::report_outcome_or_retry(const Shared& query, std::string_view reply) {
  const Outcome outcome = outcome_of(reply);
  if (outcome == Outcome::kShortOfCopies) return query->done(WriteStatus::kApplied, reply);
  const ReplyHead head = take_head(reply);
  if (head.type == '$') return query->done(WriteStatus::kApplied, head.text);
  if (reply_has_write_status(head, WriteStatus::kNotApplied)) return query->done(WriteStatus::kNotApplied, {});
  if (reply_has_write_status(head, WriteStatus::kNotYet) &&
      !query->only_fences) {  // Forwarding limits the time that the write itself may take
    InDoubtQuery longer = *query;
    longer.deadline = std::max(longer.deadline, loop_.now() + kPatienceWhileItRuns);
    return ask_again(std::make_shared<const InDoubtQuery>(std::move(longer)));
  }
  if (outcome == Outcome::kUnknown || outcome == Outcome::kNotApplied) return ask_again(query);
  if (const auto heir = outcome == Outcome::kRangeChanged && query->find_heir ? query->find_heir() : std::nullopt) {
    // This node's map may still name the range that has merged. A leader of that one cannot answer for an heir.
    if (*heir == query->range) return ask_again(query);
    InDoubtQuery moved = *query;
    if (moved.doubt.merged.value == 0) moved.doubt.merged = query->range;
    moved.range = *heir;
    return ask_again(std::make_shared<const InDoubtQuery>(std::move(moved)));
  }
  query->done(WriteStatus::kCannotTell, {});
}

}  // namespace cairn::server
