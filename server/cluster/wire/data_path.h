// Examines the connections that carry data between this node and one peer. Heartbeats have connections and a thread of
// their own, so they say nothing about these. It sends no frames itself and has no clock.
//
// A full queue is no fault. So the path counts as stalled only if no bytes arrive, and as late only if it moves few
// in each round trip. Both judgements are suspended while either range loop lags.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <vector>

#include "base/types.h"
#include "server/cluster/wire/probe_frames.h"
#include "server/cluster/wire/transport.h"

namespace cairn::server {

class DataPath {
 public:
  struct Situation {
    Instant now = 0;
    Traffic traffic;               // The bytes sent and received on Channel::kData.
    uint64_t side_bytes = 0;       // The traffic of Channel::kBulk and Channel::kLarge, which share the bandwidth.
    Duration distance = 0;         // The shortest round trip of a heartbeat.
    Duration interval = 0;         // The time between two probes while all is healthy.
    Duration padded_interval = 0;  // The time between two padded probes while all is healthy.
    // Nothing can be expected of the peer now: a range loop lags, heartbeats do not pass, or its build has no probes.
    bool excused = false;
    bool misses_our_data = false;       // The peer reports that it gets this node's heartbeats, but not its data.
    bool probes_side_channels = false;  // Probes open these connections even if nothing else needs them.
  };

  static constexpr Duration kInterval = 250 * kMillisecond;  // The shortest time between two probes.
  static constexpr Duration kIntervalMax = 3 * kSecond;

  // Judges the path, and returns the probes to send now.
  std::vector<ProbeFrame> check_path_and_make_probes(const Situation& situation);
  // Call this instead of check_path_and_make_probes() while the peer is not being probed.
  void update_without_probing(const Situation& situation);
  ProbeAnswerFrame record_probe_and_make_answer(Instant now, const ProbeFrame& probe);
  void record_probe_answer(Instant now, const ProbeAnswerFrame& answer);
  // A connection of the channel, in either direction, was lost or could not be made.
  void record_connection_loss(Instant now, Channel channel, const Traffic& traffic);

  bool stalled() const { return stalled_; }  // The peer's data does not arrive here.
  bool late() const { return late_; }        // The oldest probe that awaits its answer is overdue.
  // How long frames have lately taken to the peer and back, whatever the cause.
  Duration current_round_trip_time(Instant now) const;
  // Whether the connections of Channel::kBulk or Channel::kLarge keep failing, while probes on them get no answer.
  bool blocked(Channel channel) const { return sides_[side_index(channel)].blocked; }
  // Whether no connection of that channel has failed since the last answer to a probe on it.
  bool works(Channel channel) const { return !sides_[side_index(channel)].failed; }
  // The peer has read all data that this node sent before the returned time.
  Instant answered_up_to() const { return answered_up_to_; }

 private:
  struct PendingProbe {
    Instant sent_at = 0;
    uint64_t bytes = 0;  // The total traffic in both directions when the probe was sent.
  };
  struct SideChannel {
    Channel channel = Channel::kBulk;
    Instant probe_at = 0;
    Instant unanswered_since = 0;  // 0: the last probe has its answer.
    Instant lost_at = 0;
    bool failed = false;  // A connection was lost, and no probe has been answered since.
    bool blocked = false;
  };
  static size_t side_index(Channel channel) { return channel == Channel::kBulk ? 0 : 1; }

  void detect_stall_and_delay(const Situation& situation);
  ProbeFrame make_data_channel_probe(const Situation& situation);

  // These members describe the direction from the peer to this node.
  Instant flowed_at_ = 0;  // When data has last arrived on a proven connection, or none could be expected.
  Duration peer_interval_ = 2 * kInterval;  // The probe interval that the peer has announced last.
  uint64_t received_ = 0, received_at_loss_ = 0;
  // The connection has carried large packets. Behind an MTU black hole each new one carries a few small frames first.
  bool proven_ = false;
  bool stalled_ = false;

  // These members describe the probes of this node.
  std::deque<PendingProbe> pending_probes_;
  Instant probe_at_ = 0, padded_at_ = 0, excused_at_ = 0, late_at_ = 0, answered_up_to_ = 0;
  uint64_t answered_bytes_ = 0;  // PendingProbe::bytes of the last probe that was answered.
  Duration round_trip_ = 0;
  bool wants_padding_ = true;
  bool late_ = false;
  std::array<SideChannel, 2> sides_ = {{{.channel = Channel::kBulk}, {.channel = Channel::kLarge}}};
};

}  // namespace cairn::server
