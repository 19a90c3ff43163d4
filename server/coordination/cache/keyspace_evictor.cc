#include "server/coordination/cache/keyspace_evictor.h"

#include <algorithm>
#include <utility>

#include "base/memory_budget.h"
#include "server/call/outcome.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/eviction.h"
#include "server/ranges/ranges.h"
#include "server/replica/commit/feed_queue.h"
#include "server/replica/evaluation/key_use_table.h"
#include "server/replica/replica.h"
#include "server/routing/range_router.h"
#include "sharding/key_encoding.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr Duration kSizesToldEvery = kSecond, kSizeSilentAfter = 3 * kSecond;
constexpr uint64_t kSizeNewsShare = 256;  // A change by this part of the limit is told before the next tick.
constexpr Duration kAwaitApplied = kMillisecond, kEvictionPause = 5 * kMillisecond;
// A write that waits here may belong to a transaction that has locked the only victims of another node. So the writes
// run when none of them was admitted for this long.
constexpr Duration kHeldForSizeMax = 250 * kMillisecond;
constexpr Duration kExhaustedTrusted = kSecond;  // Later, any write makes the walk go through the range again.
constexpr uint64_t kWalkPageBytesMax = 1U << 20U;
constexpr uint64_t kRankedKeysMin = 256;                   // A smaller keyspace is judged by single samples.
constexpr Duration kRanksAwaitedMax = 200 * kMillisecond;  // A node of an earlier version never tells its ranks.
// A range gets a list of its expiring keys if it has so many keys, and so many of them for each one that expires.
constexpr uint64_t kListedFromKeys = 512, kListedFromKeysPerExpiring = 8;
constexpr uint64_t kListsShareOfBudget = 64, kListsBytesMax = 64U << 20U;
// An eviction frees up to one key too much in each range. Where keys are large, fewer ranges evict at once.
constexpr uint64_t kLargeKeyBytesMin = 4096, kOvershootShare = 128;
constexpr size_t kUsesPrefetchedAhead = 8;  // Each key of a sample has its use in another line of the cache.
// One command evicts at most so many keys, which takes about two milliseconds.
constexpr size_t kEvictedAtOnce = 2048, kIndexedEvictedAtOnce = 128;

uint64_t less_or_zero(uint64_t number, uint64_t less) { return number - std::min(number, less); }

uint64_t bytes_in(const RangeSizesFrame& frame) {
  uint64_t bytes = 0;
  for (const auto& [range, size] : frame.ranges) bytes += size.bytes;
  return bytes;
}

RangeSize without_freed(RangeSize size, uint64_t freed) {
  size.bytes = less_or_zero(size.bytes, freed);
  return size;
}
}  // namespace

// ---- events ----

void KeyspaceEvictor::set_limit(const SizeLimit& limit) {
  const SizeLimit before = std::exchange(limit_, limit);
  if (before.policy != limit.policy) {
    victims_.clear();
    walk_ = {};
    ranking_ = {};
    for (auto& [range, own] : led_) {
      own.size.exhausted = false;
      own.expiring.reset();
    }
    for (auto& [range, heard] : heard_) heard.size.exhausted = false;
  }
  follow_leaders();
  settle();
  wake();
}

void KeyspaceEvictor::tick() {
  ticked_ = true;
  wake();
}

void KeyspaceEvictor::take(const RangeSizesFrame& frame) {
  for (const auto& [range, size] : frame.ranges) {
    if (const auto known = heard_.find(range);
        known == heard_.end() || known->second.size.generation <= size.generation)
      heard_[range] = {size, loop_.now()};
  }
  balance_.heard_news();
  wake();
}

void KeyspaceEvictor::take(NodeId from, const EvictionRanksFrame& frame) {
  ranking_.heard.erase(from);
  if (frame.policy == static_cast<uint8_t>(limit_.policy) && frame.node.bytes > 0 && !frame.node.ranks.empty())
    ranking_.heard[from] = {frame.node, loop_.now()};
  ranking_.changed = true;
  wake();
}

