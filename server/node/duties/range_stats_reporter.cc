#include "server/node/duties/range_stats_reporter.h"

#include <algorithm>

#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/node_health_monitor.h"
#include "server/replica/replica.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
constexpr Duration kMeasureEvery = kSecond;
// Unhealthy ranges are measured more often, because the planner waits for them to recover.
constexpr Duration kMeasureUnwellEvery = 100 * kMillisecond;
constexpr Duration kTallyEvery = 200 * kMillisecond;
// How long CommandMix::too_large stays set, so that every node samples it.
constexpr Duration kTooLargeToldFor = 3 * kSecond;
// Unchanged statistics are resent this often, in case frames were lost.
constexpr Duration kTellAllEvery = 10 * kSecond;
// The resend interval per range, which matters with thousands of ranges.
constexpr Duration kTellAllEach = 20 * kMillisecond;
constexpr uint64_t kHealthyLag = 1024;  // A healthy follower is at most this many entries behind.
constexpr uint64_t kNewsShare = 50;     // A figure is reported again when it has changed by more than 1/50.

bool differ_significantly(uint64_t a, uint64_t b) {
  return std::max(a, b) - std::min(a, b) > std::max(a, b) / kNewsShare;
}

bool differ_significantly(const CommandMix& a, const CommandMix& b) {
  return differ_significantly(a.writes, b.writes) || differ_significantly(a.crossing, b.crossing) ||
         a.too_large != b.too_large || a.prefix != b.prefix;
}

// The sum takes the prefix of the part that adds the most crossing commands.
void accumulate_command_mix(CommandMix& sum, const CommandMix& part) {
  if (sum.prefix.empty() || part.crossing > sum.crossing) sum.prefix = part.prefix;
  sum.writes += part.writes;
  sum.crossing += part.crossing;
  sum.too_large = sum.too_large || part.too_large;
}

// Returns the key that halves the range's bytes, or an empty string if it cannot split. A key with more than half of
// the bytes gets a range of its own.
std::string split_key_halving_bytes(Replica& replica) {
  std::optional<std::string> key = sharding::key_of_bound(replica.tablet().middle_key());
  if (!key) return {};
  key->resize(std::min(key->size(), kSplitKeyMax - 1));
  if (!sharding::splits_at(replica.shape(), 0, *key)) key->push_back('\0');
  return sharding::splits_at(replica.shape(), 0, *key) ? *key : "";
}
}  // namespace

void RangeStatsReporter::tick(Instant now) {
  if (!state_.directory_loaded || state_.identity.node.value == 0) return;
  RangeFactsFrame frame{state_.options.zone, {}};
  frame.machine = state_.options.machine;
  if (told_machine_ != frame.machine) {
    told_machine_ = frame.machine;
    tell_all_at_ = 0;
  }
  frame.loop_is_full = clients_.loop_is_full();
  if (std::exchange(told_full_loop_, frame.loop_is_full) != frame.loop_is_full) tell_all_at_ = 0;
  if (now >= tally_at_) {
    tally_at_ = now + kTallyEvery;
    frame.transactions = take_transaction_counts();
    std::ranges::copy(data_plane_.transactions().take_outgrown_keyspaces(), std::back_inserter(frame.outgrown));
  }
  for (Replica* replica : data_plane_.ranges().replicas_to_tick()) {
    if (replica->range() != kSystemRange && replica->leads()) measure_and_collect_changes(*replica, now, frame.ranges);
  }
  const bool all = now >= tell_all_at_;
  if (all) {
    tell_all_at_ = now + std::max(kTellAllEvery, facts_.size() * kTellAllEach);
    std::erase_if(measured_, [&](const auto& entry) {
      const Replica* replica = data_plane_.ranges().find(entry.first);
      return replica == nullptr || replica->core().role() != consensus::Role::kLeader;
    });
    for (const auto& [range, known] : measured_) frame.ranges.emplace_hint(frame.ranges.end(), range, known.told);
    std::erase_if(facts_, [&](const auto& entry) { return !data_plane_.ranges().map().has(entry.first); });
  }
  if (all || !frame.ranges.empty() || !frame.transactions.empty() || !frame.outgrown.empty()) {
    data_plane_.send_to_all(frame.encode());
    store_report(state_.identity.node, std::move(frame));
  }
  if (now >= sample_at_) record_keyspace_traffic_sample(now);
}

TransactionTallies RangeStatsReporter::take_transaction_counts() {
  TransactionTallies all;
  for (auto& [range, tally] : data_plane_.transactions().take_tallies()) {
    all[range].count += tally.count;
    all[range].key = std::move(tally.key);
  }
  return all;
}

void RangeStatsReporter::add_transactions_to_range_load(NodeId origin, const TransactionTallies& tallies) {
  for (const auto& [range, tally] : tallies) {
    Replica* replica = data_plane_.ranges().find(range);
    if (replica == nullptr || !replica->leads()) continue;
    replica->load().count_transactions(tally.count, tally.key);
    replica->load().origins().of_peer(origin) += tally.count;
  }
}

void RangeStatsReporter::record_keyspace_traffic_sample(Instant now) {
  sample_at_ = now + kMeasureEvery;
  std::map<KeyspaceId, WorkloadHistory::Second> seconds;
  for (const auto& [id, row] : state_.directory.ranges()) {
    if (row.whole || consensus::is_convergent(row.keyspace_id)) continue;
    WorkloadHistory::Second& second = seconds[row.keyspace_id];
    ++second.ranges;
    const auto known = facts_.find(id);
    if (known == facts_.end() || !state_.reaches(known->second.leader)) continue;
    second.load += known->second.load;
    accumulate_command_mix(second.mix, known->second.mix);
  }
  traffic_.record_traffic_sample(seconds, now);
  clients_.update_overload_shedding_state(now);
  if (std::ranges::any_of(seconds, [](const auto& keyspace) { return keyspace.second.load > 0; })) ++version_;
}

