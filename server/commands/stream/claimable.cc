#include "server/commands/stream/claimable.h"

#include <algorithm>
#include <utility>

namespace cairn::server {
namespace {

constexpr uint64_t kClaimCandidates = 256;  // The longest idle deliveries are chosen among at least this many.

// Adds deliveries to `found` until it has `limit`. Returns the highest id that it has added.
StreamId collect_claimable(Stream& stream, Group& group, Group::Filter filter, uint64_t limit,
                           std::vector<Delivery>& found) {
  Call& call = stream.rows.call();
  StreamId highest = kLowestId;
  for (bool more = filter.low <= filter.high; more && found.size() < limit && call.ok();) {
    std::vector<Delivery> page = group.list_pending_entries(filter);
    more = page.size() == filter.limit && page.back().id != filter.high;
    if (more) filter.low = page.back().id.next();
    std::ranges::stable_sort(page, {}, &Delivery::time_ms);
    for (size_t i = 0; i < page.size() && found.size() < limit; ++i) {
      if (!stream.read_entry_fields(page[i].id) && call.ok()) continue;
      highest = std::max(highest, page[i].id);
      found.push_back(std::move(page[i]));
    }
  }
  return highest;
}

}  // namespace

Claimable find_claimable(Stream& stream, Group& group, uint64_t idle_ms, uint64_t limit) {
  const bool is_large = group.pending().count > kClaimCandidates;
  const ClaimSearch last = is_large ? group.load_claim_search_cursor() : ClaimSearch();
  if (stream.size() == 0 || group.age_ms(last.oldest_ms) < idle_ms) return {};

  Claimable found;
  uint64_t oldest_ms = stream.rows.call().ctx.rows.now_ms();
  const auto collect = [&](StreamId low, StreamId high) {
    const Group::Filter filter{.low = std::max(low, stream.first_id()),
                               .high = high,
                               .limit = std::max(limit, kClaimCandidates),
                               .idle_ms = idle_ms,
                               .oldest_skipped_ms = &oldest_ms};
    return collect_claimable(stream, group, filter, limit, found.deliveries);
  };
  StreamId reached = last.after == kHighestId ? kLowestId : collect(last.after.next(), kHighestId);
  if (found.deliveries.size() < limit) reached = collect(kLowestId, last.after);
  const bool has_seen_all = found.deliveries.size() < limit;
  if (is_large) found.next_search = has_seen_all ? ClaimSearch{oldest_ms} : ClaimSearch{last.oldest_ms, reached};
  return found;
}

}  // namespace cairn::server
