// What the nodes tell each other of their disks, their clocks and the copies of the ranges that they lead, so that each
// of them can say how the cluster is; and what a full or slow disk means for leadership and writes.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "server/cluster/duties/node_part.h"
#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/wire/transport.h"

namespace cairn::server {

class Health : NodePart {
 public:
  explicit Health(const NodePart& part) : NodePart(part) {}

  void tick(Instant now);
  void on_frame(const PeerIdentity& from, std::string_view frame);  // FrameKind::kHealth
  void greet(NodeId node);  // one that has just started learns the time before it leads

  // False: the node says that it cannot lead the range, or any: its disk is full, or it is about to stop.
  bool takes_leadership(NodeId node, RangeId range = {}) const;
  bool is_slower(NodeId node) const;  // its disk is slow or hangs, and is worse than the one here

  // Not older than a moment.
  const HealthSummary& summary() const;
  // How far the clock of another node is ahead of the one here, in ms; nullopt: it has not said so lately.
  std::optional<int64_t> clock_ms(NodeId node) const;
  // What another node has last said of itself, however long ago; null: nothing.
  const NodeFacts* facts(NodeId node) const;
  uint32_t level(NodeId node) const;  // that its running process has just reported; else the first level
  void set_own_facts(NodeFacts facts) { own_facts_ = std::move(facts); }
  std::optional<TlsFacts> tls(NodeId node) const;  // what its newest process has said last
  void set_own_tls(TlsFacts facts);

 private:
  struct Peer {
    Incarnation incarnation;
    HealthReport report;
    Instant reported_at = 0;
    std::deque<int64_t> clocks;  // what its last reports said its clock was ahead
  };
  struct Mark {  // an entry that a copy lacked
    LogIndex entry;
    Instant since = 0;
  };
  using Marks = std::map<std::pair<RangeId, NodeId>, Mark>;
  struct Pause {                          // An elected replica takes no commands, as during a split or a merge.
    uint64_t generation = 0, serial = 0;  // of the range's shape; another shape begins another pause
    Instant since = 0;
  };
  using Pauses = std::map<RangeId, Pause>;
  // A look at all replicas, some in each tick.
  struct Survey {
    RangeId next;
    std::map<std::vector<HealthReport::Copy>, std::vector<RangeId>> led;
    std::map<NodeId, HealthReport::Lag> lags;
    std::map<CopyState, std::vector<RangeId>> unwell;
    Marks marks;
    Pauses pauses;
  };

  const Peer* fresh(NodeId node) const;  // null: its last report no longer holds
  DiskPace disk_pace(NodeId node) const;
  void watch_nodes(Instant now);
  bool changed() const;
  uint64_t leaderships() const;
  bool nothing_happened(Instant now) const;
  uint64_t logged() const;
  void begin_survey(Instant now);
  void look_on(Instant now);
  void look_at(const Replica& replica, Instant now);
  bool look_at_pause(const Replica& replica, Instant now);  // true: the replica has paused for too long
  CopyState look_at_copy(const Replica& replica, NodeId node, LogIndex match, LogIndex last, Instant now);
  void send(Instant now);  // ends the survey
  void tell(Instant now);
  void look_for_room(Instant now);
  void hand_away(Instant now);
  void refuse_writes();
  HealthView view() const;

  std::map<NodeId, Peer> peers_;
  struct Heard {
    bool reachable = false;
    Incarnation life;
    friend bool operator==(const Heard&, const Heard&) = default;
  };
  std::map<NodeId, std::pair<Heard, Instant>> heard_;  // and since when
  uint64_t hearings_ = 0;                              // how often that has changed
  HealthReport own_;
  std::optional<NodeFacts> own_facts_;
  TlsFacts own_tls_;
  Instant own_at_ = 0;
  uint64_t own_leaderships_ = 0;
  std::optional<Survey> survey_;
  Instant next_survey_ = 0;
  Instant surveyed_at_ = 0;
  uint64_t surveyed_log_ = 0;
  Marks marks_;
  Pauses pauses_;
  RangeId newest_range_;
  Instant settled_at_ = 0;
  std::map<RangeId, Instant> away_at_;  // leaderships that were to be handed away, and when to try again
  Instant room_at_ = 0;                 // when the disk, if it is not full meanwhile, counts as one with room
  bool refusing_ = false;               // replicas were told to refuse writes
  mutable std::optional<HealthSummary> summary_;
  mutable Instant summary_at_ = 0;
};

}  // namespace cairn::server
