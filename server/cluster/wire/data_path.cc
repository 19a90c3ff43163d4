#include "server/cluster/wire/data_path.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::server {
namespace {
constexpr Duration kDataSilenceMax = kSecond;  // TCP repeats a lost packet twice within this time.
constexpr Duration kProbeLateAfter = 400 * kMillisecond;
// TCP moves one window in each round trip, so a distant path carries less without being faulty. A path that moves
// four packets in that time is busy rather than faulty.
constexpr uint64_t kBusyWindowBytes = 6000;
constexpr Duration kBusyRoundTripMin = 3 * kMillisecond;
constexpr uint64_t kSocketBufferBytes = 800'000;  // This many bytes may still be in socket buffers ahead of a probe.
constexpr uint64_t kProvingBytes = 64U << 10U;  // Receiving this many bytes proves that full-sized packets get through.
constexpr Duration kWatchedAfterLateness = 4 * kSecond;
constexpr Duration kSideInterval = kSecond;
// Each probe that fails costs the commands in progress a retry.
constexpr Duration kBlockedSideInterval = 15 * kSecond;
constexpr Duration kSideBlockedAfter = 2 * kSecond;
constexpr size_t kPendingProbesMax = 256;

uint64_t total_transferred_bytes(const DataPath::Situation& situation) {
  return situation.traffic.sent + situation.traffic.received + situation.side_bytes;
}
}  // namespace

std::vector<ProbeFrame> DataPath::check_path_and_make_probes(const Situation& situation) {
  detect_stall_and_delay(situation);
  const Instant now = situation.now;
  std::vector<ProbeFrame> probes;
  if (now >= probe_at_) probes.push_back(make_data_channel_probe(situation));
  for (SideChannel& side : sides_) {
    // All probes are answered on the data channel. While that is slow or stalled, a missing answer is no evidence
    // against a side channel.
    if (situation.excused || stalled_ || situation.misses_our_data || current_round_trip_time(now) > kProbeLateAfter)
      side.unanswered_since = 0;
    if (now < side.probe_at || situation.excused || !(side.failed || situation.probes_side_channels)) continue;
    const Duration interval = side.blocked ? kBlockedSideInterval : kSideInterval;
    side.probe_at = now + interval;
    if (side.unanswered_since == 0) side.unanswered_since = now;
    probes.push_back({.channel = side.channel, .sent_at = now, .next_in = interval, .padded = side.failed});
  }
  return probes;
}

void DataPath::update_without_probing(const Situation& situation) {
  CAIRN_ASSERT(situation.excused);
  pending_probes_.clear();
  round_trip_ = 0;
  for (SideChannel& side : sides_) side.unanswered_since = 0;
  detect_stall_and_delay(situation);
}

void DataPath::detect_stall_and_delay(const Situation& situation) {
  const Instant now = situation.now;
  const bool arrives = situation.traffic.received != received_;
  received_ = situation.traffic.received;
  proven_ = proven_ || received_ >= received_at_loss_ + kProvingBytes;
  if (arrives && proven_) stalled_ = false;
  if ((arrives && proven_) || situation.excused || flowed_at_ == 0) flowed_at_ = now;
  if (now > flowed_at_ + peer_interval_ + kDataSilenceMax + 2 * situation.distance) stalled_ = true;

  if (situation.excused) excused_at_ = now;
  late_ = false;
  if (pending_probes_.empty()) return;
  const PendingProbe& oldest = pending_probes_.front();
  const uint64_t ahead = std::min(oldest.bytes - answered_bytes_, kSocketBufferBytes);
  const uint64_t moved = std::max(ahead, total_transferred_bytes(situation) - oldest.bytes);
  const uint64_t round_trips = (now - oldest.sent_at) / std::max(situation.distance, kBusyRoundTripMin);
  late_ = now > std::max(oldest.sent_at, excused_at_) + kProbeLateAfter + 2 * situation.distance &&
          moved < round_trips * kBusyWindowBytes;
  if (late_) late_at_ = now;
}

ProbeFrame DataPath::make_data_channel_probe(const Situation& situation) {
  const Instant now = situation.now;
  const bool doubted = wants_padding_ || situation.misses_our_data;
  const bool watched = doubted || !pending_probes_.empty() || (late_at_ != 0 && now < late_at_ + kWatchedAfterLateness);
  const Duration interval = watched ? kInterval : situation.interval;
  // Padded probes are rate-limited, so that they do not congest a link with little bandwidth.
  const bool padded = (doubted || now >= padded_at_ + situation.padded_interval) &&
                      (pending_probes_.empty() || now >= padded_at_ + kDataSilenceMax);
  if (padded) padded_at_ = now;
  probe_at_ = now + interval;
  if (pending_probes_.size() < kPendingProbesMax) pending_probes_.push_back({now, total_transferred_bytes(situation)});
  return {.sent_at = now, .next_in = interval, .padded = padded};
}

ProbeAnswerFrame DataPath::record_probe_and_make_answer(Instant now, const ProbeFrame& probe) {
  if (probe.channel == Channel::kData) {
    proven_ = proven_ || probe.padded;
    if (proven_) {
      peer_interval_ = std::min(probe.next_in, kIntervalMax);
      flowed_at_ = now;
      stalled_ = false;
    }
  }
  return {.channel = probe.channel, .sent_at = probe.sent_at, .wants_padding = !proven_};
}

void DataPath::record_probe_answer(Instant now, const ProbeAnswerFrame& answer) {
  if (answer.sent_at > now) return;
  if (answer.channel != Channel::kData) {
    SideChannel& side = sides_[side_index(answer.channel)];
    side.unanswered_since = 0;
    if (answer.sent_at > side.lost_at) side.failed = side.blocked = false;
    return;
  }
  while (!pending_probes_.empty() && pending_probes_.front().sent_at <= answer.sent_at) {
    answered_bytes_ = pending_probes_.front().bytes;
    pending_probes_.pop_front();
  }
  round_trip_ = now - answer.sent_at;
  answered_up_to_ = std::max(answered_up_to_, answer.sent_at);
  wants_padding_ = answer.wants_padding;
  if (wants_padding_) probe_at_ = std::min(probe_at_, answer.sent_at + kInterval);
}

void DataPath::record_connection_loss(Instant now, Channel channel, const Traffic& traffic) {
  if (channel != Channel::kData) {
    SideChannel& side = sides_[side_index(channel)];
    side.failed = true;
    side.lost_at = now;
    side.blocked = side.blocked || (side.unanswered_since != 0 && now >= side.unanswered_since + kSideBlockedAfter);
    return;
  }
  proven_ = false;
  received_at_loss_ = traffic.received;
  pending_probes_.clear();
  wants_padding_ = true;
  probe_at_ = std::min(probe_at_, std::max(now, padded_at_ + kInterval));
}

Duration DataPath::current_round_trip_time(Instant now) const {
  return std::max(round_trip_, pending_probes_.empty() ? 0 : now - pending_probes_.front().sent_at);
}

}  // namespace cairn::server
