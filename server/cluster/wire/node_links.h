// Liveness between nodes: one link per node pair, shared by all groups (docs/internals/consensus.md, "Elections" and
// "Reads", says what they rely on).
//
// A node asks its peers for support with every heartbeat. A supporter promises, for `promise` from the receipt, not to
// let any of its replicas vote against groups led from the supported node. Support has an epoch; it ends only by
// withdrawal, which is irrevocable: the next grant has a higher epoch. A node that uses no lease asks for support
// without a promise, so that nobody waits for one when it dies.
//
// To hear a peer is not to reach it. The peer must also answer this node's heartbeats, and data must flow in both
// directions. Otherwise it is unreachable, and loses support as if it were dead.
//
// In a large cluster a link that nobody uses *rests*: the node asks that peer only in every few rounds of heartbeats.
// Promises are as long as ever, so leases over a resting link lapse between two heartbeats. Each node decides alone
// which of its links rest, because a peer answers every heartbeat at once.
// Invariant: a link to a reachable peer rests only while that peer has answered the last heartbeat with a promise.
#pragma once

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/types.h"
#include "consensus/replicated_log.h"
#include "server/cluster/wire/late_answers.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/cluster/wire/probe_frames.h"
#include "server/cluster/wire/transport.h"

namespace cairn::server {

struct LinkOptions {
  Duration heartbeat = 25 * kMillisecond;  // between heartbeats to one peer
  // How long one grant of support lasts from its receipt, at most.
  Duration promise = 400 * kMillisecond;
  Duration suspicion = 800 * kMillisecond;  // silence after which support is withdrawn, likewise; >= promise
  // The least of both.
  Duration short_promise = 100 * kMillisecond;
  Duration short_suspicion = 250 * kMillisecond;
  // For a node that has written nothing for some seconds: fewer heartbeats, and longer promises to span them.
  Duration calm_heartbeat = 75 * kMillisecond;
  Duration calm_promise = 200 * kMillisecond;
  Duration pause_tolerance = 20 * kMillisecond;  // a tick later than this was a pause of our own: judge nobody by it
  Duration standstill = 2 * kSecond;  // a peer that has said for so long that it makes no progress counts as lost
  uint32_t drift_ppm = 10'000;        // bound on the relative drift of two monotonic clocks
  // Links rest only in a node with more peers than this. An idle node then sends about as much as with so many.
  uint32_t full_rate_peers = 9;
  Duration awake_for = 3 * kSecond;  // A link does not rest for so long after it was used, or its peer was lost.
};

// What the range loop is told about one peer; consensus::PeerLiveness plus whom that peer reaches.
struct PeerReport {
  enum class Contact : uint8_t {
    kSilent,      // Nothing comes from the peer.
    kRejected,    // Nothing comes from the peer, and the process at its address refuses the handshake.
    kUnanswered,  // The peer's heartbeats come, but it does not answer those of this node.
    kNoData,      // Heartbeats pass both ways, but data does not.
    kShunned,     // This node ignores the peer for a moment: see NodeLinks::shun.
    kWhole,
  };

  NodeId node;
  consensus::PeerLiveness liveness;
  std::vector<NodeId> reachable;
  uint64_t write_delay_ps = 0;  // see HeartbeatFrame
  bool stands_still = false;    // its heartbeats come, but it counts as unreachable: see LinkOptions::standstill
  Contact contact = Contact::kSilent;
  std::optional<Findings> findings = {};  // None: the peer has not told any in this life.
  bool slow = false;                      // The peer's answers keep coming late.
  Duration distance = 0;                  // The shortest round trip to the peer.

  bool heard() const { return contact >= Contact::kUnanswered; }  // The peer runs, whether it is reachable or not.
  bool renews(const consensus::PeerLiveness& before) const {      // only a promise has become longer
    return before.incarnation == liveness.incarnation && before.granted == liveness.granted &&
           before.held == liveness.held && before.reachable == liveness.reachable;
  }
};

// What the range loop has found out, for the links to act on and to tell. The lists are ascending.
struct LoopFindings {
  Findings told;             // The links add the slow and the unreached peers.
  std::vector<NodeId> late;  // The peers whose answer to a probe is overdue.
  friend bool operator==(const LoopFindings&, const LoopFindings&) = default;
};

// Pure apart from the transport it sends through: no clock, no threads. Thread safety: on the link loop.
class NodeLinks {
 public:
  // `report` is called whenever something about a peer changed, also for plain renewals; the owner posts it to the
  // range loop in order. `first_life`: the data directory is new, so no promise of an earlier life can exist.
  NodeLinks(NodeId self, Incarnation incarnation, const LinkOptions& options, Transport& transport,
            std::function<void(const PeerReport&)> report, Instant now, bool first_life);

