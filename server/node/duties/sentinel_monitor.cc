#include "server/node/duties/sentinel_monitor.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "server/cluster/wire/address.h"
#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/node_health_monitor.h"
#include "server/node/duties/planner_driver.h"
#include "server/node/duties/readiness_check.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {

// Most clients find another node by themselves as soon as their connection breaks, and ioredis gives up permanently if
// +switch-master reaches it during that search. So every message waits this long, which also keeps them in order.
constexpr Duration kAnnouncementDelay = kSecond;
// Keys are served even if the system range has no majority. So after this time each sentinel chooses a successor by the
// rule that the leader of the system range would use.
constexpr Duration kFailoverTimeout = 1500 * kMillisecond;
constexpr Duration kLongStall = 400 * kMillisecond;  // A node that stalls for so long may miss a failover.
// Within this time after its connections close, the links find that the port of a dead process refuses them.
constexpr Duration kDoubtAfterDisconnect = 300 * kMillisecond;

// An application that listens to `*` must not get messages that it has never had. So patterns count only where the
// operator has named a master, and thereby said that there are Sentinel clients. On the Sentinel port they always do.
bool should_notify_pattern_subscribers(const SessionHub& hub) { return !hub.settings.sentinel_names.empty(); }

bool has_sentinel_listeners(const SessionHub& hub) {
  const Subscriptions& subscriptions = hub.listeners.subscriptions();
  const auto is_heard = [&](std::string_view name) { return subscriptions.names(Topic::kChannel).contains(name); };
  return is_heard("+switch-master") || is_heard("+sdown") || is_heard("-sdown") ||
         ((should_notify_pattern_subscribers(hub) || hub.listeners.has_sentinel_port) &&
          !subscriptions.names(Topic::kPattern).empty());
}

}  // namespace

SentinelView SentinelMonitor::view(ListenerKind kind) const {
  SentinelView view{state_.identity.node, {}};
  const auto add = [&](const NodeRecord& record, SentinelNode::State state) {
    SentinelNode node{.id = record.id, .run_id = node_name(state_.identity.cluster, record.id), .state = state};
    std::tie(node.host, node.port) = split_address(record.client_address(kind));
    node.host_is_guessed = node.host.find_first_not_of("0.:") == std::string::npos;
    if (node.host_is_guessed) node.host = split_address(record.addresses.peer).first;
    if (node.port != 0) view.nodes.push_back(std::move(node));
  };
  // The record of this node may still have the addresses of its last start.
  NodeRecord own{view.self, {}, state_.options.addresses};
  own.internal = state_.options.internal;
  for (const auto& [id, record] : state_.directory.nodes()) {
    if (record.membership != Membership::kLost) add(id == view.self ? own : record, sentinel_state_of(record));
  }
  if (state_.directory.nodes().empty()) add(own, SentinelNode::State::kDown);
  if (data_plane_.router().hub().settings.sentinel_master == config::SentinelMaster::kShared) {
    view.shared_master = recorded_master();
    view.record = master_record_freshness();
    view.is_master_in_doubt = view.shared_master == doubted_master_ && loop_.now() < doubted_until_;
  }
  return view;
}

// The clients of a master that dies see their connections close at the same moment, and ask for its successor at once.
void SentinelMonitor::on_connection_lost(NodeId peer) {
  if (peer != recorded_master() || !state_.reaches(peer)) return;
  doubted_master_ = peer;
  doubted_until_ = loop_.now() + kDoubtAfterDisconnect;
}

NodeId SentinelMonitor::recorded_master() const {
  const std::optional<ClusterRecord>& cluster = state_.directory.cluster();
  return cluster ? cluster->sentinel_master : NodeId();
}

SentinelView::Record SentinelMonitor::master_record_freshness() const {
  using Record = SentinelView::Record;
  if (isolation_.has_lasted()) return Record::kOverdue;
  const Instant now = loop_.now();
  const bool may_be_stale = refreshed_at_ <= lost_contact_at_ || now - last_tick_ > kLongStall;
  if (may_be_stale && state_.directory.nodes().size() > 1) return Record::kStale;
  return last_tick_ - master_seen_at_ > kFailoverTimeout ? Record::kOverdue : Record::kCurrent;
}

// A former master that returns still finds itself in its own replica of the metadata. If it answered from that, clients
// would fail over to it and back again. A read that fails counts too, because then no newer record can be had.
void SentinelMonitor::refresh_master_record(Instant now) {
  if (state_.first_life && state_.directory.ranges().empty()) {
    refreshed_at_ = master_seen_at_ = now;  // A new node has no old record.
  } else if (now - last_tick_ > kLongStall ||
             !can_reach_majority([this](NodeId node) { return state_.reaches(node); })) {
    lost_contact_at_ = master_seen_at_ = now;
  } else if (refreshed_at_ <= lost_contact_at_ && !std::exchange(is_refreshing_, true)) {
    data_plane_.system_rows().refresh_keyspaces([this, now](std::string_view) {
      is_refreshing_ = false;
      refreshed_at_ = now;
    });
  }
}