void KeyspaceEvictor::wrote(const Replica& replica, size_t bytes) {
  if (std::exchange(evaluating_own_, false)) return;
  balance_.wrote(bytes);
  written_ += bytes;
  large_key_bytes_ = std::max<uint64_t>(large_key_bytes_, bytes);
  const auto own = led_.find(replica.range());
  if (own != led_.end()) own->second.written += bytes;
  if (own == led_.end() || written_ >= balance_.weighing_step()) wake();
}

bool KeyspaceEvictor::admits(RangeId range) {
  if (passing_ || balance_.admits()) return true;
  // An eviction may stand behind a long command that has claimed one of its keys, and that needs to write its pieces.
  const auto own = led_.find(range);
  if (own != led_.end() && own->second.evicting && loop_.now() >= own->second.evicting_since + kHeldForSizeMax)
    return true;
  if (!std::exchange(holds_, true)) {
    held_since_ = loop_.now();
    wake();
  }
  return false;
}

void KeyspaceEvictor::wake() {
  if (!std::exchange(woken_, true)) loop_.run_later(life_.guard([this] { step(); }));
}

void KeyspaceEvictor::wake_after(Duration pause) {
  if (std::exchange(timer_set_, true)) return;
  loop_.run_after(pause, life_.guard([this] {
    timer_set_ = false;
    wake();
  }));
}

void KeyspaceEvictor::step() {
  woken_ = false;
  uses_.set_time(loop_.now());
  follow_leaders();
  const bool all_due = ticked_ || holds_ || written_ >= balance_.weighing_step();
  if (all_due) written_ = 0;
  for (auto& [range, own] : led_) {
    own.weighing_due = own.weighing_due || all_due;
    weigh(range, own);
  }
  if (std::exchange(ranking_.changed, false) || ticked_) share_by_ranks();
  settle();
  tell_peers();
  const bool surveys = is_ranked() && balance_.is_near_limit();
  if (!surveys && ranking_.near_limit_since != kNever) walk_.forget_survey();
  ranking_.near_limit_since = surveys ? std::min(ranking_.near_limit_since, loop_.now()) : kNever;
  ranking_.survey_due =
      surveys && (ranking_.survey_due || !walk_.is_surveyed() ||
                  (ticked_ && balance_.peers_can_evict() && balance_.size() != ranking_.sampled_at_size));
  if (balance_.own_excess() > 0) {
    evict();
  } else if (ranking_.survey_due && balance_.own_evictable_bytes() > 0) {
    walk_on();
  }
  // Deletions may keep a keyspace without victims unweighed for ever. Its writes run or are refused after one weighing.
  resume_writes((balance_.lacks_victims() && just_weighed_) || loop_.now() >= held_since_ + kHeldForSizeMax);
  ticked_ = just_weighed_ = false;
}

// ---- sizes ----

KeyspaceEvictor::Led* KeyspaceEvictor::led(RangeId range, uint64_t serial) {
  const auto found = led_.find(range);
  return found != led_.end() && found->second.serial == serial ? &found->second : nullptr;
}

void KeyspaceEvictor::follow_leaders() {
  std::erase_if(led_, [this](const auto& entry) {
    const auto& [range, own] = entry;
    const Replica* replica = ranges_.find(range);
    if (replica != nullptr && replica->is_elected() && replica->core().term() == own.term &&
        replica->shape().generation == own.generation)
      return false;
    if (own.weighed) heard_[range] = {without_freed(own.size, own.freed), loop_.now()};
    return true;
  });
  for (const sharding::RangeMap::Span& span : ranges_.map().spans(keyspace_)) {
    Replica* replica = ranges_.find(span.range);
    if (replica == nullptr || !replica->is_elected() || led_.contains(span.range)) continue;
    led_[span.range] = {
        .serial = ++serials_, .term = replica->core().term(), .generation = replica->shape().generation};
    replica->cache().set_full(balance_.full());
  }
  if (ticked_) std::erase_if(heard_, [this](const auto& entry) { return !ranges_.map().has(entry.first); });
}

