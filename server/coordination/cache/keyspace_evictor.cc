#include "server/coordination/cache/keyspace_evictor.h"

#include <algorithm>
#include <utility>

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
constexpr Duration kSizesToldEvery = kSecond;
// A size change above 1/256 of the limit is reported to the other nodes at once, without waiting for the next tick.
constexpr uint64_t kSizeNewsShare = 256;
constexpr Duration kAwaitApplied = kMillisecond;
// A write that waits here may belong to a transaction that has locked the only victims of another node. So the writes
// run when none of them was admitted for this long.
constexpr Duration kHeldForSizeMax = 250 * kMillisecond;
// A scan that found no evictable key is trusted for this long. After that, any write causes a new scan of the range.
constexpr Duration kExhaustedTrusted = kSecond;
// An eviction frees up to one key too much in each range. Where keys are large, fewer ranges evict at once.
constexpr uint64_t kLargeKeyBytesMin = 4096, kOvershootShare = 128;
// One command evicts at most this many keys, which takes about two milliseconds.
constexpr size_t kEvictedAtOnce = 2048, kIndexedEvictedAtOnce = 128;

uint64_t subtract_or_zero(uint64_t number, uint64_t less) { return number - std::min(number, less); }

uint64_t total_reported_range_bytes(const RangeSizesFrame& frame) {
  uint64_t bytes = 0;
  for (const auto& [range, size] : frame.ranges) bytes += size.bytes;
  return bytes;
}

RangeSize size_minus_freed_bytes(RangeSize size, uint64_t freed) {
  size.bytes = subtract_or_zero(size.bytes, freed);
  return size;
}
}  // namespace

// ---- events ----

void KeyspaceEvictor::set_limit(const SizeLimit& limit) {
  const SizeLimit before = std::exchange(limit_, limit);
  if (before.policy != limit.policy) {
    search_.clear_victims_and_ranks();
    for (auto& [range, heard] : heard_) heard.size.exhausted = false;
  }
  refresh_led_ranges();
  update_size_balance();
  schedule_eviction_pass();
}

void KeyspaceEvictor::schedule_periodic_eviction_pass() {
  ticked_ = true;
  schedule_eviction_pass();
}

void KeyspaceEvictor::record_peer_range_sizes(const RangeSizesFrame& frame) {
  for (const auto& [range, size] : frame.ranges) {
    if (const auto known = heard_.find(range);
        known == heard_.end() || known->second.size.generation <= size.generation)
      heard_[range] = {size, loop_.now()};
  }
  balance_.note_peer_report();
  schedule_eviction_pass();
}

void KeyspaceEvictor::record_peer_eviction_ranks(NodeId from, const EvictionRanksFrame& frame) {
  search_.record_peer_ranks(from, frame);
  schedule_eviction_pass();
}

void KeyspaceEvictor::record_written_bytes(const Replica& replica, size_t bytes) {
  if (std::exchange(evaluating_own_, false)) return;
  balance_.record_written_bytes(bytes);
  written_ += bytes;
  large_key_bytes_ = std::max<uint64_t>(large_key_bytes_, bytes);
  const auto own = led_.find(replica.range());
  if (own != led_.end()) own->second.written += bytes;
  if (own == led_.end() || written_ >= balance_.bytes_between_measurements()) schedule_eviction_pass();
}

bool KeyspaceEvictor::admit_or_hold_writes(RangeId range) {
  if (passing_ || balance_.can_admit_writes()) return true;
  // An eviction may be queued behind a long command that holds one of its keys. That command has to write in order to
  // finish, so holding back writes any longer would deadlock.
  const auto own = led_.find(range);
  if (own != led_.end() && own->second.evicting && loop_.now() >= own->second.evicting_since + kHeldForSizeMax)
    return true;
  if (!std::exchange(holds_, true)) {
    held_since_ = loop_.now();
    schedule_eviction_pass();
  }
  return false;
}

void KeyspaceEvictor::schedule_eviction_pass() {
  if (!std::exchange(woken_, true)) loop_.run_later(life_.guard([this] { measure_and_evict(); }));
}