void RangeStatsReporter::measure_rates(Replica& replica, Measured& known, Instant now, RangeFacts& facts) const {
  const LoadSample::Counts counts = replica.load().counts();
  const uint64_t elapsed_us = std::max<uint64_t>((now - known.at) / kMicrosecond, 1);
  const auto rate = [&](uint64_t total, uint64_t before) {
    return ((total - std::min(total, before)) * (kSecond / kMicrosecond) + elapsed_us / 2) / elapsed_us;
  };
  facts.load = rate(counts.commands, known.counts.commands);
  if (counts.too_large > known.counts.too_large) known.too_large_until = now + kTooLargeToldFor;
  facts.mix = {rate(counts.writes, known.counts.writes), rate(counts.crossing, known.counts.crossing),
               now < known.too_large_until};
  if (facts.mix.crossing > 0 || facts.mix.too_large) facts.mix.prefix = replica.load().crossing_prefix();
}

// A new leader has measured nothing yet. The planner would take its range for idle, so it repeats the last figures of
// the range, or of the two that have merged into it.
void RangeStatsReporter::inherit_last_reported_rates(const sharding::RangeDescriptor& shape, RangeFacts& facts) const {
  const auto inherit = [&](const RangeFacts& earlier) {
    facts.load += earlier.load;
    accumulate_command_mix(facts.mix, earlier.mix);
  };
  if (const auto own = facts_.find(shape.id); own != facts_.end()) {
    if (own->second.generation == shape.generation) inherit(own->second);
    return;
  }
  for (const auto& [parent, serial] : shape.made_from) {
    if (const auto earlier = facts_.find(parent); earlier != facts_.end()) inherit(earlier->second);
  }
}

void RangeStatsReporter::measure_and_collect_changes(Replica& replica, Instant now, FactsByRange& changed_facts) {
  const auto [entry, first] = measured_.try_emplace(replica.range());
  Measured& known = entry->second;
  const sharding::RangeDescriptor& shape = replica.shape();
  const bool anew = first || known.term != replica.core().term() || known.told.generation != shape.generation;
  if (!anew && now < known.at + (known.told.healthy ? kMeasureEvery : kMeasureUnwellEvery)) return;
  const storage::TabletStats stats = replica.tablet().stats();
  RangeFacts facts{shape.generation, stats.amplification.live_bytes + stats.memtable_bytes};
  anew ? inherit_last_reported_rates(shape, facts) : measure_rates(replica, known, now, facts);
  if (anew) known.clients = clients_.start_watching(replica, now);
  facts.clients = clients_.update_client_location(replica, known.clients, now);
  facts.healthy = all_replicas_are_healthy(replica);
  const NodeOptions& options = state_.options;
  known.hot_since = !anew && facts.load > options.split_load ? std::min(known.hot_since, known.at) : kNever;
  const bool hot = known.hot_since != kNever && now >= known.hot_since + options.split_load_time;
  if (is_ordered(shape.keyspace_id)) {
    if (hot) facts.middle = replica.load().middle_key(shape);
    facts.hot_split = facts.middle.empty() ? 0 : 1;
    if (facts.middle.empty()) facts.middle = split_key_halving_bytes(replica);
    // The split key is estimated from SSTables only, so flush if most data is in the memtable.
    if (facts.bytes > options.split_bytes && 2 * stats.memtable_bytes > facts.bytes) replica.tablet().flush();
  } else if (hot) {
    facts.hot_split = replica.load().middle(shape.first_slot, shape.last_slot);
  }
  known.at = now;
  known.counts = replica.load().counts();
  known.term = replica.core().term();
  const RangeFacts& told = known.told;
  if (anew || differ_significantly(facts.bytes, told.bytes) || differ_significantly(facts.load, told.load) ||
      facts.healthy != told.healthy || facts.hot_split != told.hot_split || facts.middle != told.middle ||
      differ_significantly(facts.mix, told.mix) || facts.clients != told.clients) {
    changed_facts[replica.range()] = known.told = facts;
  }
}

bool RangeStatsReporter::all_replicas_are_healthy(const Replica& replica) const {
  if (replica.convergent()) {
    const auto copies = data_plane_.convergent().replica_health(replica.range());
    return std::ranges::all_of(copies, [](const auto& copy) { return copy.state == ReplicaCondition::kWhole; });
  }
  const consensus::Status status = replica.core().status();
  return std::ranges::all_of(status.peers, [&](const consensus::PeerStatus& peer) {
    const NodeId node = peer.member.node;
    return state_.peer(node).reachable && !peer.snapshotting && !peer.probing && !peer.suspect &&
           peer.match.value + kHealthyLag >= status.last_index.value &&
           health_.can_accept_leadership(node, replica.range());
  });
}

void RangeStatsReporter::on_frame(NodeId from, std::string_view frame) {
  if (auto decoded = RangeFactsFrame::decode(frame)) store_report(from, std::move(*decoded));
}

void RangeStatsReporter::store_report(NodeId from, RangeFactsFrame frame) {
  add_transactions_to_range_load(from, frame.transactions);
  for (const KeyspaceId keyspace : frame.outgrown) traffic_.note_refused_transaction(keyspace, loop_.now());
  ++version_;
  locations_[from] = {std::move(frame.zone), std::move(frame.machine), frame.loop_is_full};
  for (auto& [range, facts] : frame.ranges) {
    facts.leader = from;
    RangeFacts& known = facts_[range];
    if (facts.generation >= known.generation || state_.given_up(known.leader)) known = facts;
  }
}

}  // namespace cairn::server