void KeyspaceEvictor::settle() {
  using Leader = SizeBalance::Range::Leader;
  std::vector<SizeBalance::Range> all;
  uint64_t unweighed = 0;
  const Instant now = loop_.now();
  for (const sharding::RangeMap::Span& span : ranges_.map().spans(keyspace_)) {
    SizeBalance::Range& range = all.emplace_back(RangeSize(), Leader::kSilent);
    const auto own = led_.find(span.range);
    const auto heard = heard_.find(span.range);
    if (own != led_.end()) unweighed += own->second.written;
    if (own != led_.end() && own->second.weighed) {
      range = {without_freed(own->second.size, own->second.freed), Leader::kThisNode};
    } else if (heard != heard_.end()) {
      range = {heard->second.size, now < heard->second.at + kSizeSilentAfter ? Leader::kPeer : Leader::kSilent};
    }
    // A size from before a split would count the keys of the new neighbour twice.
    const sharding::RangeDescriptor* row = node_.directory.find_range(span.range);
    if (range.size.generation < std::max(span.generation, row != nullptr ? row->generation : 0)) range.size = {};
  }
  balance_.update(limit_, all, unweighed);
  for (const auto& [range, own] : led_) ranges_.find(range)->cache().set_full(balance_.full());
}

void KeyspaceEvictor::tell_peers() {
  RangeSizesFrame frame{keyspace_, {}};
  for (const auto& [range, own] : led_) {
    if (own.weighed) frame.ranges.emplace_hint(frame.ranges.end(), range, without_freed(own.size, own.freed));
  }
  const uint64_t bytes = bytes_in(frame), told = bytes_in(told_);
  const uint64_t change = std::max(bytes, told) - std::min(bytes, told);
  const bool urgent =
      ticked_ || change > limit_.max_bytes / kSizeNewsShare || balance_.lacks_victims() || told_no_victims_;
  const bool due = loop_.now() >= told_at_ + kSizesToldEvery || (urgent && frame.ranges != told_.ranges) ||
                   (ranking_.untold && ticked_);
  if (frame.ranges.empty() || !due) return;
  const std::string encoded = frame.encode();
  const bool has_ranks = is_ranked() && walk_.is_surveyed() && balance_.peers_can_evict();
  const std::string ranks =
      has_ranks ? EvictionRanksFrame{keyspace_, static_cast<uint8_t>(limit_.policy), own_ranks()}.encode() : "";
  for (const auto& [node, report] : node_.liveness) {
    if (!report.liveness.reachable) continue;
    if (has_ranks) sender_.send(node, ranks);
    sender_.send(node, encoded);
  }
  ranking_.untold = false;
  told_ = std::move(frame);
  told_at_ = loop_.now();
  told_no_victims_ = balance_.lacks_victims();
}

// With `all` the writes run whatever the balance says.
void KeyspaceEvictor::resume_writes(bool all) {
  if (!holds_ || (!all && !balance_.admits())) return;
  holds_ = false;
  passing_ = all;
  // The range that comes first takes most of what is admitted, so they take turns.
  std::vector<RangeId> order;
  for (const auto& [range, own] : led_) order.push_back(range);
  if (!order.empty()) std::ranges::rotate(order, order.begin() + static_cast<ptrdiff_t>(++resumptions_ % order.size()));
  for (const RangeId range : order) {
    if (Replica* replica = ranges_.find(range)) replica->resume_held();
  }
  passing_ = false;
}

void KeyspaceEvictor::weigh(RangeId range, Led& own) {
  Replica& replica = *ranges_.find(range);
  // A new leader may not have applied the evictions of the one before until it takes commands.
  if (!own.weighing_due || own.weighing || own.evicting || (!own.weighed && !replica.leads())) return;
  const LogIndex applied = replica.applied();
  const bool at_rest = applied >= replica.core().last_index() && !replica.has_unproposed();
  const bool unchanged = own.weighed && applied == own.weighed_at;
  if (applied < own.evicted_at || (unchanged && !at_rest)) return wake_after(kAwaitApplied);
  own.weighing_due = false;
  if (unchanged) {
    own.written = 0;
    return;
  }
  own.weighing = true;
  own.weighed_at = applied;
  const uint64_t unapplied = at_rest ? 0 : std::max<uint64_t>(replica.backlog().pending_bytes, 1);
  replica.tablet().count(loop_.unless_stopped(
      life_.guard([this, range, serial = own.serial, written = less_or_zero(own.written, unapplied),
                   freed = own.freed](const Result<storage::RowSum>& sum) {
        Led* const counted = led(range, serial);
        if (counted == nullptr) return;
        counted->weighing = false;
        if (!sum) {
          counted->weighed_at = {};  // The next tick tries again.
          return;
        }
        weighed(*counted, *sum, written, freed);
      })));
}

