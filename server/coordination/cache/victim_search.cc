#include "server/coordination/cache/victim_search.h"

#include <algorithm>
#include <utility>

#include "base/memory_budget.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/eviction.h"
#include "server/ranges/ranges.h"
#include "server/replica/evaluation/key_use_table.h"
#include "server/replica/replica.h"
#include "sharding/key_encoding.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr uint64_t kWalkPageBytesMax = 1U << 20U;
// A keyspace with fewer keys needs no survey: each sample simply loses its worst keys.
constexpr uint64_t kRankedKeysMin = 256;
// The wait is limited, because the ranks come from another node, which may have failed.
constexpr Duration kRanksAwaitedMax = 200 * kMillisecond;
// Under a volatile policy, a range gets a list of its keys with a TTL if it has at least 512 keys, and at most one in 8
// has a TTL.
constexpr uint64_t kListedFromKeys = 512, kListedFromKeysPerExpiring = 8;
constexpr uint64_t kListsShareOfBudget = 64, kListsBytesMax = 64U << 20U;
// Each lookup in the KeyUseTable misses the CPU cache, so entries are prefetched this many keys ahead.
constexpr size_t kUsesPrefetchedAhead = 8;
}  // namespace

VictimSearch::VictimSearch(const DataPlanePart& part, const Parts& parts)
    : DataPlanePart(part),
      owner_(parts.owner),
      ranges_(parts.ranges),
      uses_(parts.uses),
      limit_(parts.limit),
      balance_(parts.balance),
      led_(parts.led),
      life_(parts.life) {}

void VictimSearch::clear_victims_and_ranks() {
  victims_.clear();
  walk_ = {};
  ranking_ = {};
  for (auto& [range, own] : led_) {
    own.size.exhausted = false;
    own.expiring.reset();
  }
}

// ---- ranks ----

void VictimSearch::record_peer_ranks(NodeId from, const EvictionRanksFrame& frame) {
  ranking_.heard.erase(from);
  if (frame.policy == static_cast<uint8_t>(limit_.policy) && frame.node.bytes > 0 && !frame.node.ranks.empty())
    ranking_.heard[from] = {frame.node, loop_.now()};
  ranking_.changed = true;
}

std::string VictimSearch::take_ranks_frame(KeyspaceId keyspace) {
  ranking_.unsent = false;
  if (!uses_rank_survey() || !walk_.is_surveyed() || !balance_.peers_can_evict()) return "";
  return EvictionRanksFrame{keyspace, static_cast<uint8_t>(limit_.policy), compute_local_rank_quantiles()}.encode();
}

void VictimSearch::decide_if_rank_survey_due(bool is_tick) {
  const bool surveys = uses_rank_survey() && balance_.is_near_limit();
  if (!surveys && ranking_.near_limit_since != kNever) walk_.forget_survey();
  ranking_.near_limit_since = surveys ? std::min(ranking_.near_limit_since, loop_.now()) : kNever;
  ranking_.survey_due =
      surveys && (ranking_.survey_due || !walk_.is_surveyed() ||
                  (is_tick && balance_.peers_can_evict() && balance_.size() != ranking_.sampled_at_size));
}

// Whether victims are chosen by comparison with a survey of all keys. If not, each sample loses its own worst keys, and
// the nodes divide the excess by their sizes alone.
bool VictimSearch::uses_rank_survey() const {
  const bool random = !tracks_uses(limit_.policy) && limit_.policy != EvictionPolicy::kVolatileTtl;
  return !random && balance_.keys() >= kRankedKeysMin;
}

// Updates the rank of a sampled key from its latest use. False: this node no longer leads its range.
bool VictimSearch::refresh_landmark_rank(RankSurvey::Landmark& landmark) const {
  Replica* replica = led_.contains(landmark.range) ? ranges_.find(landmark.range) : nullptr;
  if (replica != nullptr && tracks_uses(limit_.policy))
    landmark.rank = eviction_rank(limit_.policy, replica->cache().access_stats_by_hash(landmark.use_hash), 0, 0) | 1U;
  return replica != nullptr;
}

// A node whose worst keys are all in use reports no ranks. Otherwise the others would leave the eviction to a node that
// cannot evict.
NodeRanks VictimSearch::compute_local_rank_quantiles() {
  if (avoids_busy_keys_ || !walk_.is_surveyed()) return {};
  walk_.survey().rerank_landmarks([this](RankSurvey::Landmark& landmark) { return refresh_landmark_rank(landmark); });
  return {balance_.own_evictable_bytes(), walk_.survey().quantiles()};
}

