// Which batches run together in a group, and which wait for another group.
#include <algorithm>
#include <ranges>
#include <set>

#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/coordination/transactions/transaction_groups.h"
#include "server/ranges/ranges.h"
#include "server/session/hub.h"
#include "sharding/range_orders.h"

namespace cairn::server {
namespace {

constexpr size_t kClaimsMax = 128;  // The most keys that one transaction claims for its group.
// The followers of a mixed group claim no keys, so under load another such group may always be ahead of them. A batch
// that has met this many groups gets precedence.
constexpr uint32_t kGroupsMetMax = 6;
// On a busy node, small MSETs and DELs collect in a mixed group. It starts when another group ends, when it is full, or
// after kMixedWaitMax.
constexpr size_t kMixedMembersMax = 32;
constexpr Duration kMixedWaitMax = 2 * kMillisecond;
// A wide write costs two log entries in every range, which is more than its keys cost. The clients of one commit send
// their next writes at about the same time. So for a while after such a write has met another one, the first
// waits briefly for the others.
constexpr Duration kCrowdedFor = 100 * kMillisecond, kWaitForOtherWideWrites = 200 * kMicrosecond;

}  // namespace

// A tracking client must get its invalidations together with its reply, which needs a commit of its own.
bool TransactionGroups::can_join_other_connections(const TransactionBatch& batch) const {
  const PendingTransaction& first = batch.members.front();
  return !batch.only_reads() && first.batch_max > 1 && first.can_share_commit() &&
         (batch.origin || !hub_.listeners.tracking.tracks(first.command.target().id));
}

// Writes that use every range depend on the same quorums, so they lose nothing by failing together.
bool TransactionGroups::is_wide_write(const TransactionBatch& batch) const {
  if (batch.members.size() > 1 || !ignores_string_values(*batch.first().spec()) || !batch.has_many_keys()) return false;
  const TransactionStepSender sender(ranges_, router_, batch.keyspace(), node_);
  const size_t all = ranges_.map().spans(batch.keyspace()).size();
  std::set<RangeId> used;
  bool stays_in_keyspace = true;
  batch.for_each_named_key([&](std::string_view key) {
    stays_in_keyspace = stays_in_keyspace && hub_.keyspaces.stays_in(batch.keyspace(), key);
    if (const std::optional<RangeId> range = used.size() < all ? sender.range_of(key) : std::nullopt)
      used.insert(*range);
  });
  return stays_in_keyspace && all > 1 && used.size() == all;
}

bool TransactionGroups::has_wide_group() const {
  const auto is_wide = [](const Group& group) { return !group.batches.empty() && group.batches.front().is_wide; };
  return std::ranges::any_of(groups_ | std::views::values, is_wide);
}

void TransactionGroups::run(TransactionBatch batch) {
  batch.is_wide = batch.held_up == kNever && can_join_other_connections(batch) && is_wide_write(batch);
  if (batch.is_wide && has_wide_group()) crowded_until_ = loop_.now() + kCrowdedFor;
  if (const Group* fresh = join_or_add_group(std::move(batch))) start_attempt(fresh->number);
}

TransactionGroups::Group* TransactionGroups::join_or_add_group(TransactionBatch batch) {
  const bool joins = can_join_other_connections(batch);
  Group* ahead = joins ? find_group_with_key_of(batch) : nullptr;
  if (ahead == nullptr) {
    if (joins && try_to_mix(batch)) return nullptr;
    Group& group = add_group();
    if (joins) claim_keys(group, batch);
    group.batches.push_back(std::move(batch));
    return &group;
  }
  if (++batch.groups_met > kGroupsMetMax) {
    batch.is_wide = false;
    if (ahead->mixed_on) return &add_group_with_precedence(std::move(batch));
  }
  // Long pipelines and wide writes overlap by chance, which must not keep them from mixing.
  if (batch.is_wide || (batch.is_run && ahead->mixed_on)) {
    if (ahead->number != mixed_group_ || !try_to_mix(batch)) ahead->followers.push_back(std::move(batch));
    return nullptr;
  }
  batch.held_up = loop_.now();
  hot_keys_.count_conflict(batch, batch.held_up);
  const bool gathers = ahead->attempts == 0 && ahead->followers.empty() &&
                       count_members(ahead->batches) + batch.members.size() <= ahead->members_max &&
                       (!ahead->mixed_on || fits_mixed_group(*ahead, batch));
  // Later commands on the other keys of this batch then join the group too, and do not conflict with it.
  if (gathers || (batch.has_many_keys() && !ahead->mixed_on)) claim_keys(*ahead, batch);
  (gathers ? ahead->batches : ahead->followers).push_back(std::move(batch));
  return nullptr;
}

// The group waits in the leaders' lock queues. It takes over the claims on its keys, so that later batches follow it.
TransactionGroups::Group& TransactionGroups::add_group_with_precedence(TransactionBatch batch) {
  Group& group = add_group();
  group.in_order = true;
  batch.held_up = std::min(batch.held_up, loop_.now());
  batch.for_each_named_key([&](std::string_view key) { claims_.erase(hash_of_key(batch.keyspace(), key)); });
  claim_keys(group, batch);
  group.batches.push_back(std::move(batch));
  return group;
}

TransactionGroups::Group* TransactionGroups::find_group_with_key_of(TransactionBatch& batch) {
  if (claims_.empty()) return nullptr;
  Group* found = nullptr;
  batch.for_each_named_key([&](std::string_view key) {
    // The batch could join the group that has not started, but must not bring it a key of a running one.
    const bool goes_on = found == nullptr || found->number == mixed_group_;
    const auto claim = goes_on ? claims_.find(hash_of_key(batch.keyspace(), key)) : claims_.end();
    if (claim == claims_.end() || groups_.at(claim->second).batches.front().keyspace() != batch.keyspace()) return;
    found = &groups_.at(claim->second);
    batch.contested_key = key;
  });
  return found;
}

// Returns the nodes that have the replicas of the batch's ranges, or nothing if it must not mix with unrelated batches.
// A small MSET or DEL costs little besides its steps, of which a group needs only three in each range. But the members
// of a group fail together. So all their ranges must be led here, and must lose their quorums to the same failures.
// Wide writes all need the same ranges, so they get an empty list, which matches only that of another wide write.
std::optional<TransactionGroups::Nodes> TransactionGroups::nodes_for_mixing(const TransactionBatch& batch) const {
  if (batch.is_wide) return Nodes();
  if (batch.members.size() > 1 || !ignores_string_values(*batch.first().spec()) || batch.has_many_keys())
    return std::nullopt;
  const TransactionStepSender sender(ranges_, router_, batch.keyspace(), node_);
  const sharding::RangeDescriptor* first = nullptr;
  bool can_mix = true, has_several_ranges = false;
  batch.for_each_named_key([&](std::string_view key) {
    const std::optional<RangeId> range =
        can_mix && hub_.keyspaces.stays_in(batch.keyspace(), key) ? sender.range_of(key) : std::nullopt;
    const sharding::RangeDescriptor* row = range ? node_.directory.find_range(*range) : nullptr;
    if (first == nullptr) first = row;
    const auto node_of = &sharding::Members::value_type::first;
    can_mix = row != nullptr && row->joining.empty() && sender.local_participant(range) != nullptr &&
              std::ranges::equal(row->members, first->members, {}, node_of, node_of);
    has_several_ranges = has_several_ranges || row != first;
  });
  // An attempt with a single range would wait for its locks.
  return can_mix && has_several_ranges ? std::optional(sharding::nodes_of(first->members)) : std::nullopt;
}

// Returns the first range of the batch, or with `nodes` the first one that has its replicas on exactly those.
const sharding::RangeDescriptor* TransactionGroups::find_range_of(const TransactionBatch& batch,
                                                                  const std::optional<Nodes>& nodes) const {
  for (const PendingTransaction& member : batch.members) {
    const std::optional<RangeId> range = ranges_.map().locate(member.command.place(), member.command.key());
    const sharding::RangeDescriptor* row = range ? node_.directory.find_range(*range) : nullptr;
    if (row != nullptr && (!nodes || std::ranges::equal(row->members | std::views::keys, *nodes))) return row;
  }
  return nullptr;
}

// After a failure, the commands of a run go to their own ranges. But if the anchor loses its quorum during the commit,
// all keys of the group stay locked. So a run mixes only if it needs the anchor's nodes itself.
bool TransactionGroups::fits_mixed_group(const Group& group, const TransactionBatch& batch) const {
  const TransactionBatch& first = group.batches.front();
  if (first.keyspace() != batch.keyspace() || first.is_run != batch.is_run) return false;
  if (batch.is_run) return find_range_of(batch, group.mixed_on) != nullptr;
  return first.first().spec() == batch.first().spec() && nodes_for_mixing(batch) == group.mixed_on;
}

// Moves the batch into the mixed group that has not started yet, if the node is busy and the batch fits.
bool TransactionGroups::try_to_mix(TransactionBatch& batch) {
  // A run has many ranges, so its steps cost so much that it mixes as soon as another group is running.
  const size_t groups_min = std::min(node_.options.replica.groups_before_mixing, batch.is_run ? 1 : SIZE_MAX);
  const bool is_busy = batch.is_wide ? loop_.now() < crowded_until_ : groups_.size() >= groups_min;
  if (!is_busy || batch.held_up != kNever) return false;
  if (mixed_group_ == 0) {
    const sharding::RangeDescriptor* anchor = batch.is_run ? find_range_of(batch, std::nullopt) : nullptr;
    std::optional<Nodes> nodes = anchor != nullptr ? sharding::nodes_of(anchor->members) : nodes_for_mixing(batch);
    if (!nodes) return false;
    const Duration wait = batch.is_wide && !has_wide_group() ? kWaitForOtherWideWrites : kMixedWaitMax;
    Group& fresh = add_group();
    if (anchor != nullptr) fresh.anchor = anchor->id;
    fresh.mixed_on = std::move(nodes);
    mixed_group_ = fresh.number;
    loop_.run_after(wait, [this, number = fresh.number] {
      if (mixed_group_ == number) start_mixed_group();
    });
  } else if (!fits_mixed_group(groups_.at(mixed_group_), batch)) {
    return false;
  }
  Group& group = groups_.at(mixed_group_);
  claim_keys(group, batch);
  group.batches.push_back(std::move(batch));
  const bool has_runs = group.batches.front().is_run;
  if (has_runs ? count_members(group.batches) >= kRunMax : group.batches.size() >= kMixedMembersMax)
    start_mixed_group();
  return true;
}

void TransactionGroups::start_mixed_group() {
  if (mixed_group_ != 0) start_attempt_later(groups_.at(std::exchange(mixed_group_, 0)), 0);
}

// After a conflict, the batches of a mixed group run again as if they had just arrived, but no longer mix.
void TransactionGroups::dissolve(uint64_t number) {
  counters_.transactions.retries.add_owned();
  Group group = std::move(groups_.extract(number).mapped());
  release_claims(group);
  for (Batches* batches : {&group.batches, &group.followers}) {
    for (TransactionBatch& batch : *batches) {
      batch.held_up = std::min(batch.held_up, loop_.now());
      run(std::move(batch));
    }
  }
}

TransactionGroups::Group& TransactionGroups::add_group() {
  const uint64_t number = ++last_number_;
  return groups_[number] = {.number = number, .began = loop_.now()};
}

void TransactionGroups::claim_keys(Group& group, const TransactionBatch& batch) {
  size_t left = kClaimsMax * batch.members.size();
  batch.for_each_named_key([&](std::string_view key) {
    if (left == 0) return;
    --left;
    const auto [claim, fresh] = claims_.try_emplace(hash_of_key(batch.keyspace(), key), group.number);
    if (fresh) group.claimed.push_back(claim->first);
  });
}

void TransactionGroups::release_claims(Group& group) {
  for (const uint64_t key : std::exchange(group.claimed, {})) {
    if (const auto claim = claims_.find(key); claim != claims_.end() && claim->second == group.number)
      claims_.erase(claim);
  }
}

void TransactionGroups::start_followers(Group& group) {
  release_claims(group);
  if (group.followers.empty()) return;
  // These followers have waited for different keys, so they must not become one group.
  if (group.mixed_on || std::ranges::all_of(group.followers, &TransactionBatch::is_wide)) {
    for (TransactionBatch& batch : std::exchange(group.followers, {})) {
      if (!batch.is_run && !batch.is_wide) batch.held_up = std::min(batch.held_up, loop_.now());
      if (const Group* fresh = join_or_add_group(std::move(batch))) start_attempt_later(*fresh, 0);
    }
    return;
  }
  Group& next = add_group();
  next.members_max = std::min(kGroupMax, group.members_max + group.members_max / 8 + 1);
  size_t members = 0;
  for (TransactionBatch& batch : std::exchange(group.followers, {})) {
    if (std::exchange(batch.is_wide, false)) batch.held_up = loop_.now();
    members += batch.members.size();
    const bool fits = next.batches.empty() || members <= next.members_max;
    if (fits) claim_keys(next, batch);
    (fits ? next.batches : next.followers).push_back(std::move(batch));
  }
  start_attempt_later(next, 0);
}

}  // namespace cairn::server