// The sum includes `written` and `freed` of what the range has counted.
void KeyspaceEvictor::weighed(Led& own, const storage::RowSum& sum, uint64_t written, uint64_t freed) {
  const auto at_least_zero = [](int64_t number) { return static_cast<uint64_t>(std::max<int64_t>(number, 0)); };
  RangeSize size{own.generation, at_least_zero(sum.bytes), at_least_zero(sum.rows), at_least_zero(sum.expiring),
                 own.size.exhausted};
  size.exhausted = size.exhausted && size == own.size && loop_.now() < own.exhausted_at + kExhaustedTrusted;
  own.size = size;
  own.weighed = just_weighed_ = true;
  own.written = less_or_zero(own.written, written);
  own.freed = less_or_zero(own.freed, freed);
  wake();
}

// ---- ranks ----

// False: each sample is judged by itself, and the excess is shared by bytes alone.
bool KeyspaceEvictor::is_ranked() const {
  const bool random = !tracks_uses(limit_.policy) && limit_.policy != EvictionPolicy::kVolatileTtl;
  return !random && balance_.keys() >= kRankedKeysMin;
}

// False: the key's range is led here no longer.
bool KeyspaceEvictor::rerank(RankSurvey::Landmark& landmark) const {
  Replica* replica = led_.contains(landmark.range) ? ranges_.find(landmark.range) : nullptr;
  if (replica != nullptr && tracks_uses(limit_.policy))
    landmark.rank = eviction_rank(limit_.policy, replica->cache().use_of(landmark.use_hash), 0, 0) | 1U;
  return replica != nullptr;
}

// A node whose worst keys are all in use has no ranks, or the others would leave the whole excess to it.
NodeRanks KeyspaceEvictor::own_ranks() {
  if (shuns_used_ || !walk_.is_surveyed()) return {};
  walk_.survey().refresh([this](RankSurvey::Landmark& landmark) { return rerank(landmark); });
  return {balance_.own_evictable_bytes(), walk_.survey().quantiles()};
}

void KeyspaceEvictor::share_by_ranks() {
  const Instant now = loop_.now();
  std::erase_if(ranking_.heard, [now](const auto& heard) { return now >= heard.second.at + kSizeSilentAfter; });
  const NodeRanks own = is_ranked() && !ranking_.heard.empty() ? own_ranks() : NodeRanks();
  if (own.bytes == 0 || own.ranks.empty()) {
    ranking_.own_fraction = kEvictableFraction;
    return balance_.set_fractions({});
  }
  std::vector<NodeRanks> peers;
  for (const auto& [node, heard] : ranking_.heard) {
    NodeRanks& peer = peers.emplace_back(heard.node);
    // The lowest bits of such a rank are the key's idle time, which has grown since.
    const uint64_t aged_ms = tracks_uses(limit_.policy) ? (now - heard.at) / kMillisecond : 0;
    for (uint64_t& rank : peer.ranks) rank += aged_ms;
  }
  const SizeBalance::Fractions fractions = compare_ranks(own, peers);
  ranking_.own_fraction = fractions.own;
  balance_.set_fractions(fractions);
}

bool KeyspaceEvictor::awaits_ranks() const {
  return ranking_.near_limit_since != kNever && walk_.is_surveyed() && balance_.peers_can_evict() &&
         ranking_.heard.empty() && loop_.now() < ranking_.near_limit_since + kRanksAwaitedMax;
}

// ---- the walk ----