// A failover closes the connections of many clients, so a master is replaced only by a node in a better state.
void SentinelMonitor::replace_master_if_needed(Instant now) {
  using State = SentinelNode::State;
  const auto& nodes = state_.directory.nodes();
  const auto state_of_member = [&](NodeId id) {
    const auto found = nodes.find(id);
    return found == nodes.end() || found->second.membership == Membership::kLost ? State::kDown
                                                                                 : sentinel_state_of(found->second);
  };
  const State state = state_of_member(recorded_master());
  if (state != State::kDown) master_seen_at_ = now;
  if (state == State::kUp || state == State::kUnseen || !data_plane_.leads_system() || planner_.writing()) return;

  SentinelView members{.self = state_.identity.node, .nodes = {}, .shared_master = recorded_master()};
  for (const auto& [id, record] : nodes) members.nodes.push_back({.id = id, .state = state_of_member(id)});
  const SentinelNode* successor = members.best_master_candidate();
  if (successor == nullptr || successor->id == recorded_master()) return;
  ClusterRecord cluster = *state_.directory.cluster();
  cluster.sentinel_master = successor->id;
  planner_.write_system_rows(
      {.rows = {{cluster_row_key(), cluster.encode()}},
       .events = {fmt::format("node {} becomes the master for Sentinel clients", successor->id.value)}});
}

SentinelNode::State SentinelMonitor::sentinel_state_of(const NodeRecord& record) const {
  using State = SentinelNode::State;
  const NodeId id = record.id;
  const bool is_self = id == state_.identity.node;
  if (is_self ? state_.draining : state_.leaving.leaving(id)) return State::kDown;
  if (isolation_.has_lasted())
    return record.zone == state_.options.zone && state_.reaches(id) ? state_of_serving_node(record) : State::kDown;
  if (state_.network.of(id) != Ailment::kNone) return State::kDown;
  if (!state_.reaches(id)) return is_reachable_from_any_peer(id) ? State::kUnseen : State::kDown;
  const auto hears = [&](NodeId other) {
    if (is_self) return state_.reaches(other);
    return other == id || std::ranges::count(state_.liveness.at(id).reachable, other) != 0;
  };
  if (!can_reach_majority(hears)) return State::kDown;
  // A node that has just started may have heard a faulty node first.
  if (!is_self && !state_.network.has_judged(id)) return State::kUnseen;
  return state_of_serving_node(record);
}

SentinelNode::State SentinelMonitor::state_of_serving_node(const NodeRecord& record) const {
  using State = SentinelNode::State;
  // TLS clients cannot connect to a node whose certificate has expired, so it is the last resort, like a drained one.
  if (health_.tls_status_of(record.id).value_or(TlsFacts()).client_certificate_expired) return State::kDrained;
  return record.membership == Membership::kUp ? State::kUp : State::kDrained;
}

// The voters of the system range stand for the cluster, because dead ones are replaced. Keys need no system range, so a
// majority of every range is enough too. A single range without a leader is no reason to send clients away: no node
// could serve it.
bool SentinelMonitor::can_reach_majority(const std::function<bool(NodeId)>& is_reachable) const {
  const Directory& directory = state_.directory;
  const Replica* system = data_plane_.system_replica();
  if (system == nullptr || !state_.directory_loaded || directory.foreign() || directory.ranges().empty()) return false;
  const auto hears_most = [&](const auto& members, auto node_of) {
    return 2 * std::ranges::count_if(members, std::cref(is_reachable), node_of) > std::ssize(members);
  };
  const auto hears_range = [&](const auto& range) {
    return hears_most(range.second.members, [](const auto& member) { return member.first; });
  };
  return hears_most(system->core().configuration().voters, &consensus::Member::node) ||
         std::ranges::all_of(directory.ranges(), hears_range);
}

bool SentinelMonitor::is_reachable_from_any_peer(NodeId node) const {
  return std::ranges::any_of(state_.liveness, [node](const auto& peer) {
    return peer.second.liveness.reachable && std::ranges::count(peer.second.reachable, node) != 0;
  });
}

void SentinelMonitor::tick(Instant now) {
  const bool has_majority = can_reach_majority([this](NodeId node) { return state_.reaches(node); });
  isolation_.update(now, !has_majority && should_site_work_alone(state_, data_plane_));
  refresh_master_record(now);
  if (state_.directory.cluster()) replace_master_if_needed(now);
  last_tick_ = now;
  publish_events();
}

void SentinelMonitor::publish_events() {
  const SessionHub& own = data_plane_.router().hub();
  if (!has_sentinel_listeners(own)) {
    for (SentinelEvents& events : events_) events.forget();
    return;
  }
  const std::vector<std::string_view> names = parse_sentinel_master_names(own.settings.sentinel_names);
  for (size_t i = 0; i < kListenerKinds.size(); ++i) {
    const ListenerKind kind = kListenerKinds[i];
    if (kind.internal && state_.options.internal.client.empty()) continue;
    std::vector<SentinelEvents::Message> messages = events_[i].update_view_and_collect_events(view(kind), names);
    if (messages.empty()) continue;
    const Listeners::SentinelAudience audience{.kind = kind, .patterns = should_notify_pattern_subscribers(own)};
    loop_.run_after(kAnnouncementDelay, [this, audience, messages = std::move(messages)] {
      for (const auto& [channel, text] : messages)
        data_plane_.router().hub().listeners.queue_for_delivery(channel, text, audience);
    });
  }
}

}  // namespace cairn::server
