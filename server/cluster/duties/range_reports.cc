#include "server/cluster/duties/range_reports.h"

#include <algorithm>

#include "server/cluster/duties/health.h"
#include "server/cluster/shard/shards.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr Duration kMeasureEvery = kSecond;
constexpr Duration kMeasureUnwellEvery = 100 * kMillisecond;  // the planner waits for it
constexpr Duration kTellAllEvery = 10 * kSecond;              // frames may be lost
constexpr Duration kTellAllEach = 20 * kMillisecond;          // less often with thousands of ranges
constexpr uint64_t kHealthyLag = 1024;                        // entries
constexpr uint64_t kNewsShare = 50;                           // a figure that has changed by less is not told

bool differ(uint64_t a, uint64_t b) { return std::max(a, b) - std::min(a, b) > std::max(a, b) / kNewsShare; }

// Empty: the range cannot split. A key with more than half of the bytes gets a range of its own.
std::string middle_by_bytes(Replica& replica) {
  std::optional<std::string> key = sharding::key_of_bound(replica.tablet().middle_key());
  if (!key) return {};
  key->resize(std::min(key->size(), kSplitKeyMax - 1));
  if (!sharding::splits_at(replica.shape(), 0, *key)) key->push_back('\0');
  return sharding::splits_at(replica.shape(), 0, *key) ? *key : "";
}
}  // namespace

void RangeReports::tick(Instant now) {
  if (!state_.directory_loaded || state_.identity.node.value == 0) return;
  RangeFactsFrame frame{state_.options.zone, {}};
  for (Replica* replica : shards_.attended()) {
    if (replica->range() != kSystemRange && replica->leads()) measure(*replica, now, frame.ranges);
  }
  const bool all = now >= tell_all_at_;
  if (all) {
    tell_all_at_ = now + std::max(kTellAllEvery, facts_.size() * kTellAllEach);
    std::erase_if(measured_, [&](const auto& entry) {
      const Replica* replica = shards_.find_replica(entry.first);
      return replica == nullptr || replica->core().role() != consensus::Role::kLeader;
    });
    for (const auto& [range, known] : measured_) frame.ranges.emplace_hint(frame.ranges.end(), range, known.told);
    std::erase_if(facts_, [&](const auto& entry) { return !shards_.of(entry.first).ranges().map().has(entry.first); });
  }
  if (!all && frame.ranges.empty()) return;
  shards_.send_to_all(frame.encode());
  take(state_.identity.node, std::move(frame));
}

void RangeReports::measure(Replica& replica, Instant now, FactsByRange& news) {
  const auto [entry, first] = measured_.try_emplace(replica.range());
  Measured& known = entry->second;
  const sharding::RangeDescriptor& shape = replica.shape();
  const bool anew = first || known.term != replica.core().term() || known.told.generation != shape.generation;
  if (!anew && now < known.at + (known.told.healthy ? kMeasureEvery : kMeasureUnwellEvery)) return;
  const storage::TabletStats stats = replica.tablet().stats();
  const uint64_t commands = replica.load().commands();
  RangeFacts facts{shape.generation, stats.amplification.live_bytes + stats.memtable_bytes};
  facts.load = anew ? 0 : (commands - std::min(commands, known.commands)) * kMillisecond / ((now - known.at) / 1000);
  facts.healthy = healthy(replica);
  const NodeOptions& options = state_.options;
  known.hot_since = facts.load > options.split_load ? std::min(known.hot_since, known.at) : kNever;
  const bool hot = known.hot_since != kNever && now >= known.hot_since + options.split_load_time;
  if (is_ordered(shape.keyspace_id)) {
    if (hot) facts.middle = replica.load().middle_key(shape);
    facts.hot_split = facts.middle.empty() ? 0 : 1;
    if (facts.middle.empty()) facts.middle = middle_by_bytes(replica);
    // Only SSTables tell the middle.
    if (facts.bytes > options.split_bytes && 2 * stats.memtable_bytes > facts.bytes) replica.tablet().flush();
  } else if (hot) {
    facts.hot_split = replica.load().middle(shape.first_slot, shape.last_slot);
  }
  known.at = now;
  known.commands = commands;
  known.term = replica.core().term();
  const RangeFacts& told = known.told;
  if (anew || differ(facts.bytes, told.bytes) || differ(facts.load, told.load) || facts.healthy != told.healthy ||
      facts.hot_split != told.hot_split || facts.middle != told.middle) {
    news[replica.range()] = known.told = facts;
  }
}

bool RangeReports::healthy(const Replica& replica) const {
  if (replica.convergent()) {
    const auto copies = shards_.of(replica.range()).convergent().copies(replica.range());
    return std::ranges::all_of(copies, [](const auto& copy) { return copy.state == CopyState::kWhole; });
  }
  const consensus::Status status = replica.core().status();
  return std::ranges::all_of(status.peers, [&](const consensus::PeerStatus& peer) {
    const NodeId node = peer.member.node;
    return state_.peer(node).reachable && !peer.snapshotting && !peer.probing && !peer.suspect &&
           peer.match.value + kHealthyLag >= status.last_index.value && health_.takes_leadership(node, replica.range());
  });
}

void RangeReports::on_frame(NodeId from, std::string_view frame) {
  if (auto decoded = RangeFactsFrame::decode(frame)) take(from, std::move(*decoded));
}

void RangeReports::take(NodeId from, RangeFactsFrame frame) {
  ++version_;
  zones_[from] = std::move(frame.zone);
  for (auto& [range, facts] : frame.ranges) {
    facts.leader = from;
    RangeFacts& known = facts_[range];
    if (facts.generation >= known.generation || state_.given_up(known.leader)) known = facts;
  }
}

}  // namespace cairn::server