// Returns about how many victims have so many bytes. Too many do no harm, because an eviction stops at its bytes.
uint64_t KeyspaceEvictor::victims_for(uint64_t bytes) const {
  uint64_t all_bytes = 0, keys = 0;
  for (const auto& [range, own] : led_) {
    all_bytes += own.size.bytes;
    keys += own.size.keys;
  }
  const uint64_t mean = std::max<uint64_t>(std::min(all_bytes / std::max<uint64_t>(keys, 1), victim_bytes_), 1);
  return (bytes + mean - 1) / mean;
}

// Takes the next page of the sample, or ends the sample if it is complete.
void KeyspaceEvictor::walk_on() {
  if (fetching_) return;
  const auto is_listed = [](const Led& own) { return own.expiring != nullptr && own.expiring->is_complete(); };
  std::vector<VictimWalk::Range> ranges;
  for (const auto& [range, own] : led_) {
    if (evictable_keys(own.size, limit_.policy) > 0)
      ranges.push_back({range, is_listed(own) ? own.expiring->size() : own.size.keys});
  }
  const std::optional<VictimWalk::Page> page = walk_.next_page(ranges, victims_for(balance_.own_excess()));
  if (!page) return end_sample();
  Led& own = led_.at(page->range);
  if (page->after.empty()) enter_range(page->range, own);
  if (!is_listed(own)) return fetch_page(*page, own.serial);
  ExpiringKeys::Page rows = own.expiring->page_after(page->after, page->rows_max);
  std::string after = rows.size() == page->rows_max ? rows.back().first : "";
  take_page(page->range, own, std::move(rows), std::move(after));
}

void KeyspaceEvictor::end_sample() {
  ranking_.survey_due = false;
  ranking_.sampled_at_size = balance_.size();
  if (is_ranked() && (!walk_.is_surveyed() || balance_.own_excess() == 0)) {
    const bool was_surveyed = walk_.is_surveyed();
    walk_.survey_sample();
    ranking_.changed = ranking_.untold = true;
    if (walk_.is_surveyed() && !was_surveyed) told_at_ = 0;  // The other nodes may be waiting for these ranks.
    return wake();
  }
  const bool by_survey = is_ranked() && !shuns_used_;
  const bool had_keys = walk_.has_sample();
  victims_ = by_survey
                 ? walk_.take_among_worst(ranking_.own_fraction, [this](auto& landmark) { return rerank(landmark); })
                 : walk_.take_worst();
  ranking_.changed = ranking_.changed || by_survey;
  had_keys ? wake() : wake_after(kEvictionPause);
}

void KeyspaceEvictor::enter_range(RangeId range, Led& own) {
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
  ranges_.find(range)->cache().follow_expiring(own.expiring);
}

void KeyspaceEvictor::fetch_page(const VictimWalk::Page& wanted, uint64_t serial) {
  const storage::RowPage page{.prefix = {},
                              .start_after = wanted.after,
                              .rows_max = wanted.rows_max,
                              .bytes_max = kWalkPageBytesMax,
                              .value_bytes_max = kExpiryValueBytes,
                              .skip = &sharding::meta_row_behind};
  fetching_ = true;
  auto done = [this, page, range = wanted.range, serial, policy = limit_.policy](Result<storage::FetchResult> result) {
    fetching_ = false;
    follow_leaders();
    if (policy != limit_.policy) return wake();  // The walk has begun anew.
    Led* const own = led(range, serial);
    if (own == nullptr || !result) {
      walk_.skip_range();
      return wake_after(kEvictionPause);
    }
    uint64_t bytes = 0;
    ExpiringKeys::Page rows;
    rows.reserve(result->prefixes.front().size());
    for (auto& [key, value] : result->prefixes.front()) {
      bytes += key.size() + value.size();
      rows.emplace_back(std::move(key), expiry_in_meta_row(value));
    }
    std::string after = page.full(rows.size(), bytes) ? rows.back().first : "";
    take_page(range, *own, std::move(rows), std::move(after));
  };
  ranges_.find(wanted.range)->tablet().fetch({{}, {page}, nullptr}, loop_.unless_stopped(life_.guard(std::move(done))));
}

