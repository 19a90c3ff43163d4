#include "server/cluster/wire/health_report.h"

#include <algorithm>

#include "base/codec.h"
#include "server/cluster/wire/peer_frames.h"

namespace cairn::server {
namespace {

constexpr uint64_t kRangesMax = 1u << 17;  // The limit of range ids in one report.
constexpr size_t kBytesMax = 1u << 20;
constexpr size_t kVersionMax = 64;
// These mark the optional parts. NodeFacts, which may come at the same position, begin with none of them.
constexpr char kFeedsFollow = '\xff', kWaitsFollow = '\xfe', kStandbyFollows = '\xfd';
constexpr uint8_t kNoRoom = 1, kDraining = 2, kLogFull = 4, kCertificateEnds = 128;
constexpr unsigned kPaceShift = 3, kPaceMask = 3, kPeerStepShift = 5, kPeerStepMask = 3;

// Run-length encodes the differences between ascending ids. Ranges are placed round-robin, so the differences repeat.
void encode_range_id_runs(std::string& out, const std::vector<RangeId>& ranges) {
  std::vector<std::pair<uint64_t, uint64_t>> runs;  // Each run is a difference and its count.
  uint64_t last = 0;
  for (const RangeId range : ranges) {
    const uint64_t distance = range.value - last;
    last = range.value;
    if (runs.empty() || runs.back().first != distance) runs.emplace_back(distance, 0);
    ++runs.back().second;
  }
  put_varint(out, runs.size());
  for (const auto& [distance, times] : runs) {
    put_varint(out, distance);
    put_varint(out, times);
  }
}

uint64_t decode_bounded_count(Decoder& in) {
  const uint64_t n = in.varint();
  if (n <= in.remaining()) return n;
  in.fail();
  return 0;
}

std::vector<RangeId> decode_range_id_runs(Decoder& in, uint64_t& remaining_id_budget) {
  std::vector<RangeId> ranges;
  uint64_t last = 0;
  for (uint64_t runs = decode_bounded_count(in); runs > 0 && in.ok(); --runs) {
    const uint64_t distance = in.varint(), times = in.varint();
    const bool ascends = distance > 0 || (ranges.empty() && times == 1);
    if (!in.ok() || !ascends || times > remaining_id_budget ||
        distance > (~uint64_t{0} - last) / std::max<uint64_t>(times, 1)) {
      in.fail();
      break;
    }
    remaining_id_budget -= times;
    for (uint64_t i = 0; i < times; ++i) ranges.push_back({last += distance});
  }
  return ranges;
}

CopyState decode_replica_state(Decoder& in) {
  const auto state = static_cast<CopyState>(in.u8());
  return state > CopyState::kHalted ? CopyState::kOther : state;
}

void encode_transaction_statistics(std::string& out, const TransactionFacts& facts) {
  for (const uint64_t number : {facts.committed, facts.read, facts.failed, facts.commits, facts.retries, facts.settled,
                                facts.lock_waits, facts.intents, facts.decisions, facts.oldest_intent_ms}) {
    put_varint(out, number);
  }
  put_varint(out, facts.durations.size());
  for (const uint64_t count : facts.durations) put_varint(out, count);
  put_varint(out, facts.hot_locks.size());
  for (const TransactionFacts::HotLock& lock : facts.hot_locks) {
    put_bytes(out, lock.keyspace);
    put_bytes(out, lock.key);
    put_varint(out, lock.waits);
  }
}

TransactionFacts decode_transaction_statistics(Decoder& in) {
  TransactionFacts facts;
  for (uint64_t* number : {&facts.committed, &facts.read, &facts.failed, &facts.commits, &facts.retries, &facts.settled,
                           &facts.lock_waits, &facts.intents, &facts.decisions, &facts.oldest_intent_ms}) {
    *number = in.varint();
  }
  for (uint64_t n = decode_bounded_count(in); n > 0 && in.ok(); --n) facts.durations.push_back(in.varint());
  for (uint64_t n = decode_bounded_count(in); n > 0 && in.ok(); --n) {
    TransactionFacts::HotLock lock{std::string(in.bytes()), std::string(in.bytes()), in.varint()};
    if (facts.hot_locks.size() < TransactionFacts::kHotLocksMax) facts.hot_locks.push_back(std::move(lock));
  }
  return facts;
}

void encode_load_counters(std::string& out, const LoadFacts& load) {
  for (const uint64_t number :
       {load.incarnation, load.uptime_ms, load.commands, load.log_syncs, load.busy_us, load.connections}) {
    put_varint(out, number);
  }
  for (const std::vector<uint64_t>* buckets : {&load.reads, &load.writes}) {
    put_varint(out, buckets->size());
    for (const uint64_t count : *buckets) put_varint(out, count);
  }
}

LoadFacts decode_load_counters(Decoder& in) {
  LoadFacts load;
  for (uint64_t* number :
       {&load.incarnation, &load.uptime_ms, &load.commands, &load.log_syncs, &load.busy_us, &load.connections}) {
    *number = in.varint();
  }
  for (std::vector<uint64_t>* buckets : {&load.reads, &load.writes}) {
    for (uint64_t n = decode_bounded_count(in); n > 0 && in.ok(); --n) buckets->push_back(in.varint());
  }
  return load;
}

// Each optional part is written if it or a later one is there.
void encode_node_statistics(std::string& out, const NodeFacts& facts, bool certificate_expired) {
  put_bytes(out, facts.version);
  for (const uint64_t number : {facts.uptime_s, facts.commands_per_s, facts.memory_bytes, facts.disk_bytes,
                                facts.disk_free_bytes, facts.disk_size_bytes}) {
    put_varint(out, number);
  }
  put_varint(out, facts.level);
  const bool has_users = facts.users.version != 0;
  if (!facts.transactions && !has_users && !facts.load) return;
  encode_transaction_statistics(out, facts.transactions.value_or(TransactionFacts()));
  if (!has_users && !facts.load) return;
  put_varint(out, facts.users.version);
  put_u8(out, has_users && facts.users.stale ? 1 : 0);
  if (!facts.load) return;
  encode_load_counters(out, *facts.load);
  if (!facts.disk) return;
  put_varint(out, facts.disk->room_bytes);
  put_varint(out, facts.disk->scale_bytes);
  put_u8(out, static_cast<uint8_t>(facts.disk->largest));
  put_varint(out, facts.disk->largest_bytes);
  if (!facts.table_indexes && !facts.compactions_lag && !certificate_expired) return;
  const TableIndexFacts indexes = facts.table_indexes.value_or(TableIndexFacts());
  for (const uint64_t bytes : {indexes.all_bytes, indexes.least_bytes, indexes.bytes_max}) put_varint(out, bytes);
  put_u8(out, facts.compactions_lag ? 1 : 0);
  if (certificate_expired) put_u8(out, 1);
}

NodeFacts decode_node_statistics(Decoder& in) {
  NodeFacts facts;
  facts.version = in.bytes().substr(0, kVersionMax);
  for (uint64_t* number : {&facts.uptime_s, &facts.commands_per_s, &facts.memory_bytes, &facts.disk_bytes,
                           &facts.disk_free_bytes, &facts.disk_size_bytes}) {
    *number = in.varint();
  }
  facts.level = in.at_end() ? kFirstLevel : static_cast<uint32_t>(in.varint());
  if (in.ok() && !in.at_end()) facts.transactions = decode_transaction_statistics(in);
  if (in.ok() && !in.at_end()) facts.users = {in.varint(), in.u8() != 0};
  if (in.ok() && !in.at_end()) facts.load = decode_load_counters(in);
  if (in.ok() && !in.at_end())
    facts.disk = {in.varint(), in.varint(), static_cast<DiskFacts::Part>(in.u8()), in.varint()};
  if (in.ok() && !in.at_end()) facts.table_indexes = {in.varint(), in.varint(), in.varint()};
  if (facts.table_indexes == TableIndexFacts()) facts.table_indexes.reset();
  if (in.ok() && !in.at_end()) facts.compactions_lag = in.u8() != 0;
  return facts;
}

}  // namespace

void HealthReport::Feed::join(std::vector<Feed>& all) const {
  const auto known = std::ranges::find(all, keyspace, &Feed::keyspace);
  if (known == all.end()) return all.push_back(*this);
  *known = {keyspace,
            std::max(known->lag_ms, lag_ms),
            std::max(known->bytes, bytes),
            known->lags || lags,
            known->has_dropped || has_dropped,
            known->trouble.empty() ? trouble : known->trouble};
}

std::string HealthReport::encode() const {
  std::string out;
  put_u8(out, static_cast<uint8_t>(FrameKind::kHealth));
  put_u8(out, static_cast<uint8_t>((has_room ? 0 : kNoRoom) | (draining ? kDraining : 0) | (log_full ? kLogFull : 0) |
                                   static_cast<uint8_t>(disk) << kPaceShift |
                                   static_cast<uint8_t>(tls.peer_step) << kPeerStepShift |
                                   (tls.certificate_ends ? kCertificateEnds : 0)));
  put_varint(out, wall_ms);
  put_varint(out, led.size());
  for (const Group& group : led) {
    put_varint(out, group.copies.size());
    for (const Copy& copy : group.copies) {
      put_varint(out, copy.node.value);
      put_u8(out, static_cast<uint8_t>(copy.state));
    }
    encode_range_id_runs(out, group.ranges);
  }
  put_varint(out, lags.size());
  for (const Lag& lag : lags) {
    put_varint(out, lag.node.value);
    put_varint(out, lag.entries);
    put_varint(out, lag.ms);
  }
  put_varint(out, unhealthy.size());
  for (const UnhealthyReplicas& part : unhealthy) {
    put_u8(out, static_cast<uint8_t>(part.state));
    encode_range_id_runs(out, part.ranges);
  }
  if (!feeds.empty()) put_varint(out += kFeedsFollow, feeds.size());
  for (const Feed& feed : feeds) {
    put_bytes(out, feed.keyspace);
    for (const uint64_t number : {feed.lag_ms, feed.bytes}) put_varint(out, number);
    for (const bool flag : {feed.lags, feed.has_dropped}) put_u8(out, flag ? 1 : 0);
    put_bytes(out, feed.trouble);
  }
  if (!waits.empty()) put_varint(out += kWaitsFollow, waits.size());
  for (const Wait& wait : waits) {
    put_varint(out, wait.range.value);
    put_varint(out, wait.source.value);
  }
  if (!standby.ranges.empty()) {
    put_varint(out += kStandbyFollows, standby.lag_ms);
    encode_range_id_runs(out, standby.ranges);
  }
  if (facts) encode_node_statistics(out, *facts, tls.client_certificate_expired);
  return out;
}

std::optional<HealthReport> HealthReport::decode(std::string_view frame) {
  if (frame.size() > kBytesMax) return std::nullopt;
  Decoder in(frame);
  if (in.u8() != static_cast<uint8_t>(FrameKind::kHealth)) return std::nullopt;
  HealthReport report;
  const uint8_t flags = in.u8();
  report.has_room = (flags & kNoRoom) == 0;
  report.draining = (flags & kDraining) != 0;
  report.log_full = (flags & kLogFull) != 0;
  report.disk = static_cast<DiskPace>(flags >> kPaceShift & kPaceMask);
  report.tls = {static_cast<config::PeerTls>(flags >> kPeerStepShift & kPeerStepMask), (flags & kCertificateEnds) != 0};
  report.wall_ms = in.varint();
  uint64_t left = kRangesMax;
  for (uint64_t n = decode_bounded_count(in); n > 0 && in.ok(); --n) {
    Group& group = report.led.emplace_back();
    for (uint64_t copies = decode_bounded_count(in); copies > 0 && in.ok(); --copies) {
      const auto node = in.number<NodeIdTag>();
      group.copies.push_back({node, decode_replica_state(in)});
    }
    group.ranges = decode_range_id_runs(in, left);
  }
  for (uint64_t n = decode_bounded_count(in); n > 0 && in.ok(); --n) {
    Lag& lag = report.lags.emplace_back();
    lag.node = in.number<NodeIdTag>();
    lag.entries = in.varint();
    lag.ms = in.varint();
  }
  for (uint64_t n = decode_bounded_count(in); n > 0 && in.ok(); --n) {
    UnhealthyReplicas& part = report.unhealthy.emplace_back();
    part.state = decode_replica_state(in);
    part.ranges = decode_range_id_runs(in, left);
  }
  const auto skip_mark = [&](char mark) {
    if (!in.ok() || in.at_end() || frame[frame.size() - in.remaining()] != mark) return false;
    (void)in.u8();
    return true;
  };
  const auto length_of_list = [&](char mark) { return skip_mark(mark) ? decode_bounded_count(in) : 0; };
  for (uint64_t n = length_of_list(kFeedsFollow); n > 0 && in.ok(); --n) {
    report.feeds.push_back(
        {std::string(in.bytes()), in.varint(), in.varint(), in.u8() != 0, in.u8() != 0, std::string(in.bytes())});
  }
  for (uint64_t n = length_of_list(kWaitsFollow); n > 0 && in.ok(); --n)
    report.waits.push_back({in.number<RangeIdTag>(), in.number<NodeIdTag>()});
  if (skip_mark(kStandbyFollows)) {
    report.standby.lag_ms = in.varint();
    left = kRangesMax;
    report.standby.ranges = decode_range_id_runs(in, left);
  }
  if (in.ok() && !in.at_end()) report.facts = decode_node_statistics(in);
  if (in.ok() && !in.at_end()) report.tls.client_certificate_expired = in.u8() == 1;
  if (!in.ok()) return std::nullopt;
  return report;
}

}  // namespace cairn::server
