// Checks the incarnations of nodes. A process must not act as a member if it runs on an outdated copy of a data
// directory, or if another process has the same node identity.
#include <fmt/format.h>

#include <algorithm>

#include "base/wait_group.h"
#include "server/node/data_plane/data_plane.h"
#include "server/node/membership/bootstrap_check.h"
#include "server/node/membership/cluster_join.h"
#include "server/node/membership/restore.h"
#include "server/node/membership/startup_responder.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr Duration kTellPause = kSecond;
}  // namespace

// What the peers answer to a restarted node before it takes part again.
struct ClusterJoin::ReturnCheck {
  std::string twin;   // The address of another process with this node's identity, or empty.
  Incarnation newer;  // An incarnation of this node that peers have seen and its data directory has not, or 0.
};

LifeFrame ClusterJoin::own_incarnation_frame(bool is_active_member) const {
  const Identity& self = state_.identity;
  return {self.uuid, self.cluster, self.node, self.incarnation, life_, is_active_member, state_.options.addresses.peer};
}

bool ClusterJoin::is_duplicate_of_this_node(const LifeReplyFrame& reply) const {
  const Identity& self = state_.identity;
  return reply.uuid == self.uuid && reply.cluster == self.cluster && reply.life != life_;
}

Result<void> ClusterJoin::come_back() {
  const auto member = std::ranges::find_if(peers_, [](const PeerHint& peer) { return !peer.address.empty(); });
  if (state_.options.standalone && member != peers_.end()) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("this node's cluster has other members, so start it with --join {} instead of "
                             "--standalone. Otherwise it would serve an empty database after the loss of its disk",
                             member->address)};
  }
  if (peers_.empty() && state_.identity.address == state_.options.addresses.peer)
    return start_as_member(Arrival::kRestart);
  loop_.run_later([this] {
    const auto begin = [this](const std::string& recorded) {
      std::set<std::string> addresses{recorded};
      for (const PeerHint& peer : peers_) addresses.insert(peer.address);
      addresses.erase(state_.options.addresses.peer);
      addresses.erase("");
      ask_peers_before_rejoin(addresses);
    };
    if (!state_.identity.address.empty()) return begin(state_.identity.address);
    // The oldest directories, and restored ones, have no address in IDENTITY, so read it from the system range. In a
    // restored cluster, that has the address of the original node.
    Replica* system = data_plane_.system_replica();
    if (system == nullptr) return begin({});
    storage::FetchRequest request;
    request.prefixes.resize(2);
    request.prefixes[0].prefix = cluster_row_key();
    request.prefixes[1].prefix = node_row_key(state_.identity.node);
    system->tablet().fetch(std::move(request),
                           loop_.unless_stopped([this, begin](const Result<storage::FetchResult>& rows) {
                             Directory recorded;
                             recorded.set_own_cluster(state_.identity.cluster);
                             for (size_t i = 0; rows && i < rows->prefixes.size(); ++i) {
                               for (const auto& [key, value] : rows->prefixes[i]) recorded.apply(key, value);
                             }
                             const NodeRecord* self = recorded.node_by_uuid(state_.identity.uuid);
                             begin(self != nullptr ? self->addresses.peer : std::string());
                           }));
  });
  return {};
}

void ClusterJoin::ask_peers_before_rejoin(const std::set<std::string>& addresses) {
  const auto check = std::make_shared<ReturnCheck>();
  const auto all =
      std::make_shared<WaitGroup>([this, check](bool /*ok*/) { rejoin_unless_stale_or_duplicate(*check); });
  for (const std::string& address : addresses) {
    all->begin();
    query_identity_at(address, [this, address, all, check](const std::optional<LifeReplyFrame>& reply) {
      if (reply && is_duplicate_of_this_node(*reply)) check->twin = address;
      if (reply) check->newer = std::max(check->newer, reply->newer);
      all->end(true);
    });
  }
  all->end(true);
}

void ClusterJoin::rejoin_unless_stale_or_duplicate(const ReturnCheck& check) {
  const std::string& dir = state_.options.data_dir;
  if (!check.twin.empty()) {
    return save_identity_and_fail_fatally(
        {ErrorCode::kInUse,
         fmt::format("{}: node {} runs at {}; {}", dir, state_.identity.node.value, check.twin, kCopyAdvice)},
        {});
  }
  if (check.newer.value != 0)
    return save_identity_and_fail_fatally(outdated_directory_error(dir, state_.identity), check.newer);
  if (const auto adopted = start_as_member(Arrival::kRestart); !adopted) return env_.fatal(adopted.error());
}