// `after` is the last of the rows, or empty at the end of the range.
void KeyspaceEvictor::take_page(RangeId range, Led& own, ExpiringKeys::Page rows, std::string after) {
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
      cache.prefetch_use(key);
    auto& [row_key, expire_ms] = rows[at];
    if (!sharding::user_key_of_meta_row(row_key, key)) continue;
    ++passed;
    if (expire_ms == 0 && is_volatile(limit_.policy)) continue;
    if (fills_list) own.expiring->set(row_key, expire_ms);
    const uint64_t use_hash = tracked ? cache.use_hash(key) : 0;
    const KeyUse use = tracked ? cache.use_of(use_hash) : KeyUse();
    const bool shunned = shuns_used_ && !cache.is_free(key);
    const uint64_t rank = shunned ? 0 : eviction_rank(limit_.policy, use, expire_ms, random.next()) | 1U;
    keys.push_back({rank, range, std::move(row_key), uses_.now_ms() - use.idle_ms, use_hash});
  }
  own.found = own.found || !keys.empty();
  walk_.take_page(std::move(keys), passed, std::move(after));
  wake();
  if (!last) return;
  if (fills_list) own.expiring->mark_filled();
  // The census counts a hash as expiring if only its fields do, so it cannot tell this.
  if (!own.found && is_volatile(limit_.policy) && own.size == own.size_at_entry && own.freed == 0) {
    own.size.exhausted = true;
    own.exhausted_at = loop_.now();
  }
}

// ---- eviction ----

// Returns how many more ranges may begin an eviction now.
size_t KeyspaceEvictor::ranges_that_may_evict(uint64_t excess) const {
  if (large_key_bytes_ < kLargeKeyBytesMin) return SIZE_MAX;
  const auto is_evicting = [now = loop_.now()](const auto& entry) {
    return entry.second.evicting && now < entry.second.evicting_since + kHeldForSizeMax;
  };
  const uint64_t at_once = std::max<uint64_t>((excess + limit_.max_bytes / kOvershootShare) / large_key_bytes_, 1);
  return less_or_zero(at_once, static_cast<uint64_t>(std::ranges::count_if(led_, is_evicting)));
}

void KeyspaceEvictor::evict() {
  if (loop_.now() < paused_until_ || awaits_ranks()) return wake_after(kEvictionPause);
  if (victims_.empty()) return walk_on();
  struct Batch {
    KeyspaceId rows;  // The id in the rows of its keys. It tells the databases of a range apart.
    std::vector<std::string> keys = {};
  };
  std::map<RangeId, Batch> batches;
  std::vector<Victim> later, in_use;
  const uint64_t excess = balance_.own_excess(), wanted = victims_for(excess);
  const size_t ranges_max = ranges_that_may_evict(excess);
  if (ranges_max == 0) return;  // The answer of an eviction wakes this evictor.
  uint64_t chosen = 0;
  std::string key;
  for (; chosen < wanted && !victims_.empty(); victims_.pop_back()) {
    Victim& victim = victims_.back();
    const auto own = led_.find(victim.range);
    Replica* replica = own != led_.end() && own->second.weighed ? ranges_.find(victim.range) : nullptr;
    if (replica == nullptr || !replica->leads()) {
      paused_until_ = loop_.now() + kEvictionPause;  // The range splits, or its leader changes.
      continue;
    }
    if (const FeedQueue* feed = replica->backlog().feed; feed != nullptr && feed->holds_upkeep()) {
      later.push_back(std::move(victim));
      wake_after(kEvictionPause);
      continue;
    }
    const KeyspaceId rows{get_big_u32(victim.meta_key.data())};
    const auto batch = batches.find(victim.range);
    const size_t most = replica->shape().has_indexes() ? kIndexedEvictedAtOnce : kEvictedAtOnce;
    // A range is weighed between two evictions, if that is due.
    if (own->second.evicting || (own->second.weighing_due && !own->second.weighing && own->second.freed > 0) ||
        (batch != batches.end() ? batch->second.rows != rows || batch->second.keys.size() == most
                                : batches.size() == ranges_max)) {
      later.push_back(std::move(victim));
      continue;
    }
    (void)sharding::user_key_of_meta_row(victim.meta_key, key);
    const ReplicaCache cache = replica->cache();
    if (tracks_uses(limit_.policy) && uses_.now_ms() - cache.use_of(victim.use_hash).idle_ms != victim.used_ms)
      continue;
    if (!cache.is_free(key)) {
      in_use.push_back(std::move(victim));
      continue;
    }
    batches.try_emplace(victim.range, rows).first->second.keys.push_back(key);
    ++chosen;
  }
  const bool stuck = chosen == 0 && later.empty() && !in_use.empty();
  victims_.insert(victims_.end(), std::make_move_iterator(later.rbegin()), std::make_move_iterator(later.rend()));
  for (const auto& [range, batch] : batches)
    evict_from(range, batch.rows, batch.keys, (excess / wanted + 1) * batch.keys.size());
  if (stuck || chosen > 0) shuns_used_ = stuck;
  if (stuck) return free_victims(in_use);
  if (chosen > 0 || victims_.empty()) wake();
}