void VictimSearch::divide_excess_among_nodes(bool is_tick) {
  if (!std::exchange(ranking_.changed, false) && !is_tick) return;
  const Instant now = loop_.now();
  std::erase_if(ranking_.heard, [now](const auto& heard) { return now >= heard.second.at + kSizeSilentAfter; });
  const NodeRanks own = uses_rank_survey() && !ranking_.heard.empty() ? compute_local_rank_quantiles() : NodeRanks();
  if (own.bytes == 0 || own.ranks.empty()) {
    ranking_.own_fraction = kEvictableFraction;
    return balance_.set_cold_fractions({});
  }
  std::vector<NodeRanks> peers;
  for (const auto& [node, heard] : ranking_.heard) {
    NodeRanks& peer = peers.emplace_back(heard.node);
    // Under LRU and LFU, the low bits of a rank are the key's idle time, which has grown since the report.
    const uint64_t aged_ms = tracks_uses(limit_.policy) ? (now - heard.at) / kMillisecond : 0;
    for (uint64_t& rank : peer.ranks) rank += aged_ms;
  }
  const SizeBalance::ColdFractions fractions = cold_key_fractions(own, peers);
  ranking_.own_fraction = fractions.own;
  balance_.set_cold_fractions(fractions);
}

bool VictimSearch::should_wait_for_peer_ranks() const {
  return ranking_.near_limit_since != kNever && walk_.is_surveyed() && balance_.peers_can_evict() &&
         ranking_.heard.empty() && loop_.now() < ranking_.near_limit_since + kRanksAwaitedMax;
}

// ---- the walk ----

void VictimSearch::sample_next_page(uint64_t victims_wanted) {
  if (fetching_) return;
  const auto is_listed = [](const LedRange& own) { return own.expiring != nullptr && own.expiring->is_complete(); };
  std::vector<VictimWalk::Range> ranges;
  for (const auto& [range, own] : led_) {
    if (evictable_keys(own.size, limit_.policy) > 0)
      ranges.push_back({range, is_listed(own) ? own.expiring->size() : own.size.keys});
  }
  const std::optional<VictimWalk::Page> page = walk_.plan_next_page(ranges, victims_wanted);
  if (!page) return finish_sample_and_pick_victims();
  LedRange& own = led_.at(page->range);
  if (page->after.empty()) prepare_range_and_expiring_list(page->range, own);
  if (!is_listed(own)) return fetch_and_sample_page(*page, own.serial);
  ExpiringKeys::Page rows = own.expiring->page_after(page->after, page->rows_max);
  std::string after = rows.size() == page->rows_max ? rows.back().first : "";
  sample_keys_of_page(page->range, own, std::move(rows), std::move(after));
}

void VictimSearch::finish_sample_and_pick_victims() {
  ranking_.survey_due = false;
  ranking_.sampled_at_size = balance_.size();
  if (uses_rank_survey() && (!walk_.is_surveyed() || balance_.own_excess() == 0)) {
    const bool was_surveyed = walk_.is_surveyed();
    walk_.finish_sample_as_survey_only();
    ranking_.changed = ranking_.unsent = true;
    if (walk_.is_surveyed() && !was_surveyed) owner_.report_soon();  // The other nodes may be waiting for these ranks.
    return owner_.schedule_eviction_pass();
  }
  const bool by_survey = uses_rank_survey() && !avoids_busy_keys_;
  const bool had_keys = walk_.has_sample();
  victims_ = by_survey ? walk_.take_keys_in_coldest_fraction(
                             ranking_.own_fraction, [this](auto& landmark) { return refresh_landmark_rank(landmark); })
                       : walk_.take_coldest_of_sample();
  ranking_.changed = ranking_.changed || by_survey;
  had_keys ? owner_.schedule_eviction_pass() : owner_.schedule_eviction_pass_after(kEvictionPause);
}

