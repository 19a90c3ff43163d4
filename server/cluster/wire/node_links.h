// Liveness between nodes: one link per node pair, shared by all groups (docs/internals/consensus.md, "Elections" and
// "Reads", says what they rely on).
//
// A node asks its peers for support with every heartbeat. A supporter promises, for `promise` from the receipt, not to
// let any of its replicas vote against groups led from the supported node. Support has an epoch; it ends only by
// withdrawal, which is irrevocable: the next grant has a higher epoch.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/types.h"
#include "consensus/replicated_log.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/cluster/wire/transport.h"

namespace cairn::server {

struct LinkOptions {
  Duration heartbeat = 25 * kMillisecond;  // between heartbeats to one peer
  // The longest time for which a node promises, with one heartbeat reply, not to vote against the peer's leaders. It is
  // also the time used with an older peer whose heartbeats name no duration.
  Duration promise = 400 * kMillisecond;
  // The longest silence of a peer before this node stops supporting its leaders. It is at least `promise`.
  Duration suspicion = 800 * kMillisecond;
  // The lower bounds of `promise` and `suspicion`, between nodes whose heartbeats name durations. 0: this node names
  // none, like the first version.
  Duration short_promise = 100 * kMillisecond;
  Duration short_suspicion = 250 * kMillisecond;
  // A node that has written nothing for some seconds sends fewer heartbeats, and asks for longer leases to span the
  // gaps.
  Duration calm_heartbeat = 75 * kMillisecond;
  Duration calm_promise = 200 * kMillisecond;
  // If a tick is late by more than this, this process was paused, and peers are not blamed for the silence.
  Duration pause_tolerance = 20 * kMillisecond;
  Duration standstill = 2 * kSecond;  // a peer that has said for so long that it makes no progress counts as lost
  uint32_t drift_ppm = 10'000;        // bound on the relative drift of two monotonic clocks
};

// The liveness of one peer, and the nodes which that peer reaches, as reported to the main event loop (the range loop).
struct PeerReport {
  NodeId node;
  consensus::PeerLiveness liveness;
  std::vector<NodeId> reachable;
  // The delay for each written byte, in picoseconds, that lets the peer's flushes keep up.
  uint64_t write_delay_ps = 0;
  // The peer sends heartbeats but has made no progress for LinkOptions::standstill, so it counts as unreachable.
  bool stands_still = false;

  // Whether nothing but the end of a lease has changed since `before`.
  bool renews(const consensus::PeerLiveness& before) const {
    return before.incarnation == liveness.incarnation && before.granted == liveness.granted &&
           before.held == liveness.held && before.reachable == liveness.reachable;
  }
};

// Pure apart from the transport it sends through: no clock, no threads. Thread safety: on the link loop.
class NodeLinks {
 public:
  // `report` is called whenever something about a peer changed, also for plain renewals; the owner posts it to the
  // range loop in order. `first_life`: the data directory is new, so the node cannot have promised anything before a
  // restart.
  NodeLinks(NodeId self, Incarnation incarnation, const LinkOptions& options, Transport& transport,
            std::function<void(const PeerReport&)> report, Instant now, bool first_life);

  void set_peers(const std::vector<NodeId>& peers);
  void on_frame(Instant now, const PeerIdentity& from, std::string_view frame);
  void on_disconnected(Instant now, NodeId peer, bool refused);
  // Sends heartbeats, withdraws support, notices silence. Returns when it shall be called again. `healthy`: the range
  // loop and the log of this node have made progress within the last two seconds. `write_delay_ps`: see HeartbeatFrame.
  // `calm`: see LinkOptions.
  Instant tick(Instant now, bool healthy, uint64_t write_delay_ps = 0, bool calm = false);
  // Gives up the leases of this node's leaders, so that peers may elect at once. It is the last act of a graceful stop.
  void relinquish();

 private:
  // Tracks the longest gap between two events, such as heartbeats, in about the last minute.
  struct RecentGaps {
    Duration longest = 0, before = 0;
    Instant since = 0;
    void note(Instant now, Duration gap);
  };
  struct Peer {
    bool member = false;
    Incarnation incarnation;
    // This node's support for the peer: its promise not to vote against the peer's leaders.
    SupportEpoch granted;     // 0 = none
    SupportEpoch last_epoch;  // highest ever granted
    Instant promised_until = 0;
    bool refused = false;  // The peer has refused a connection, so no process listens at its address.
    // The peer's support for this node: its promise not to vote against this node's leaders.
    SupportEpoch held;
    Instant held_until = 0;
    Instant last_heard = 0;
    // Since its last start, the peer has sent heartbeats that name the duration of a lease.
    bool names_lengths = false;
    Duration round_trip = 0;  // smoothed
    RecentGaps gaps;
    bool reachable = false;
    // Since when the peer's heartbeats have said that it makes no progress. 0: it is healthy.
    Instant unhealthy_since = 0;
    bool stands_still = false;
    std::vector<NodeId> hears;
    uint64_t write_delay_ps = 0;
  };

  void on_heartbeat(Instant now, Peer& peer, const PeerIdentity& from, const HeartbeatFrame& frame);
  void on_reply(Instant now, Peer& peer, const HeartbeatReplyFrame& frame);
  Duration patience(const Peer& peer) const;
  Instant judge(Instant now, NodeId id, Peer& peer, bool healthy);
  void send_heartbeats(Instant now, bool healthy, uint64_t write_delay_ps, bool calm);
  void notice_incarnation(Peer& peer, Incarnation incarnation);
  void withdraw(Peer& peer);
  void report(NodeId node, const Peer& peer);

  const NodeId self_;
  const Incarnation incarnation_;
  const LinkOptions options_;
  Transport& transport_;
  std::function<void(const PeerReport&)> report_;
  std::map<NodeId, Peer> peers_;
  // Until then this node promises peers nothing, because promises from before its restart may still hold.
  Instant silent_until_;
  Instant tick_at_;
  Instant heartbeat_at_ = 0;
  RecentGaps own_pauses_;
  uint64_t sequence_ = 0;
  bool relinquished_ = false;
};

}  // namespace cairn::server