// The writes that wait for the limit may be what holds all victims, as when one list fills the keyspace. So they run
// now, and the first victim that is free afterwards goes before another write can take it.
void KeyspaceEvictor::free_victims(const std::vector<Victim>& in_use) {
  resume_writes(true);
  balance_.let_one_write_pass();
  paused_until_ = loop_.now() + kEvictionPause;
  wake_after(kEvictionPause);
  std::string key;
  for (const Victim& victim : in_use) {
    (void)sharding::user_key_of_meta_row(victim.meta_key, key);
    Replica* replica = ranges_.find(victim.range);
    if (replica != nullptr && replica->cache().is_free(key))
      return evict_from(victim.range, {get_big_u32(victim.meta_key.data())}, {key}, balance_.own_excess());
  }
}

void KeyspaceEvictor::evict_from(RangeId range, KeyspaceId rows, const std::vector<std::string>& keys, uint64_t bytes) {
  Replica* replica = ranges_.find(range);
  if (replica == nullptr || !replica->leads()) return;
  Led& own = led_.at(range);
  own.evicting = true;
  own.evicting_since = loop_.now();
  own.freed += bytes;  // The reply corrects this.
  balance_.evicting(bytes);
  const auto answered = [this, range, serial = own.serial, bytes](std::string_view reply) {
    const Evicted evicted = decode_bulk<Evicted>(reply).value_or(Evicted());
    counters_.evicted.add_owned(evicted.keys);
    counters_.keyspaces.of(keyspace_).evicted += evicted.keys;
    if (evicted.keys == 0) paused_until_ = loop_.now() + kEvictionPause;
    if (evicted.keys > 0) victim_bytes_ = evicted.bytes / evicted.keys;
    // The figure fades while the keys of the keyspace are replaced.
    const double replaced =
        std::min(static_cast<double>(evicted.bytes) / static_cast<double>(limit_.max_bytes + 1), 1.0);
    large_key_bytes_ -= static_cast<uint64_t>(static_cast<double>(large_key_bytes_) * replaced / 2);
    large_key_bytes_ = std::max(large_key_bytes_, less_or_zero(evicted.bytes, bytes));
    wake();
    Led* const done = led(range, serial);
    Replica* leader = ranges_.find(range);
    if (done == nullptr || leader == nullptr) return;
    done->evicting = false;
    done->freed = less_or_zero(done->freed + evicted.bytes, bytes);
    // A command that was given up may still commit.
    done->evicted_at = reply.starts_with('-') ? leader->core().last_index() : leader->cache().answered_index();
    done->weighing_due = true;
  };
  const std::string request = EvictionRequest{bytes, is_volatile(limit_.policy)}.encode();
  std::vector<std::string_view> argv{kEvictCommand.name, request};
  argv.insert(argv.end(), keys.begin(), keys.end());
  const CommandCall call{&kEvictCommand, argv, {rows, 0}, 2, {router_.callback(life_.guard(answered))}};
  std::string reply;
  RespWriter writer(reply, 2);
  evaluating_own_ = true;
  const bool replied = replica->execute(call, writer);
  evaluating_own_ = false;
  if (replied) router_.deliver(call.target, reply);
}

}  // namespace cairn::server