  void set_peers(const std::vector<NodeId>& peers);
  void on_frame(Instant now, const PeerIdentity& from, std::string_view frame);
  void on_disconnected(Instant now, NodeId peer, bool refused);
  void on_rejected(Instant now, NodeId peer);
  void set_findings(LoopFindings findings) { findings_ = std::move(findings); }  // The next tick() acts on them.
  // The peer counts as unreachable until the given time. So its support ends, and its ranges elect other leaders.
  void shun(NodeId peer, Instant until);
  // Sends heartbeats, withdraws support, notices silence. Returns when it shall be called again. `healthy`: the range
  // loop and the log of this node have made progress within the last two seconds. `write_delay_ps`: see HeartbeatFrame.
  // `calm`: see LinkOptions.
  Instant tick(Instant now, bool healthy, uint64_t write_delay_ps = 0, bool calm = false);
  // A resting link gets a heartbeat in one of so many rounds. With 1, no link rests.
  void set_rest_rounds(uint32_t rounds);
  void set_uses_leases(bool uses_leases) { uses_leases_ = uses_leases; }  // The next heartbeats act on it.
  // The link to the peer is in use, so it gets every heartbeat for LinkOptions::awake_for.
  void wake(Instant now, NodeId peer);
  // The last act of an orderly stop: peers may elect at once.
  void relinquish();

 private:
  // The longest one of the last minute or so.
  struct RecentGaps {
    Duration longest = 0, before = 0;
    Instant since = 0;
    void note(Instant now, Duration gap);
  };
  struct Peer {
    bool member = false;
    Incarnation incarnation;
    // our support for the peer
    SupportEpoch granted;     // 0 = none
    SupportEpoch last_epoch;  // highest ever granted
    Instant promised_until = 0;
    bool refused = false;  // its listener is gone
    // the peer's support for us
    SupportEpoch held;
    Instant held_until = 0;
    Instant last_heard = 0;
    Duration round_trip = 0;  // smoothed
    RecentGaps gaps;
    bool heard = false;
    Instant asked_since = 0;  // When the first heartbeat after the peer's last answer has left. 0: none has.
    bool unanswered = false;  // That was too long ago.
    bool no_data = false;     // One of the two nodes misses the data of the other.
    Instant shunned_until = 0;
    uint32_t rejections = 0;  // The handshakes that have lately failed, one after the other.
    Instant rejected_at = 0;
    std::optional<Findings> findings;
    Instant findings_at = 0;
    Instant introduce_until = 0;  // Until then the peer gets this node's findings even if they are empty.
    // The shortest round trips since `distance_since`, and in the same time before. So a new route becomes the usual
    // one.
    std::array<Duration, 2> shortest_round_trips = {kNever, kNever};
    Instant distance_since = 0;
    LateAnswers lateness;
    Instant unhealthy_since = 0;  // by its heartbeats; 0: it is healthy
    bool stands_still = false;
    std::vector<NodeId> hears;
    uint64_t write_delay_ps = 0;
    // The peer has answered the last heartbeat with a promise, and nothing has put that in doubt since.
    bool confirmed = false;
    Duration last_round_trip = 0;
    Instant awake_until = 0;
    Instant excused_until = 0;  // The peer was not asked, so its silence before this time does not count.
    Instant silent_since() const { return std::max(last_heard, excused_until); }
    PeerReport::Contact contact() const;
    bool reachable() const { return contact() == PeerReport::Contact::kWhole && !stands_still; }
    bool cut() const { return unanswered || no_data || shunned_until != 0; }  // The peer gets no new promise.
    Duration distance() const;
  };

  void doubt_those_lost_by(const Peer& witness, const std::vector<NodeId>& still_heard);
  bool rests(Instant now, NodeId id, const Peer& peer) const;
  void on_heartbeat(Instant now, Peer& peer, const PeerIdentity& from, const HeartbeatFrame& frame);
  void on_reply(Instant now, Peer& peer, const HeartbeatReplyFrame& frame);
  static void time_answer(Instant now, Peer& peer, const HeartbeatReplyFrame& frame);
  void judge_way(Instant now, NodeId id, Peer& peer) const;
  void compare_delays(Instant now, Duration own_pause);
  Findings own_findings() const;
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
  Instant silent_until_;  // after boot nobody is supported: the last life may have promised
  Instant tick_at_;
  Instant heartbeat_at_ = 0;
  RecentGaps own_pauses_;
  LateAnswers own_lateness_;  // The delays that the pauses of this node have caused.
  Duration own_delay_ = 0;    // See Findings::delay.
  UsualDelay usual_delay_;
  uint64_t sequence_ = 0;
  uint64_t round_ = 0;
  uint32_t rest_rounds_ = 1;
  HeartbeatFrame last_heartbeat_;
  LoopFindings findings_;
  Findings last_findings_;
  Instant findings_changed_at_ = 0;
  bool uses_leases_ = true;
  bool relinquished_ = false;
};

}  // namespace cairn::server
