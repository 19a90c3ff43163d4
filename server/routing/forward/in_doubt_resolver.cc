#include "server/routing/forward/in_doubt_resolver.h"

#include <algorithm>
#include <array>

#include "server/call/internal_commands.h"
#include "server/call/outcome.h"

namespace cairn::server {
namespace {
constexpr Duration kAskAgainAfter = 5 * kMillisecond;
constexpr Duration kPatienceWhileItRuns = 2 * kSecond;

bool says(const ReplyHead& head, WriteStatus status) {
  return head.type == ':' && head.number == static_cast<int64_t>(status);
}
}  // namespace

void InDoubtResolver::begin(InDoubtQuery query) {
  loop_.run_later([this, shared = std::make_shared<const InDoubtQuery>(std::move(query))] { ask(shared); });
}

void InDoubtResolver::ask(const Shared& query) {
  if (loop_.now() >= query->deadline) return query->done(WriteStatus::kCannotTell, {});
  const std::string write = query->doubt.encode();
  const std::array<std::string_view, 2> argv{kOutcomeCommand.name, write};
  ask_({&kOutcomeCommand, argv, {}, 2, {{}, query->consistency}}, query->range, query->deadline,
       [this, query](std::string_view reply) { answered(query, reply); });
}

void InDoubtResolver::answered(const Shared& query, std::string_view reply) {
  const Outcome outcome = outcome_of(reply);
  if (outcome == Outcome::kShortOfCopies) return query->done(WriteStatus::kApplied, reply);
  const ReplyHead head = take_head(reply);
  if (head.type == '$') return query->done(WriteStatus::kApplied, head.text);
  if (says(head, WriteStatus::kNotApplied)) return query->done(WriteStatus::kNotApplied, {});
  if (says(head, WriteStatus::kNotYet) &&
      !query->only_fences) {  // Forwarding limits the time that the write itself may take
    InDoubtQuery longer = *query;
    longer.deadline = std::max(longer.deadline, loop_.now() + kPatienceWhileItRuns);
    return void(
        loop_.run_after(kAskAgainAfter, [this, next = std::make_shared<const InDoubtQuery>(longer)] { ask(next); }));
  }
  if (outcome == Outcome::kUnknown || outcome == Outcome::kNotApplied)
    return void(loop_.run_after(kAskAgainAfter, [this, query] { ask(query); }));
  query->done(WriteStatus::kCannotTell, {});
}

}  // namespace cairn::server