void VictimSearch::prepare_range_and_expiring_list(RangeId range, LedRange& own) {
  own.size_at_entry = own.size;
  own.found = false;
  if (own.expiring != nullptr && own.expiring->overflowed()) own.expiring_at_overflow = own.size.expiring;
  if (own.expiring != nullptr && own.expiring->is_complete()) return;
  own.expiring.reset();
  if (!is_volatile(limit_.policy) || own.size.keys < kListedFromKeys ||
      own.size.expiring > std::min(own.size.keys / kListedFromKeysPerExpiring, own.expiring_at_overflow / 2))
    return;
  const uint64_t bytes_max = std::min(node_.memory->total() / kListsShareOfBudget, kListsBytesMax) / led_.size();
  own.expiring = std::make_shared<ExpiringKeys>(bytes_max);
  ranges_.find(range)->cache().attach_expiring_keys(own.expiring);
}

void VictimSearch::fetch_and_sample_page(const VictimWalk::Page& wanted, uint64_t serial) {
  const storage::RowPage page{.prefix = {},
                              .start_after = wanted.after,
                              .rows_max = wanted.rows_max,
                              .bytes_max = kWalkPageBytesMax,
                              .value_bytes_max = kExpiryValueBytes,
                              .skip = &sharding::meta_row_behind};
  fetching_ = true;
  auto done = [this, page, range = wanted.range, serial, policy = limit_.policy](Result<storage::FetchResult> result) {
    fetching_ = false;
    owner_.refresh_led_ranges();
    if (policy != limit_.policy) return owner_.schedule_eviction_pass();  // The search was restarted during the read.
    LedRange* const own = find_led_range(led_, range, serial);
    if (own == nullptr || !result) {
      walk_.skip_range();
      return owner_.schedule_eviction_pass_after(kEvictionPause);
    }
    uint64_t bytes = 0;
    ExpiringKeys::Page rows;
    rows.reserve(result->prefixes.front().size());
    for (auto& [key, value] : result->prefixes.front()) {
      bytes += key.size() + value.size();
      rows.emplace_back(std::move(key), expiry_in_meta_row(value));
    }
    std::string after = page.full(rows.size(), bytes) ? rows.back().first : "";
    sample_keys_of_page(range, *own, std::move(rows), std::move(after));
  };
  ranges_.find(wanted.range)->tablet().fetch({{}, {page}, nullptr}, loop_.unless_stopped(life_.guard(std::move(done))));
}

// `after` is the last of the rows, or empty at the end of the range.
void VictimSearch::sample_keys_of_page(RangeId range, LedRange& own, ExpiringKeys::Page rows, std::string after) {
  const ReplicaCache cache = ranges_.find(range)->cache();
  const bool tracked = tracks_uses(limit_.policy), last = after.empty();
  const bool fills_list = own.expiring != nullptr && !own.expiring->is_complete();
  SeededRandom random(loop_.random());
  std::vector<Victim> keys;
  uint64_t passed = 0;
  std::string key;
  for (size_t at = 0; at < rows.size(); ++at) {
    const size_t ahead = at + kUsesPrefetchedAhead;
    if (tracked && ahead < rows.size() && sharding::user_key_of_meta_row(rows[ahead].first, key))
      cache.prefetch_access_stats(key);
    auto& [row_key, expire_ms] = rows[at];
    if (!sharding::user_key_of_meta_row(row_key, key)) continue;
    ++passed;
    if (expire_ms == 0 && is_volatile(limit_.policy)) continue;
    if (fills_list) own.expiring->set_or_clear_expiry(row_key, expire_ms);
    const uint64_t use_hash = tracked ? cache.access_table_hash(key) : 0;
    const KeyUse use = tracked ? cache.access_stats_by_hash(use_hash) : KeyUse();
    const bool avoided = avoids_busy_keys_ && !cache.is_evictable_now(key);
    const uint64_t rank = avoided ? 0 : eviction_rank(limit_.policy, use, expire_ms, random.next()) | 1U;
    keys.push_back({rank, range, std::move(row_key), uses_.now_ms() - use.idle_ms, use_hash});
  }
  own.found = own.found || !keys.empty();
  walk_.add_page_to_sample(std::move(keys), passed, std::move(after));
  owner_.schedule_eviction_pass();
  if (!last) return;
  if (fills_list) own.expiring->mark_filled();
  // Remember that the whole range has no evictable key. The tablet's count of expiring keys cannot show this, because
  // it includes hashes in which only fields have a TTL.
  if (!own.found && is_volatile(limit_.policy) && own.size == own.size_at_entry && own.freed == 0) {
    own.size.exhausted = true;
    own.exhausted_at = loop_.now();
  }
}

}  // namespace cairn::server
