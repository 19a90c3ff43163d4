// The frames with which nodes probe the connections between them (docs/internals/formats/peer.md).
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "server/cluster/wire/transport.h"

namespace cairn::server {

// The symptoms of failure that a node observes in its own work, whatever their cause.
struct Outcomes {
  bool commands_fail = false;   // Commands of the node's clients have failed lately, through no fault of theirs.
  bool commits_stall = false;   // A range that the node leads has entries that it does not get committed.
  bool clients_paused = false;  // CLIENT PAUSE holds the writes of the node's clients.
  bool flushes_lag = false;     // Writes keep waiting until the node has flushed memtables.
  bool forwards_wait = false;   // Commands that the node has forwarded have lately had no answer for seconds.
  friend bool operator==(const Outcomes&, const Outcomes&) = default;
};

// A node's diagnosis of itself and of its links, which it sends to all peers.
struct Findings {
  bool loop_lags = false;     // The node's range loop is busy, so its probes and answers are late.
  bool on_probation = false;  // The node wants to lead no range: see NetworkDiagnosis.
  Outcomes outcomes = {};
  std::vector<NodeId> slow = {};      // The peers whose answers keep coming late, in ascending order.
  std::vector<NodeId> bypassed = {};  // The peers to which Channel::kLarge or Channel::kBulk is blocked, ascending.
  std::vector<NodeId> stalled = {};   // The peers whose heartbeats arrive while their data does not, ascending.
  // The peers whose heartbeats arrive but that count as unreachable, in ascending order.
  std::vector<NodeId> unreached = {};
  // The extra latency that the node sees on most of its links, or that its own pauses cause. See UsualDelay.
  Duration delay = 0;

  // The findings travel with the heartbeats, because the data channel may be what is faulty.
  std::string encode() const;  // FrameKind::kFindings
  // Ignores any bytes after the known fields, because a later version may add fields.
  static std::optional<Findings> decode(std::string_view frame);
  friend bool operator==(const Findings&, const Findings&) = default;
};

// A probe uses the same connections and event loops as commands and log entries, so it meets the same faults.
struct ProbeFrame {
  // A padded probe is larger than any packet, also with jumbo frames.
  static constexpr size_t kPaddingBytes = 9200;

  Channel channel = Channel::kData;  // The channel on which the probe was sent.
  Instant sent_at = 0;               // By the sender's clock. The receiver only echoes it.
  Duration next_in = 0;              // The next probe on this channel leaves after this time at the latest.
  bool padded = false;
  std::string encode() const;
  static std::optional<ProbeFrame> decode(std::string_view frame);
};

// FrameKind::kProbeAnswer always travels on the data channel.
struct ProbeAnswerFrame {
  Channel channel = Channel::kData;
  Instant sent_at = 0;
  bool wants_padding = false;  // The receiver has not yet seen a large packet on this connection.
  std::string encode() const;
  static std::optional<ProbeAnswerFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