// A refused start gives its incarnation number back. Otherwise an outdated copy would overtake the real node by being
// started often enough.
void ClusterJoin::save_identity_and_fail_fatally(const Error& why, Incarnation newer_incarnation_seen) {
  if (!taking_part_) state_.identity.incarnation = state_.identity.incarnation.prev();
  state_.identity.outlived = newer_incarnation_seen;
  if (const auto saved = save_identity(*env_.fs, state_.options.data_dir, state_.identity); !saved) {
    loop_.note(LogLevel::kError, "IDENTITY could not be written: " + to_string(saved.error()));
  }
  env_.fatal(why);
}

void ClusterJoin::serve_incarnation_query(const LifeFrame& frame, Transport::CallDone done) {
  const Identity& self = state_.identity;
  bootstrap_check_.yield_to_competing_founder(frame);
  LifeReplyFrame reply{{}, self.uuid, self.cluster, self.node, life_};
  const bool member = frame.cluster == self.cluster && !self.cluster.empty() && frame.node.value != 0;
  if (member && state_.given_up(frame.node)) {
    reply.newer = frame.incarnation.next();  // with others of its kind it would have a majority
  } else if (member && frame.node != self.node) {
    PeerHint& known = find_or_add_peer_hint(frame.node);
    if (const Incarnation heard = state_.peer(frame.node).incarnation; heard > known.incarnation) {
      known.incarnation = heard;
      known.life = 0;
    }
    reply.newer = known_incarnation_if_outdated(known, frame);
    if (reply.newer.value != 0) {
      loop_.note(LogLevel::kError, fmt::format("node {} was started from an older copy of its directory: incarnation "
                                               "{} after incarnation {}. It is refused",
                                               frame.node.value, frame.incarnation.value, reply.newer.value));
    } else if (frame.takes_part && !record_incarnation(frame)) {
      reply.node = {};  // Without a node id in the reply, the peer repeats its announcement.
    }
  }
  done(reply.encode());
}

// Records a peer's incarnation. Returns false if the file PEERS does not have its current address yet.
bool ClusterJoin::record_incarnation(const LifeFrame& frame) {
  if (PeerHint& known = find_or_add_peer_hint(frame.node); frame.life != known.life) {
    known.incarnation = frame.incarnation;
    known.life = frame.life;
    if (known.address.empty() && !has_recorded_address(frame.node)) known.address = frame.address;
    save_and_apply_peer_hints();
  }
  probe_and_switch_peer_address(frame.node, frame.address, NamedBy::kItself);
  const std::string& address = find_or_add_peer_hint(frame.node).address;
  return address.empty() || (address == frame.address && !move_unsaved_);
}

// Announces this incarnation and its address to each peer, until that peer confirms them.
void ClusterJoin::announce_incarnation() {
  if (loop_.now() < tell_at_) return;
  tell_at_ = loop_.now() + kTellPause;
  // A silent peer may have abandoned this node in a recovery. Only its answer to an announcement tells that.
  std::erase_if(told_, [this](NodeId node) { return !state_.reaches(node); });
  for (const PeerHint& peer : peers_) {
    if (peer.address.empty() || told_.contains(peer.node)) continue;
    const auto answered = [this, id = peer.node](const Result<std::string>& answer) {
      const auto reply = answer ? LifeReplyFrame::decode(*answer) : std::nullopt;
      if (!reply || reply->node != id || reply->cluster != state_.identity.cluster) return;
      told_.insert(id);
      if (reply->newer.value != 0)
        save_identity_and_fail_fatally(outdated_directory_error(state_.options.data_dir, state_.identity),
                                       reply->newer);
    };
    env_.data->call(peer.address, own_incarnation_frame(true).encode(), loop_.unless_stopped(answered));
  }
}

// Records the incarnations seen in heartbeats, because the announcement of a peer may not get through.
void ClusterJoin::record_heartbeat_incarnations() {
  if (loop_.now() < tell_at_) return;
  bool changed = false;
  for (const auto& [id, report] : state_.liveness) {
    PeerHint& known = find_or_add_peer_hint(id);
    if (report.liveness.incarnation <= known.incarnation) continue;
    known.incarnation = report.liveness.incarnation;
    known.life = 0;
    changed = true;
  }
  if (changed) save_peers_file();
}

void ClusterJoin::query_identity_at(const std::string& address, std::function<void(std::optional<LifeReplyFrame>)> done,
                                    Duration timeout) {
  const auto answer = [open = std::make_shared<bool>(true),
                       done = std::move(done)](const std::optional<LifeReplyFrame>& reply) {
    if (std::exchange(*open, false)) done(reply);
  };
  loop_.run_after(timeout, [answer] { answer(std::nullopt); });
  env_.data->call(address, own_incarnation_frame(false).encode(),
                  loop_.unless_stopped([answer](const Result<std::string>& reply) {
                    answer(reply ? LifeReplyFrame::decode(*reply) : std::nullopt);
                  }));
}

}  // namespace cairn::server