void KeyspaceEvictor::schedule_eviction_pass_after(Duration pause) {
  if (std::exchange(timer_set_, true)) return;
  loop_.run_after(pause, life_.guard([this] {
    timer_set_ = false;
    schedule_eviction_pass();
  }));
}

void KeyspaceEvictor::measure_and_evict() {
  woken_ = false;
  uses_.set_time(loop_.now());
  refresh_led_ranges();
  const bool all_due = ticked_ || holds_ || written_ >= balance_.bytes_between_measurements();
  if (all_due) written_ = 0;
  for (auto& [range, own] : led_) {
    own.needs_measuring = own.needs_measuring || all_due;
    start_size_measurement_if_due(range, own);
  }
  search_.divide_excess_among_nodes(ticked_);
  update_size_balance();
  send_sizes_and_ranks_if_due();
  search_.decide_if_rank_survey_due(ticked_);
  if (balance_.own_excess() > 0) {
    evict_chosen_victims();
  } else if (search_.needs_survey() && balance_.own_evictable_bytes() > 0) {
    search_.sample_next_page(estimate_victim_count(balance_.own_excess()));
  }
  // If nothing can be evicted, waiting writes run or are refused after one measurement. Waiting for an exact size could
  // take forever while deletions keep arriving.
  resume_held_writes((balance_.lacks_victims() && just_measured_) || loop_.now() >= held_since_ + kHeldForSizeMax);
  ticked_ = just_measured_ = false;
}

// ---- sizes ----

void KeyspaceEvictor::refresh_led_ranges() {
  std::erase_if(led_, [this](const auto& entry) {
    const auto& [range, own] = entry;
    const Replica* replica = ranges_.find(range);
    if (replica != nullptr && replica->is_elected() && replica->core().term() == own.term &&
        replica->shape().generation == own.generation)
      return false;
    if (own.measured) heard_[range] = {size_minus_freed_bytes(own.size, own.freed), loop_.now()};
    return true;
  });
  for (const sharding::RangeMap::Span& span : ranges_.map().spans(keyspace_)) {
    Replica* replica = ranges_.find(span.range);
    if (replica == nullptr || !replica->is_elected() || led_.contains(span.range)) continue;
    led_[span.range] = {
        .serial = ++serials_, .term = replica->core().term(), .generation = replica->shape().generation};
    replica->cache().set_keyspace_full(balance_.full());
  }
  if (ticked_) std::erase_if(heard_, [this](const auto& entry) { return !ranges_.map().has(entry.first); });
}

void KeyspaceEvictor::update_size_balance() {
  using Leader = SizeBalance::Range::Leader;
  std::vector<SizeBalance::Range> all;
  uint64_t unmeasured = 0;
  const Instant now = loop_.now();
  for (const sharding::RangeMap::Span& span : ranges_.map().spans(keyspace_)) {
    SizeBalance::Range& range = all.emplace_back(RangeSize(), Leader::kSilent);
    const auto own = led_.find(span.range);
    const auto heard = heard_.find(span.range);
    if (own != led_.end()) unmeasured += own->second.written;
    if (own != led_.end() && own->second.measured) {
      range = {size_minus_freed_bytes(own->second.size, own->second.freed), Leader::kThisNode};
    } else if (heard != heard_.end()) {
      range = {heard->second.size, now < heard->second.at + kSizeSilentAfter ? Leader::kPeer : Leader::kSilent};
    }
    // A size from before a split would count the keys of the new neighbour twice.
    const sharding::RangeDescriptor* row = node_.directory.find_range(span.range);
    if (range.size.generation < std::max(span.generation, row != nullptr ? row->generation : 0)) range.size = {};
  }
  balance_.recompute_size_and_excess(limit_, all, unmeasured);
  for (const auto& [range, own] : led_) ranges_.find(range)->cache().set_keyspace_full(balance_.full());
}

