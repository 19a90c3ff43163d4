#include "server/cluster/forward/in_doubt_resolver.h"

#include <algorithm>
#include <array>

#include "server/call/internal_commands.h"
#include "server/call/outcome.h"

namespace cairn::server {
namespace {
constexpr Duration kAskAgainAfter = 5 * kMillisecond;
constexpr Duration kPatienceWhileItRuns = 2 * kSecond;

bool says(const ReplyHead& head, WriteStatus finding) {
  return head.type == ':' && head.number == static_cast<int64_t>(finding);
}
}  // namespace

void InDoubtResolver::begin(InDoubtQuery inquiry) {
  loop_.run_later([this, shared = std::make_shared<const InDoubtQuery>(std::move(inquiry))] { ask(shared); });
}

void InDoubtResolver::ask(const Shared& inquiry) {
  if (loop_.now() >= inquiry->deadline) return inquiry->done(WriteStatus::kCannotTell, {});
  const std::string doubt = inquiry->doubt.encode();
  const std::array<std::string_view, 2> argv{kOutcomeCommand.name, doubt};
  ask_({&kOutcomeCommand, argv, {}, 2, {{}, inquiry->consistency}}, inquiry->range, inquiry->deadline,
       [this, inquiry](std::string_view reply) { answered(inquiry, reply); });
}

void InDoubtResolver::answered(const Shared& inquiry, std::string_view reply) {
  const Outcome outcome = outcome_of(reply);
  if (outcome == Outcome::kShortOfCopies) return inquiry->done(WriteStatus::kApplied, reply);
  const ReplyHead head = take_head(reply);
  if (head.type == '$') return inquiry->done(WriteStatus::kApplied, head.text);
  if (says(head, WriteStatus::kNotApplied)) return inquiry->done(WriteStatus::kNotApplied, {});
  if (says(head, WriteStatus::kNotYet)) {  // Forwarding limits the time that the write itself may take
    InDoubtQuery longer = *inquiry;
    longer.deadline = std::max(longer.deadline, loop_.now() + kPatienceWhileItRuns);
    return void(
        loop_.run_after(kAskAgainAfter, [this, next = std::make_shared<const InDoubtQuery>(longer)] { ask(next); }));
  }
  if (outcome == Outcome::kUnknown || outcome == Outcome::kNotApplied)
    return void(loop_.run_after(kAskAgainAfter, [this, inquiry] { ask(inquiry); }));
  inquiry->done(WriteStatus::kCannotTell, {});
}

}  // namespace cairn::server
