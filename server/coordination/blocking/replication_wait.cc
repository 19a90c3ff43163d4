#include "server/coordination/blocking/replication_wait.h"

#include <algorithm>

#include "server/call/internal_commands.h"
#include "server/call/outcome.h"
#include "server/replica/range_status.h"

namespace cairn::server {
namespace {
constexpr Duration kPollPauseMax = 100 * kMillisecond;
}

ReplicationWait::ReplicationWait(BlockedConnections& table, const ReplyTarget& target, const CopyRequest& request,
                                 const Places& ranges)
    : BlockedCommand(table, {nullptr, {}, {}, 2, target}, kNever), request_(request) {
  deadline_ = deadline_in(request.timeout_ms, loop_.now());
  for (const auto& [place, key] : ranges)
    ranges_.push_back({place,
                       key,
                       range_router_.find_range_for_key(place, key).value_or(kAnyRange),
                       {},
                       request.certain,
                       !request.early});
}

void ReplicationWait::start_next_attempt() {
  if (end_) return end_ == Unblock::kError ? finish_with_nil_or_error() : reply_with_replica_count();
  const Duration pause = std::exchange(pause_, std::clamp(2 * pause_, kMillisecond, kPollPauseMax));
  schedule_next_attempt(std::min(loop_.now() + pause, deadline_));
  if (pause == 0 || unanswered_ > 0) return;
  unanswered_ = ranges_.size();
  for (Range& range : ranges_) {
    range_router_.send_command_to_leader(
        kRangeStatusCommand, range.id,
        while_blocked([this, &range](std::string_view reply) { record_status_and_reply_if_done(range, reply); }));
  }
}

void ReplicationWait::record_status_and_reply_if_done(Range& range, std::string_view reply) {
  if (const std::optional<RangeId> merged = range_router_.find_range_for_key(range.place, range.key);
      outcome_of(reply) == Outcome::kRangeChanged && merged) {
    range.id = *merged;
    range.wanted = {};
  }
  if (const auto status = decode_bulk<RangeStatus>(reply)) {
    if (range.wanted.value == 0)
      range.wanted = request_.early ? status->consensus.last_index : status->consensus.commit;
    range.committed = status->consensus.commit >= range.wanted;
    range.followers =
        std::ranges::count_if(status->consensus.peers, [&](const auto& peer) { return peer.match >= range.wanted; });
  }
  if (--unanswered_ == 0 && (committed() || !request_.needs_local) && followers() >= request_.followers)
    reply_with_replica_count();
}

void ReplicationWait::reply_with_replica_count() {
  std::string text;
  RespWriter reply(text, 2);
  request_.answer(followers(), reply, committed());
  unblock_with_reply(text);
}

}  // namespace cairn::server