void KeyspaceEvictor::send_sizes_and_ranks_if_due() {
  RangeSizesFrame frame{keyspace_, {}};
  for (const auto& [range, own] : led_) {
    if (own.measured) frame.ranges.emplace_hint(frame.ranges.end(), range, size_minus_freed_bytes(own.size, own.freed));
  }
  const uint64_t bytes = total_reported_range_bytes(frame), told = total_reported_range_bytes(told_);
  const uint64_t change = std::max(bytes, told) - std::min(bytes, told);
  const bool urgent =
      ticked_ || change > limit_.max_bytes / kSizeNewsShare || balance_.lacks_victims() || told_no_victims_;
  const bool due = loop_.now() >= told_at_ + kSizesToldEvery || (urgent && frame.ranges != told_.ranges) ||
                   (search_.has_unsent_ranks() && ticked_);
  if (frame.ranges.empty() || !due) return;
  const std::string encoded = frame.encode();
  const std::string ranks = search_.take_ranks_frame(keyspace_);
  for (const auto& [node, report] : node_.liveness) {
    if (!report.liveness.reachable) continue;
    if (!ranks.empty()) sender_.send(node, ranks);
    sender_.send(node, encoded);
  }
  told_ = std::move(frame);
  told_at_ = loop_.now();
  told_no_victims_ = balance_.lacks_victims();
}

// Lets the writes that wait for the size limit run, if the SizeBalance admits them. With `ignore_limit` they run in any
// case.
void KeyspaceEvictor::resume_held_writes(bool ignore_limit) {
  if (!holds_ || (!ignore_limit && !balance_.can_admit_writes())) return;
  holds_ = false;
  passing_ = ignore_limit;
  // The range that resumes first uses most of the free space, so the order rotates.
  std::vector<RangeId> order;
  for (const auto& [range, own] : led_) order.push_back(range);
  if (!order.empty()) std::ranges::rotate(order, order.begin() + static_cast<ptrdiff_t>(++resumptions_ % order.size()));
  for (const RangeId range : order) {
    if (Replica* replica = ranges_.find(range)) replica->resume_held();
  }
  passing_ = false;
}

void KeyspaceEvictor::start_size_measurement_if_due(RangeId range, LedRange& own) {
  Replica& replica = *ranges_.find(range);
  // A new leader measures only once it accepts commands. Before that, it may not have applied its predecessor's
  // evictions.
  if (!own.needs_measuring || own.measuring || own.evicting || (!own.measured && !replica.leads())) return;
  // Under a new limit, the expired keys that twcs has kept must go first. Their size would evict live ones.
  if (!own.measured && replica.cache().has_window_backlog()) {
    own.evicted_at = replica.core().last_index();
    return schedule_eviction_pass_after(kEvictionPause);
  }
  const LogIndex applied = replica.applied();
  const bool at_rest = applied >= replica.core().last_index() && !replica.has_unproposed();
  const bool unchanged = own.measured && applied == own.measured_at;
  if (applied < own.evicted_at || (unchanged && !at_rest)) return schedule_eviction_pass_after(kAwaitApplied);
  own.needs_measuring = false;
  if (unchanged) {
    own.written = 0;
    return;
  }
  own.measuring = true;
  own.measured_at = applied;
  const uint64_t unapplied = at_rest ? 0 : std::max<uint64_t>(replica.backlog().pending_bytes, 1);
  replica.tablet().count(loop_.unless_stopped(
      life_.guard([this, range, serial = own.serial, written = subtract_or_zero(own.written, unapplied),
                   freed = own.freed](const Result<storage::RowSum>& sum) {
        LedRange* const counted = find_led_range(led_, range, serial);
        if (counted == nullptr) return;
        counted->measuring = false;
        if (!sum) {
          counted->measured_at = {};  // The next tick tries again.
          return;
        }
        record_measured_range_size(*counted, *sum, written, freed);
      })));
}

// Stores a finished measurement. `written` and `freed` are the parts of the range's counters that `sum` already
// reflects.
void KeyspaceEvictor::record_measured_range_size(LedRange& own, const storage::RowSum& sum, uint64_t written,
                                                 uint64_t freed) {
  const auto at_least_zero = [](int64_t number) { return static_cast<uint64_t>(std::max<int64_t>(number, 0)); };
  RangeSize size{own.generation, at_least_zero(sum.bytes), at_least_zero(sum.rows), at_least_zero(sum.expiring),
                 own.size.exhausted};
  size.exhausted = size.exhausted && size == own.size && loop_.now() < own.exhausted_at + kExhaustedTrusted;
  own.size = size;
  own.measured = just_measured_ = true;
  own.written = subtract_or_zero(own.written, written);
  own.freed = subtract_or_zero(own.freed, freed);
  schedule_eviction_pass();
}

