#include "server/cluster/clients/copy_waits.h"

#include <algorithm>

#include "server/call/internal_commands.h"
#include "server/call/outcome.h"

namespace cairn::server {
namespace {
constexpr Duration kPollPauseMax = 100 * kMillisecond;
}

int64_t CopyWaits::Waiting::followers() const {
  return std::ranges::min_element(ranges, {}, &Range::followers)->followers;
}

bool CopyWaits::Waiting::committed() const { return std::ranges::all_of(ranges, &Range::committed); }

void CopyWaits::add(const ReplyTarget& target, const CopyRequest& request, const Places& ranges) {
  const auto waiting = waiting_[target.id] =
      std::make_shared<Waiting>(Waiting{target, request, deadline_in(request.timeout_ms, loop_.now()), {}});
  for (const auto& [place, key] : ranges)
    waiting->ranges.push_back(
        {place, key, range_router_.range_at(place, key).value_or(kAnyRange), {}, request.certain, !request.early});
  after(0, waiting);
}

bool CopyWaits::unblock(uint64_t session, Unblock reason) {
  const auto found = waiting_.find(session);
  if (found != waiting_.end()) after(0, found->second, reason);
  return found != waiting_.end();
}

void CopyWaits::after(Duration delay, const std::shared_ptr<Waiting>& waiting, std::optional<Unblock> end) {
  loop_.run_after(delay, [this, weak = std::weak_ptr(waiting), end] {
    if (const auto still = weak.lock()) end ? finish(*still, *end) : poll(still);
  });
}

void CopyWaits::poll(const std::shared_ptr<Waiting>& waiting) {
  const Instant now = loop_.now();
  if (now >= waiting->deadline) return finish(*waiting, Unblock::kTimeout);
  after(std::min(waiting->pause, waiting->deadline - now), waiting);
  waiting->pause = std::min(2 * waiting->pause, kPollPauseMax);
  if (waiting->asked > 0) return;
  waiting->asked = waiting->ranges.size();
  for (size_t number = 0; number < waiting->ranges.size(); ++number) {
    range_router_.ask_leader(kRangeStatusCommand, waiting->ranges[number].id,
                             [this, weak = std::weak_ptr(waiting), number](std::string_view reply) {
                               if (const auto still = weak.lock()) heard(*still, number, reply);
                             });
  }
}

void CopyWaits::heard(Waiting& waiting, size_t number, std::string_view reply) {
  Range& known = waiting.ranges[number];
  if (const std::optional<RangeId> merged = range_router_.range_at(known.place, known.key);
      outcome_of(reply) == Outcome::kRangeChanged && merged) {
    known.id = *merged;
    known.wanted = {};
  }
  if (const auto status = decode_bulk<RangeStatus>(reply)) {
    if (known.wanted.value == 0)
      known.wanted = waiting.request.early ? status->consensus.last_index : status->consensus.commit;
    known.committed = status->consensus.commit >= known.wanted;
    known.followers =
        std::ranges::count_if(status->consensus.peers, [&](const auto& peer) { return peer.match >= known.wanted; });
  }
  const bool local = waiting.committed() || !waiting.request.needs_local;
  if (--waiting.asked == 0 && local && waiting.followers() >= waiting.request.followers)
    finish(waiting, Unblock::kTimeout);
}

void CopyWaits::finish(const Waiting& waiting, Unblock reason) {
  std::string text;
  RespWriter reply(text, 2);
  reason == Unblock::kError ? reply.error(kUnblocked)
                            : waiting.request.answer(waiting.followers(), reply, waiting.committed());
  waiting_.erase(waiting.target.id);
  range_router_.deliver(waiting.target, text);
}

}  // namespace cairn::server
