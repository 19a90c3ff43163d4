// Decides which node or link is at fault when links are slow or broken. Neither end of a bad link can tell that alone,
// so every node examines the links of all nodes. A node is faulty if it lacks good links to most others, while most
// nodes have them. If all links are bad, the cause is load or distance, and no node is blamed. The diagnosis guides
// leader placement, routing and status; no guarantee depends on it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/types.h"

namespace cairn::server {

enum class Ailment : uint8_t {
  kNone,
  kBroken,  // The node or the link passes no heartbeats or no data, in one direction at least.
  kSlow,
};

// What one running node says of its links.
struct LinkView {
  Incarnation life;
  std::vector<NodeId> reaches, slow;  // Both lists are ascending.
  bool on_probation = false;          // The node reports that it should lead no range.
};

class NetworkDiagnosis {
 public:
  using Link = std::pair<NodeId, NodeId>;  // The lower id comes first.
  static Link link(NodeId a, NodeId b) { return a < b ? Link(a, b) : Link(b, a); }

  // `views` has this node and the members that it hears. `first_probation` is the setting cluster.probation_time.
  void update_faults_and_probations(Instant now, const std::map<NodeId, LinkView>& views, Duration first_probation);

  Ailment of(NodeId node) const { return nodes_.of(node); }
  // A link counts as faulty only if neither of its ends does.
  Ailment of(NodeId a, NodeId b) const { return links_.of(link(a, b)); }
  const std::map<NodeId, Ailment>& faulty_nodes() const { return nodes_.confirmed; }
  const std::map<Link, Ailment>& faulty_links() const { return links_.confirmed; }
  // The part of faulty_links() that status warns of. Commands avoid a slow link until the probation of its ends is
  // over, but once the link looks healthy, a warning would send the operator after a fault that may be gone.
  std::map<Link, Ailment> faulty_links_to_report(Instant now) const;
  // Whether the node should lead no range, because it is or recently was slow, or at the end of a faulty link. Each
  // relapse doubles the probation, because a weak link often looks healthy as soon as it carries less. Nodes that keep
  // restarting or disappearing are on probation too.
  bool on_probation(NodeId node) const { return on_probation_.contains(node); }
  bool keeps_restarting(NodeId node) const { return restarting_.contains(node); }
  bool is_on_probation_for_flapping(NodeId node) const;
  // Like keeps_restarting(), but also true if update_faults_and_probations() has not seen this incarnation of the node
  // yet.
  bool is_possibly_crash_looping(NodeId node, Incarnation incarnation) const;

  // A node that has just started knows nothing of earlier faults, and has link reports from only a few peers. It is
  // *briefed* once every member has reported its links, or has had the time to. Call this after each
  // update_faults_and_probations(), as soon as the members are known.
  void track_initial_link_reports(Instant now, NodeId self, bool all_have_reported);
  bool briefed() const { return briefed_at_.has_value(); }
  // Whether a node that was briefed just now has signs that this other node, or this link between two others, is
  // faulty. The fault may have lasted for long, although this node has not yet had the time to confirm it.
  bool doubts(NodeId node) const {
    return is_newcomer_ && node != self_ && (nodes_.seen.contains(node) || older_probations_.contains(node));
  }
  bool doubts(NodeId a, NodeId b) const {
    return is_newcomer_ && a != self_ && b != self_ && links_.seen.contains(link(a, b));
  }
  // Whether this node has run long enough for of() to be reliable for that peer.
  bool has_judged(NodeId node) const { return briefed() && !doubts(node); }

 private:
  // Debounces the faults of nodes or of links, since nodes notice a change at different times. A fault is confirmed
  // only after it has lasted a while, and slowness stays confirmed for a while after it ends.
  template <class Subject>
  struct DebouncedFaults {
    struct Seen {
      Ailment ailment = Ailment::kNone;
      Instant first = 0, last = 0;
    };
    void update(Instant now, const std::map<Subject, Ailment>& found);
    Ailment of(const Subject& subject) const {
      const auto found = confirmed.find(subject);
      return found == confirmed.end() ? Ailment::kNone : found->second;
    }
    std::map<Subject, Seen> seen;
    std::map<Subject, Ailment> confirmed;
  };
  struct Probation {
    Incarnation life;
    Instant ill_at = 0;  // When the node was last found faulty.
    Duration length = 0;
    bool ill = false;
    bool was_slow = false;  // The node itself was found slow, and not only a link of it.
  };
  struct Life {
    Incarnation incarnation;
    // A restart before this time counts towards a crash loop. 0 if the start was not observed.
    Instant short_until = 0;
    uint64_t short_ones = 0;  // The number of consecutive short-lived incarnations before this one.
    bool reached = false;     // This node reaches it, or half of the others do.
    uint64_t absences = 0;    // How often the node has disappeared without a healthy minute in between.
    Instant absent_at = 0;    // When it was last not reached.
    Duration probation = 0;   // The length of the probation after each absence.
  };

  void track_preexisting_probations(const std::map<NodeId, LinkView>& views);
  bool is_cause_of_slow_link(NodeId end, NodeId other, const std::map<NodeId, LinkView>& views) const;
  void end_probation_if_peer_was_slow();
  std::vector<Link> slow_links_needing_probation(Instant now, const std::map<NodeId, LinkView>& views) const;
  std::set<NodeId> nodes_ineligible_to_lead(Instant now, size_t live_node_count) const;
  void update_probations(Instant now, const std::set<NodeId>& unfit, const std::map<NodeId, LinkView>& views,
                         Duration first_probation);
  void put_crash_loopers_on_probation(Instant now, const std::map<NodeId, LinkView>& views);
  void put_flapping_nodes_on_probation(Instant now, const std::map<NodeId, LinkView>& views, Duration first_probation);

  DebouncedFaults<NodeId> nodes_;
  DebouncedFaults<Link> links_;
  std::map<NodeId, Probation> probations_;
  std::map<NodeId, Life> lives_;
  std::set<NodeId> on_probation_, restarting_;
  NodeId self_;
  std::optional<Instant> briefing_since_, briefed_at_;
  bool is_newcomer_ = false;  // This node was briefed too recently to have confirmed the faults that it sees.
  // The peers that have reported being on probation ever since this process started. The cause is unknown here.
  std::set<NodeId> older_probations_;
};

}  // namespace cairn::server