// ---- eviction ----

// Estimates how many keys must be evicted to free `bytes`. Too many do no harm, because the command stops at that size.
uint64_t KeyspaceEvictor::estimate_victim_count(uint64_t bytes) const {
  uint64_t all_bytes = 0, keys = 0;
  for (const auto& [range, own] : led_) {
    all_bytes += own.size.bytes;
    keys += own.size.keys;
  }
  const uint64_t mean = std::max<uint64_t>(std::min(all_bytes / std::max<uint64_t>(keys, 1), victim_bytes_), 1);
  return (bytes + mean - 1) / mean;
}

// Returns how many more ranges may begin an eviction now.
size_t KeyspaceEvictor::available_eviction_slots(uint64_t excess) const {
  if (large_key_bytes_ < kLargeKeyBytesMin) return SIZE_MAX;
  const auto is_evicting = [now = loop_.now()](const auto& entry) {
    return entry.second.evicting && now < entry.second.evicting_since + kHeldForSizeMax;
  };
  const uint64_t at_once = std::max<uint64_t>((excess + limit_.max_bytes / kOvershootShare) / large_key_bytes_, 1);
  return subtract_or_zero(at_once, static_cast<uint64_t>(std::ranges::count_if(led_, is_evicting)));
}

void KeyspaceEvictor::evict_chosen_victims() {
  if (loop_.now() < paused_until_ || search_.should_wait_for_peer_ranks())
    return schedule_eviction_pass_after(kEvictionPause);
  std::vector<Victim>& victims = search_.victims();
  if (victims.empty()) return search_.sample_next_page(estimate_victim_count(balance_.own_excess()));
  struct Batch {
    KeyspaceId rows;  // The id with which the row keys begin. It identifies the database.
    std::vector<std::string> keys = {};
  };
  std::map<RangeId, Batch> batches;
  std::vector<Victim> later, in_use;
  const uint64_t excess = balance_.own_excess(), wanted = estimate_victim_count(excess);
  const size_t ranges_max = available_eviction_slots(excess);
  if (ranges_max == 0) return;  // The answer of an eviction wakes this evictor.
  uint64_t chosen = 0;
  std::string key;
  for (; chosen < wanted && !victims.empty(); victims.pop_back()) {
    Victim& victim = victims.back();
    const auto own = led_.find(victim.range);
    Replica* replica = own != led_.end() && own->second.measured ? ranges_.find(victim.range) : nullptr;
    if (replica == nullptr || !replica->leads()) {
      paused_until_ = loop_.now() + kEvictionPause;  // The range splits, or its leader changes.
      continue;
    }
    if (const FeedQueue* feed = replica->backlog().feed; feed != nullptr && feed->throttles_expiry_and_eviction()) {
      later.push_back(std::move(victim));
      schedule_eviction_pass_after(kEvictionPause);
      continue;
    }
    const KeyspaceId rows{get_big_u32(victim.meta_key.data())};
    const auto batch = batches.find(victim.range);
    const size_t most = replica->shape().has_indexes() ? kIndexedEvictedAtOnce : kEvictedAtOnce;
    // Postpone the key if its range is still evicting or has to be measured first, or if the batch cannot take it.
    if (own->second.evicting || (own->second.needs_measuring && !own->second.measuring && own->second.freed > 0) ||
        (batch != batches.end() ? batch->second.rows != rows || batch->second.keys.size() == most
                                : batches.size() == ranges_max)) {
      later.push_back(std::move(victim));
      continue;
    }
    (void)sharding::user_key_of_meta_row(victim.meta_key, key);
    const ReplicaCache cache = replica->cache();
    if (tracks_uses(limit_.policy) &&
        uses_.now_ms() - cache.access_stats_by_hash(victim.use_hash).idle_ms != victim.used_ms)
      continue;
    if (!cache.is_evictable_now(key)) {
      in_use.push_back(std::move(victim));
      continue;
    }
    batches.try_emplace(victim.range, rows).first->second.keys.push_back(key);
    ++chosen;
  }
  const bool stuck = chosen == 0 && later.empty() && !in_use.empty();
  victims.insert(victims.end(), std::make_move_iterator(later.rbegin()), std::make_move_iterator(later.rend()));
  for (const auto& [range, batch] : batches)
    evict_keys_from_range(range, batch.rows, batch.keys, (excess / wanted + 1) * batch.keys.size());
  if (stuck || chosen > 0) search_.set_avoids_busy_keys(stuck);
  if (stuck) return resume_writes_then_evict_one(in_use);
  if (chosen > 0 || victims.empty()) schedule_eviction_pass();
}

