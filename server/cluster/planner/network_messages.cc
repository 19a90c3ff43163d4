#include "server/cluster/planner/network_messages.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>

namespace cairn::server {
namespace {
using Contact = PeerReport::Contact;

constexpr size_t kLinksToldMax = 3;
constexpr Duration kSlowSilenceMax = 10 * kSecond;

bool rejects_our_connections(const HealthView::Node& node) {
  return node.contact == Contact::kRejected && !node.given_up;
}

// A node that reaches nobody and is refused by several has the wrong secret itself.
bool is_this_node_rejected_by_peers(const HealthView& view) {
  const auto is_peer_reached = [&](const HealthView::Node& node) { return node.id != view.self && node.reachable; };
  return std::ranges::count_if(view.nodes, rejects_our_connections) > 1 &&
         std::ranges::none_of(view.nodes, is_peer_reached);
}

std::string_view describe_contact_failure(Contact contact) {
  switch (contact) {
    case Contact::kUnanswered: return ": heartbeats pass in one direction only";
    case Contact::kNoData: return ": heartbeats pass, but data does not";
    default: return "";
  }
}

// Returns the locally observed cause of lost contact with `node`. If that is this node, any peer's cause is used.
std::string_view observed_cause_of_disconnect(const HealthView& view, const HealthView::Node& node) {
  if (node.id != view.self) return describe_contact_failure(node.contact);
  const auto has_cause = [](const HealthView::Node& peer) { return !describe_contact_failure(peer.contact).empty(); };
  const auto peer = std::ranges::find_if(view.nodes, has_cause);
  return peer == view.nodes.end() ? "" : describe_contact_failure(peer->contact);
}

constexpr const char* kBrokenHint =
    "Check the firewalls, the proxies and the MTU on the way: each node must be able to dial the peer port of each "
    "other one, and large packets must pass.";

void add_handshake_rejection_messages(const HealthView& view, std::vector<HealthMessage>& messages) {
  if (is_this_node_rejected_by_peers(view)) {
    messages.push_back({"node_rejects",
                        false,
                        fmt::format("the other nodes refuse the handshake of {}", view.describe_node(view.self)),
                        kRejectedHint,
                        {view.self}});
    return;
  }
  for (const HealthView::Node& node : view.nodes) {
    if (!rejects_our_connections(node)) continue;
    messages.push_back(
        {"node_rejects",
         false,
         fmt::format("a process runs at the address of {}, but refuses the handshake", view.describe_node(node.id)),
         kRejectedHint,
         {node.id}});
  }
}

void add_message_if_node_faulty(const HealthView& view, const HealthView::Node& node,
                                std::vector<HealthMessage>& messages) {
  // Peers treat a node with a hung disk as unreachable. The message `disk_slow` covers that case.
  const bool hangs = node.report != nullptr && node.report->disk == DiskPace::kHung;
  if (node.ailment == Ailment::kSlow) {
    messages.push_back({"node_slow",
                        false,
                        view.describe_node(node.id) +
                            " keeps answering late: it lacks CPU time, or its network is slow or loses packets",
                        "Check its CPU limit and its network. Other nodes lead its ranges until it is healthy.",
                        {node.id}});
  } else if (node.keeps_restarting) {
    messages.push_back({"node_restarts",
                        false,
                        view.describe_node(node.id) + " keeps restarting",
                        "Its log says why it exits. Other nodes lead its ranges until it has run for some seconds.",
                        {node.id}});
  } else if (node.ailment == Ailment::kBroken && !hangs) {
    messages.push_back({"node_cut_off",
                        false,
                        fmt::format("{} runs, but is cut off from most other nodes{}", view.describe_node(node.id),
                                    observed_cause_of_disconnect(view, node)),
                        kBrokenHint,
                        {node.id}});
  }
}

void add_faulty_link_messages(const HealthView& view, std::vector<HealthMessage>& messages) {
  // If this node cannot reach one end of a slow link between two others, that end is the likely cause. It has its own
  // message, and naming the link would blame the other end too.
  auto links = view.faulty_links;
  std::erase_if(links, [&](const auto& entry) {
    const auto is_unreached = [&](NodeId end) {
      return view.find_node(end) != nullptr && !view.find_node(end)->reachable;
    };
    const auto [a, b] = entry.first;
    return entry.second == Ailment::kSlow && a != view.self && b != view.self && (is_unreached(a) || is_unreached(b));
  });
  size_t told = 0;
  for (const auto& [link, ailment] : links) {
    if (told++ == kLinksToldMax) break;
    const bool slow = ailment == Ailment::kSlow;
    const HealthView::Node* other = link.first == view.self    ? view.find_node(link.second)
                                    : link.second == view.self ? view.find_node(link.first)
                                                               : nullptr;
    std::string text = fmt::format("the link between {} and {} is {}{}", view.describe_node(link.first),
                                   view.describe_node(link.second), slow ? "slow or loses packets" : "broken",
                                   slow || other == nullptr ? "" : describe_contact_failure(other->contact));
    if (told == kLinksToldMax && links.size() > told)
      text += fmt::format("; {} more links are faulty", links.size() - told);
    messages.push_back({slow ? "link_slow" : "link_broken",
                        false,
                        std::move(text),
                        fmt::format("{} Other nodes pass their commands on, and lead their ranges.",
                                    slow ? "Check the network between them." : kBrokenHint),
                        {link.first, link.second}});
  }
}

bool is_healthy_node(const HealthView::Node* node) {
  return node != nullptr && node->reachable && node->ailment == Ailment::kNone;
}

// Whether this node knows the link reports of most nodes. It does not if its own network is faulty, it has just
// started, or it reaches few peers.
bool knows_most_link_reports(const HealthView& view) {
  const auto members = std::ranges::count(view.nodes, false, &HealthView::Node::given_up);
  const auto well =
      std::ranges::count_if(view.nodes, [](const HealthView::Node& node) { return is_healthy_node(&node); });
  return view.briefed && is_healthy_node(view.find_node(view.self)) && 2 * well > members;
}

// A node that is at one end of several blocked connections is blamed alone. A node without an overview may know only
// one of them, and would blame its healthy end too.
void add_blocked_connection_messages(const HealthView& view, std::vector<HealthMessage>& messages) {
  if (!knows_most_link_reports(view)) return;
  std::set<NetworkDiagnosis::Link> links;
  std::map<NodeId, size_t> ends;
  for (const HealthView::Node& node : view.nodes) {
    for (const NodeId peer : node.bypasses) {
      if (!is_healthy_node(&node) || !is_healthy_node(view.find_node(peer)) ||
          !links.insert(NetworkDiagnosis::link(node.id, peer)).second)
        continue;
      ++ends[node.id];
      ++ends[peer];
    }
  }
  std::set<NodeId> blamed;
  for (const auto& [a, b] : links) {
    if (ends[a] >= ends[b]) blamed.insert(a);
    if (ends[b] >= ends[a]) blamed.insert(b);
  }
  if (blamed.empty()) return;
  const std::vector<NodeId> nodes(blamed.begin(), blamed.end());
  messages.push_back({"connection_blocked", false,
                      fmt::format("connections for snapshots or large commands are blocked at {}: their frames share "
                                  "the connection of the small commands",
                                  view.describe_nodes(nodes)),
                      kBrokenHint, nodes});
}

std::vector<NodeId> nodes_with_outcome_flag(const HealthView& view, bool Outcomes::*outcome) {
  std::vector<NodeId> nodes;
  for (const HealthView::Node& node : view.nodes) {
    if (node.outcomes.*outcome) nodes.push_back(node.id);
  }
  return nodes;
}
}  // namespace

std::vector<HealthMessage> network_health_messages(const HealthView& view) {
  std::vector<HealthMessage> messages;
  add_handshake_rejection_messages(view, messages);
  for (const HealthView::Node& node : view.nodes) add_message_if_node_faulty(view, node, messages);
  add_faulty_link_messages(view, messages);
  add_blocked_connection_messages(view, messages);
  return messages;
}

bool network_fault_explains_silence(const HealthView& view, const HealthView::Node& node) {
  if (rejects_our_connections(node) || node.ailment != Ailment::kNone) return true;
  const HealthView::Node* self = view.find_node(view.self);
  if (self == nullptr || self->ailment == Ailment::kNone) return false;
  // A slow node that has long reached nobody cannot tell whether the others still run.
  return self->ailment != Ailment::kSlow || std::ranges::any_of(view.nodes, [&](const HealthView::Node& peer) {
           return peer.id != view.self && (peer.reachable || view.now < peer.changed_at + kSlowSilenceMax);
         });
}

std::vector<HealthMessage> node_probation_messages(const HealthView& view) {
  std::vector<NodeId> nodes;
  for (const HealthView::Node& node : view.nodes) {
    const auto ends_here = [&](const auto& link) {
      return link.first.first == node.id || link.first.second == node.id;
    };
    if (node.on_probation && node.reachable && node.ailment == Ailment::kNone && !node.keeps_restarting &&
        std::ranges::none_of(view.faulty_links, ends_here))
      nodes.push_back(node.id);
  }
  if (nodes.empty()) return {};
  return {{"on_probation", false,
           fmt::format("other nodes lead the ranges of {}, after faulty links or repeated absences",
                       view.describe_nodes(nodes)),
           "This ends automatically within eleven minutes. If it keeps coming back, check that node's log and network.",
           nodes}};
}

std::vector<HealthMessage> command_failure_and_stall_messages(const HealthView& view) {
  std::vector<HealthMessage> messages;
  if (const auto nodes = nodes_with_outcome_flag(view, &Outcomes::commands_fail); !nodes.empty()) {
    messages.push_back({"commands_fail", false,
                        fmt::format("clients of {} have had CLUSTERDOWN, INDETERMINATE or MISCONF in the last seconds",
                                    view.describe_nodes(nodes)),
                        "The other messages say why. If there is none, the errors of the clients do."});
  }
  if (const auto nodes = nodes_with_outcome_flag(view, &Outcomes::commits_stall); !nodes.empty()) {
    messages.push_back(
        {"range_stuck", false,
         fmt::format("a range that is led by {} has committed none of its writes for seconds",
                     view.describe_nodes(nodes)),
         "The other messages say why. `cairnd range list` shows how far its replicas lag. If that node's INFO counts "
         "long_scripts, one of them may hold the writes, and SCRIPT KILL ends it."});
  }
  if (const auto nodes = nodes_with_outcome_flag(view, &Outcomes::forwards_wait); !nodes.empty()) {
    messages.push_back(
        {"forwards_wait", false,
         fmt::format("commands on {} have waited for answers of other nodes for seconds", view.describe_nodes(nodes)),
         "If no other message names a cause, the links between the nodes are saturated or the leaders "
         "are overloaded. Slow down bulk writes, or add bandwidth."});
  }
  if (const auto nodes = nodes_with_outcome_flag(view, &Outcomes::clients_paused); !nodes.empty()) {
    messages.push_back({"clients_paused", false,
                        fmt::format("CLIENT PAUSE holds the writes of the clients of {}", view.describe_nodes(nodes)),
                        "It ends after its timeout. CLIENT UNPAUSE on that node ends it now."});
  }
  if (const auto nodes = nodes_with_outcome_flag(view, &Outcomes::flushes_lag); !nodes.empty()) {
    messages.push_back({"flushes_lag", false,
                        fmt::format("writes wait for memtables to be flushed on {}", view.describe_nodes(nodes)),
                        "The disk is slower than the writes; this ends when the write load drops."});
  }
  return messages;
}

}  // namespace cairn::server
