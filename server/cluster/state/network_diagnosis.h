// Decides who is ill when links are. A bad link has two ends, and neither of them can tell which one is to blame. So
// every node looks at the links of all nodes: a node is ill if it lacks good links to most others, while most nodes
// have them. If all links are bad, it is the load or the distance, and nobody is blamed.
// The diagnosis is advice for leaders, routes and status. No guarantee depends on it.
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
  bool on_probation = false;          // The node says so of itself.
};

class NetworkDiagnosis {
 public:
  using Link = std::pair<NodeId, NodeId>;  // The lower id comes first.
  static Link link(NodeId a, NodeId b) { return a < b ? Link(a, b) : Link(b, a); }

  // `views` has this node and the members that it hears. `first_probation` is the setting cluster.probation_time.
  void update(Instant now, const std::map<NodeId, LinkView>& views, Duration first_probation);

  Ailment of(NodeId node) const { return nodes_.of(node); }
  // Only a link between two nodes that are well has an ailment of its own.
  Ailment of(NodeId a, NodeId b) const { return links_.of(link(a, b)); }
  const std::map<NodeId, Ailment>& ill_nodes() const { return nodes_.confirmed; }
  const std::map<Link, Ailment>& ill_links() const { return links_.confirmed; }
  // The part of ill_links() that status warns of. Commands avoid a slow link until the probation of its ends is over,
  // but once the link looks healthy, a warning would send the operator after a fault that may be gone.
  std::map<Link, Ailment> links_with_symptoms(Instant now) const;
  // Whether the node should lead no range: it is slow or at the end of an ill link, or it was so lately. Each relapse
  // doubles that time, because a weak link often looks well as soon as it carries less. A node that keeps restarting is
  // on probation too, until one of its lives has lasted, and so is one that keeps disappearing.
  bool on_probation(NodeId node) const { return on_probation_.contains(node); }
  bool keeps_restarting(NodeId node) const { return restarting_.contains(node); }
  bool keeps_disappearing(NodeId node) const;
  // Also true while no update() has judged this new life of the node.
  bool may_keep_restarting(NodeId node, Incarnation life) const;

  // A node that has just started knows nothing of the faults that are older than its life, and its first views are
  // those of the few peers that it happens to hear first. It is *briefed* once every member has told it of its links,
  // or has had the time to. The owner calls this after each update(), from the time at which it knows the members.
  void follow_briefing(Instant now, NodeId self, bool all_have_told);
  bool briefed() const { return briefed_at_.has_value(); }
  // Whether a node that was briefed just now has signs that this other node, or this link between two others, is ill.
  // The fault may have lasted for long, although this node has not yet had the time to confirm it.
  bool doubts(NodeId node) const {
    return is_newcomer_ && node != self_ && (nodes_.seen.contains(node) || older_probations_.contains(node));
  }
  bool doubts(NodeId a, NodeId b) const {
    return is_newcomer_ && a != self_ && b != self_ && links_.seen.contains(link(a, b));
  }
  // Whether of() can be taken at its word for this other node.
  bool has_judged(NodeId node) const { return briefed() && !doubts(node); }

 private:
  // Nodes notice a change one after the other. So a finding counts only when it has lasted, and a slow one for a while
  // after its end.
  template <class Subject>
  struct Lasting {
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
    Instant ill_at = 0;  // When the node was last found ill.
    Duration length = 0;
    bool ill = false;
    bool was_slow = false;  // The node itself was found slow, and not only a link of it.
  };
  struct Life {
    Incarnation incarnation;
    Instant short_until = 0;  // The life is short if it ends before this time. 0: its beginning was not seen.
    uint64_t short_ones = 0;  // So many lives in a row before this one were short.
    bool reached = false;     // This node reaches it, or half of the others do.
    uint64_t absences = 0;    // So often it has disappeared, without a healthy minute in between.
    Instant absent_at = 0;    // When it was last not reached.
    Duration probation = 0;   // It follows each absence.
  };

  void follow_older_probations(const std::map<NodeId, LinkView>& views);
  bool is_to_blame(NodeId end, NodeId other, const std::map<NodeId, LinkView>& views) const;
  void acquit_healthy_ends();
  std::vector<Link> relieved_links(Instant now, const std::map<NodeId, LinkView>& views) const;
  std::set<NodeId> unfit_to_lead(Instant now, size_t living) const;
  void update_probations(Instant now, const std::set<NodeId>& unfit, const std::map<NodeId, LinkView>& views,
                         Duration first_probation);
  void add_crash_loops(Instant now, const std::map<NodeId, LinkView>& views);
  void add_flapping_nodes(Instant now, const std::map<NodeId, LinkView>& views, Duration first_probation);

  Lasting<NodeId> nodes_;
  Lasting<Link> links_;
  std::map<NodeId, Probation> probations_;
  std::map<NodeId, Life> lives_;
  std::set<NodeId> on_probation_, restarting_;
  NodeId self_;
  std::optional<Instant> briefing_since_, briefed_at_;
  bool is_newcomer_ = false;  // The findings of the briefing may still lack their confirmation.
  // These nodes were on probation when this life began, by their own word, and still are. They do not say why.
  std::set<NodeId> older_probations_;
};

}  // namespace cairn::server