// All victims are in use, possibly by the very writes that wait for the size limit, as when one list fills the
// keyspace. So this lets those writes run, and evicts the first victim that is free afterwards, before another write
// can take it.
void KeyspaceEvictor::resume_writes_then_evict_one(const std::vector<Victim>& in_use) {
  resume_held_writes(true);
  balance_.let_one_write_pass();
  paused_until_ = loop_.now() + kEvictionPause;
  schedule_eviction_pass_after(kEvictionPause);
  std::string key;
  for (const Victim& victim : in_use) {
    (void)sharding::user_key_of_meta_row(victim.meta_key, key);
    Replica* replica = ranges_.find(victim.range);
    if (replica != nullptr && replica->cache().is_evictable_now(key))
      return evict_keys_from_range(victim.range, {get_big_u32(victim.meta_key.data())}, {key}, balance_.own_excess());
  }
}

void KeyspaceEvictor::evict_keys_from_range(RangeId range, KeyspaceId rows, const std::vector<std::string>& keys,
                                            uint64_t bytes) {
  Replica* replica = ranges_.find(range);
  if (replica == nullptr || !replica->leads()) return;
  LedRange& own = led_.at(range);
  own.evicting = true;
  own.evicting_since = loop_.now();
  own.freed += bytes;  // This is an estimate, which the reply corrects.
  balance_.evicting(bytes);
  const auto answered = [this, range, serial = own.serial, bytes](std::string_view reply) {
    const Evicted evicted = decode_bulk<Evicted>(reply).value_or(Evicted());
    counters_.evicted.add_owned(evicted.keys);
    counters_.keyspaces.of(keyspace_).evicted += evicted.keys;
    if (evicted.keys == 0) paused_until_ = loop_.now() + kEvictionPause;
    if (evicted.keys > 0) victim_bytes_ = evicted.bytes / evicted.keys;
    // The estimate of the largest key decays as eviction replaces the contents of the keyspace.
    const double replaced =
        std::min(static_cast<double>(evicted.bytes) / static_cast<double>(limit_.max_bytes + 1), 1.0);
    large_key_bytes_ -= static_cast<uint64_t>(static_cast<double>(large_key_bytes_) * replaced / 2);
    large_key_bytes_ = std::max(large_key_bytes_, subtract_or_zero(evicted.bytes, bytes));
    schedule_eviction_pass();
    LedRange* const done = find_led_range(led_, range, serial);
    Replica* leader = ranges_.find(range);
    if (done == nullptr || leader == nullptr) return;
    done->evicting = false;
    done->freed = subtract_or_zero(done->freed + evicted.bytes, bytes);
    // An eviction that has returned an error may still commit, so wait for the whole log in that case.
    done->evicted_at =
        reply.starts_with('-') ? leader->core().last_index() : leader->cache().highest_acknowledged_index();
    done->needs_measuring = true;
  };
  const std::string request = EvictionRequest{bytes, is_volatile(limit_.policy)}.encode();
  std::vector<std::string_view> argv{kEvictCommand.name, request};
  argv.insert(argv.end(), keys.begin(), keys.end());
  const CommandCall call{&kEvictCommand, argv, {rows, 0}, 2, {router_.register_reply_callback(life_.guard(answered))}};
  std::string reply;
  RespWriter writer(reply, 2);
  evaluating_own_ = true;
  const bool replied = replica->execute(call, writer);
  evaluating_own_ = false;
  if (replied) router_.deliver(call.target, reply);
}

}  // namespace cairn::server
