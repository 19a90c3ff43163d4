#include "server/cluster/duties/joining.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "server/cluster/duties/copies.h"
#include "server/cluster/node.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr Duration kAnnouncePause = 200 * kMillisecond;
constexpr Duration kCutOffPause = kSecond;
constexpr Duration kRecordLevelPause = 10 * kSecond;
constexpr std::string_view kAdvertiseAdvice = "peer.advertise must name where the other nodes reach this one";
constexpr std::string_view kLevelTooLow = "the cluster needs a newer version of Cairn";  // nodes compare this text
}  // namespace

std::string removed_text(NodeId node) {
  return fmt::format(
      "node {} has been removed from the cluster. To use this machine again, start it with an empty data directory and "
      "--join",
      node.value);
}

Result<void> Joining::load() {
  const Identity& identity = node_.state_.identity;
  if (identity.outlived.value != 0) return outlived_error(node_.state_.options.data_dir, identity);
  CAIRN_TRY(peers_, load_peers(*node_.env_.fs, node_.state_.options.data_dir));
  node_.state_.directory.set_own_cluster(identity.cluster);
  life_ = std::max<uint64_t>(1, node_.env_.random->next());
  return {};
}

Result<void> Joining::bootstrap() {
  node_.state_.identity.node = {1};
  node_.state_.identity.cluster.clear();
  for (int i = 0; i < 2; ++i) {
    const uint64_t word = node_.env_.random->next();
    node_.state_.identity.cluster.append(reinterpret_cast<const char*>(&word), sizeof word);
  }
  mark_cluster_id(node_.state_.identity.cluster);
  node_.note(LogLevel::kInfo, fmt::format("cluster {} created", to_hex(node_.state_.identity.cluster)));
  return take_part();
}

void Joining::ask(size_t attempt) {
  JoinFrame join;
  join.uuid = node_.state_.identity.uuid;
  join.addresses = node_.state_.options.addresses;
  if (names_level_) join.level = kBuildLevel;
  const std::string& address = node_.state_.options.join[attempt % node_.state_.options.join.size()];
  node_.env_.data->call(address, join.encode(), [this, alive = node_.alive_, attempt](Result<std::string> reply) {
    if (*alive && !node_.stopped_) answered(std::move(reply), attempt);
  });
}

void Joining::answered(Result<std::string> reply, size_t attempt) {
  const auto again = [&](std::string_view why) {
    if (attempt % 20 == 0) node_.note(LogLevel::kInfo, fmt::format("joining: {}; trying again", why));
    node_.env_.loop->run_after(50 * kMillisecond, [this, alive = node_.alive_, attempt] {
      if (*alive && !node_.stopped_) ask(attempt + 1);
    });
  };
  if (!reply) {
    tell_of_wrong_address(reply.error());
    return again(to_string(reply.error()));
  }
  const auto answer = JoinReplyFrame::decode(*reply);
  if (!answer) return again("a malformed answer");
  if (answer->status == JoinReplyFrame::Status::kAskOther) {
    if (!answer->detail.empty() && std::find(node_.state_.options.join.begin(), node_.state_.options.join.end(),
                                             answer->detail) == node_.state_.options.join.end()) {
      node_.state_.options.join.push_back(answer->detail);
    }
    return again("asked a node that does not lead the system range");
  }
  if (answer->status == JoinReplyFrame::Status::kRefused) {
    if (answer->detail == kLevelTooLow && !std::exchange(names_level_, true)) return ask(attempt);
    node_.env_.fatal(Error{ErrorCode::kInvalidArgument, "joining was refused: " + answer->detail});
    return;
  }
  addresses_accepted_ = true;
  node_.state_.identity.node = answer->node;
  node_.state_.identity.cluster = answer->cluster;
  // Its clients need not wait for the directory to learn it.
  (void)std::from_chars(answer->detail.data(), answer->detail.data() + answer->detail.size(),
                        node_.state_.identity.level);
  for (const auto& [id, address] : answer->peers) {
    if (id != answer->node) hint(id).address = address;
  }
  save_hints();
  if (const auto adopted = take_part(); !adopted) {
    node_.env_.fatal(adopted.error());
    return;
  }
  node_.note(LogLevel::kInfo, fmt::format("joined cluster {} as node {}", to_hex(node_.state_.identity.cluster),
                                          node_.state_.identity.node.value));
}

// Once: the same answer comes many times a second.
void Joining::tell_of_wrong_address(const Error& answer) {
  if (answer.message.contains(kAdvertiseAdvice) && std::exchange(wrong_address_, answer.message) != answer.message)
    node_.note(LogLevel::kWarn, answer.message);
}

// From here on the others hear of this life.
Result<void> Joining::take_part() {
  taking_part_ = true;
  const std::string& address = node_.state_.options.addresses.peer;
  if (std::exchange(node_.state_.identity.address, address) != address || node_.state_.first_life) {
    CAIRN_TRY_VOID(save_identity(*node_.env_.fs, node_.state_.options.data_dir, node_.state_.identity));
  }
  return node_.adopt_identity();
}

void Joining::announce() {
  if (!taking_part_) return;
  note_lives();
  tell_life();
  claim_copy();
  announce_addresses();
  record_level();
}

void Joining::record_level() {
  NodeState& state = node_.state_;
  if (state.directory.level() <= state.identity.level || node_.now() < record_level_at_) return;
  record_level_at_ = node_.now() + kRecordLevelPause;
  Identity raised = state.identity;
  raised.level = state.directory.level();
  if (const auto saved = save_identity(*node_.env_.fs, state.options.data_dir, raised); !saved) {
    return node_.note(LogLevel::kError, "IDENTITY could not be written: " + to_string(saved.error()));
  }
  state.identity.level = raised.level;
}

// A node that was restarted with other addresses than group 0 has of it says so to one member after the other, until
// its record is right: they cannot reach it at the old ones. While it does not know its record it asks too, for its
// peers may be unable to tell it.
void Joining::announce_addresses() {
  const auto self = node_.state_.directory.nodes().find(node_.state_.identity.node);
  const bool known = self != node_.state_.directory.nodes().end();
  const bool recorded = known ? self->second.addresses == node_.state_.options.addresses : addresses_accepted_;
  // Nobody tells a node that was removed. It learns that by asking.
  if (recorded && (node_.state_.draining || hears_the_cluster())) return;
  const Replica* system = node_.system_replica();
  const bool loads = !node_.state_.directory_loaded && (system == nullptr || !system->core().damaged());
  if (loads || node_.now() < announce_at_) return;
  announce_at_ = node_.now() + (recorded ? kCutOffPause : kAnnouncePause);
  JoinFrame frame;
  frame.uuid = node_.state_.identity.uuid;
  frame.cluster = node_.state_.identity.cluster;
  frame.addresses = node_.state_.options.addresses;
  if (node_.leads_system()) return answer_join(frame, [](const Result<std::string>&) {});
  std::vector<std::string> members = node_.state_.options.join;
  for (const PeerHint& peer : peers_) {
    if (!peer.address.empty()) members.push_back(peer.address);
  }
  std::erase(members, node_.state_.options.addresses.peer);
  if (members.empty()) return;
  const std::string to =
      announce_to_.empty() ? members[announcements_++ % members.size()] : std::exchange(announce_to_, {});
  if (known && !recorded && announced_to_.insert(to).second) {
    node_.note(LogLevel::kInfo, fmt::format("announcing new addresses to {}", to));
  }
  node_.env_.data->call(to, frame.encode(), [this, alive = node_.alive_, to](const Result<std::string>& reply) {
    if (!*alive || node_.stopped_) return;
    if (!reply) return tell_of_wrong_address(reply.error());
    const auto answer = JoinReplyFrame::decode(*reply);
    if (!answer) return;
    if (answer->status == JoinReplyFrame::Status::kRefused) {
      if (answer->cluster == node_.state_.identity.cluster) {
        node_.env_.fatal(Error{ErrorCode::kInUse, to + " has refused this node: " + answer->detail});
      } else if (strangers_.insert(to).second) {
        node_.note(LogLevel::kWarn, fmt::format("{} belongs to another cluster: {}", to, answer->detail));
      }
      return;
    }
    if (answer->status == JoinReplyFrame::Status::kAskOther) announce_to_ = answer->detail;
    if (answer->status == JoinReplyFrame::Status::kAccepted) addresses_accepted_ = true;
    learn(*answer);
  });
}

// The node that it takes for the leader of group 0 may have been deposed by one that it does not hear.
bool Joining::hears_the_cluster() const {
  const auto heard = [this](const auto& member) {
    return member.first == node_.state_.identity.node || node_.peer(member.first).reachable;
  };
  return node_.leads_system() ||
         (node_.hears_system_leader() && std::ranges::all_of(node_.state_.directory.nodes(), heard));
}

// Members of a restored copy find each other through any that they know: they remember no addresses, and their records,
// if they have them yet, hold void ones.
void Joining::learn(const JoinReplyFrame& answer) {
  if (answer.cluster != node_.state_.identity.cluster) return;
  bool news = false;
  for (const auto& [id, address] : answer.peers) {
    if (id == node_.state_.identity.node || address.empty() || recorded(id) || !hint(id).address.empty()) continue;
    hint(id).address = address;
    news = true;
  }
  if (news) found_peers();
}

bool Joining::recorded(NodeId node) const {
  const auto record = node_.state_.directory.nodes().find(node);
  return record != node_.state_.directory.nodes().end() && !record->second.addresses.peer.empty();
}

void Joining::found_peers() {
  save_hints();
  update_peers();
}

void Joining::claim_copy() {
  if (!node_.state_.directory.foreign() || !node_.state_.directory_loaded || node_.planner_.writing() ||
      node_.state_.draining || !node_.leads_system()) {
    return;
  }
  ClusterRecord cluster = *node_.state_.directory.cluster();
  cluster.uuid = node_.state_.identity.cluster;
  SystemRows step;
  step.rows.emplace_back(cluster_row_key(), cluster.encode());
  for (auto [id, record] : node_.state_.directory.nodes()) {
    const auto announced = announced_.find(id);
    if (id == node_.state_.identity.node) {
      record.addresses = node_.state_.options.addresses;
    } else if (announced != announced_.end()) {
      record.addresses = announced->second.addresses;
    }  // others announce themselves when they come
    step.rows.emplace_back(node_row_key(id), record.encode());
  }
  step.events = {fmt::format("this copy of a cluster is cluster {} now", to_hex(cluster.uuid))};
  node_.planner_.write(std::move(step));
}

PeerHint& Joining::hint(NodeId node) {
  const auto at = std::ranges::lower_bound(peers_, node, {}, &PeerHint::node);
  if (at != peers_.end() && at->node == node) return *at;
  PeerHint fresh;
  fresh.node = node;
  return *peers_.insert(at, std::move(fresh));
}

void Joining::save_hints() {
  if (const auto saved = save_peers(*node_.env_.fs, node_.state_.options.data_dir, peers_); !saved) {
    node_.note(LogLevel::kWarn, "PEERS could not be written: " + to_string(saved.error()));  // a hint only
  }
}

void Joining::update_peers() {
  node_.state_.directory.set_own_cluster(node_.state_.identity.cluster);
  if (!taking_part_) return;
  const auto& records = node_.state_.directory.nodes();
  std::erase_if(announced_, [&](const auto& entry) {
    const auto record = records.find(entry.first);
    return record == records.end() || record->second.addresses.peer != entry.second.recorded;
  });
  std::map<NodeId, std::string> addresses;
  for (const PeerHint& peer : peers_) addresses[peer.node] = peer.address;
  for (const auto& [id, record] : records) {
    if (!record.addresses.peer.empty()) addresses[id] = record.addresses.peer;
  }
  for (const auto& [id, change] : announced_) addresses[id] = change.addresses.peer;
  addresses.erase(node_.state_.identity.node);
  std::erase_if(addresses, [](const auto& entry) { return entry.second.empty(); });
  for (const auto& [id, record] : node_.state_.directory.all_nodes()) {
    const bool forgotten = node_.state_.given_up(id) || record.membership == Membership::kLost ||
                           (record.membership == Membership::kGone && !node_.peer(id).reachable);
    if (forgotten && addresses.contains(id)) addresses[id].clear();
  }
  bool changed = false;
  for (const auto& [id, address] : addresses) {
    node_.env_.data->set_address(id, address);
    std::string& known = hint(id).address;
    changed = changed || known != address;
    known = address;
  }
  if (node_.links_) node_.links_->set_peers({addresses.begin(), addresses.end()});
  if (changed) save_hints();
}

void Joining::serve(std::string_view request, Transport::CallDone done) {
  if (const auto life = LifeFrame::decode(request)) return serve_life(*life, std::move(done));
  if (const auto join = JoinFrame::decode(request)) return serve_join(*join, std::move(done));
  done(Error{ErrorCode::kInvalidArgument, "not a request this node serves"});
}

void Joining::serve_join(const JoinFrame& frame, Transport::CallDone done) {
  JoinReplyFrame refusal;
  refusal.cluster = node_.state_.identity.cluster;
  if (!frame.cluster.empty() && !node_.state_.identity.cluster.empty() &&
      frame.cluster != node_.state_.identity.cluster) {
    refusal.detail = "this is cluster " + to_hex(node_.state_.identity.cluster);
    return done(refusal.encode());
  }
  for (const auto& [id, record] : node_.state_.directory.all_nodes()) {
    if (record.uuid != frame.uuid || (record.membership < Membership::kLost && !node_.state_.given_up(id))) continue;
    refusal.detail = removed_text(id);
    return done(refusal.encode());
  }
  const NodeRecord* known = node_.state_.directory.node_by_uuid(frame.uuid);
  const std::string old = known == nullptr ? std::string() : known->addresses.peer;
  if (known == nullptr || old.empty() || known->id == node_.state_.identity.node || old == frame.addresses.peer) {
    return answer_join(frame, std::move(done));
  }
  serve_move(frame, *known, std::move(done));
}

// A member that has moved gets no address at which another node answers. A copy of it gets none while the member itself
// is still there.
void Joining::serve_move(const JoinFrame& frame, const NodeRecord& known, Transport::CallDone done) {
  const auto answer = std::make_shared<Transport::CallDone>(std::move(done));
  const std::string old = known.addresses.peer;
  who_is_at(frame.addresses.peer, [this, frame, answer, old, id = known.id](const std::optional<LifeReplyFrame>& now) {
    if (now && now->uuid != frame.uuid) return (*answer)(address_taken(frame, *now));
    who_is_at(old, [this, frame, answer, old, id, now](const std::optional<LifeReplyFrame>& before) {
      const bool still_there = before && before->uuid == frame.uuid && before->cluster == node_.state_.identity.cluster;
      // The same process may have two addresses, say a number and a name.
      if (!still_there || (now && now->life == before->life)) return answer_join(frame, std::move(*answer));
      node_.note(LogLevel::kError, fmt::format("node {} runs at {}, and a copy of it at {}: the copy is refused",
                                               id.value, old, frame.addresses.peer));
      JoinReplyFrame refusal;
      refusal.cluster = node_.state_.identity.cluster;
      refusal.detail = fmt::format("node {} runs at {}; {}", id.value, old, kCopyAdvice);
      (*answer)(refusal.encode());
    });
  });
}

// A new node counts, and replaces a member, only if it answers at the address that it names.
void Joining::call_back(const JoinFrame& frame, Transport::CallDone done) {
  const auto answer = std::make_shared<Transport::CallDone>(std::move(done));
  who_is_at(frame.addresses.peer, [this, frame, answer](const std::optional<LifeReplyFrame>& there) {
    if (there && there->uuid != frame.uuid) return (*answer)(address_taken(frame, *there));
    // The first version does not understand the question. It joins only at the first level, where it replaces nobody.
    if (there || node_.state_.directory.level() == kFirstLevel) return answer_join(frame, std::move(*answer), true);
    (*answer)(
        Error{ErrorCode::kUnavailable, fmt::format("node {} gets no answer at {}: {}", node_.state_.identity.node.value,
                                                   frame.addresses.peer, kAdvertiseAdvice)});
  });
}

// The address of a member is refused for good. Otherwise a name may still lead to the machine that had it before.
Result<std::string> Joining::address_taken(const JoinFrame& frame, const LifeReplyFrame& there) const {
  const NodeRecord* owner = node_.state_.directory.node_by_uuid(there.uuid);
  if (owner == nullptr || owner->addresses.peer != frame.addresses.peer) {
    return Error{ErrorCode::kUnavailable,
                 fmt::format("another node answers at {}: {}", frame.addresses.peer, kAdvertiseAdvice)};
  }
  JoinReplyFrame refusal;
  refusal.cluster = node_.state_.identity.cluster;
  refusal.detail = fmt::format("node {} runs at {}: {}", owner->id.value, frame.addresses.peer, kAdvertiseAdvice);
  return refusal.encode();
}

std::string Joining::ask_other() const {
  JoinReplyFrame reply;
  reply.status = JoinReplyFrame::Status::kAskOther;
  reply.cluster = node_.state_.identity.cluster;
  for (const PeerHint& peer : peers_) {
    if (!peer.address.empty()) reply.peers.emplace_back(peer.node, peer.address);
  }
  if (node_.state_.identity.node.value != 0)
    reply.peers.emplace_back(node_.state_.identity.node, node_.state_.options.addresses.peer);
  const auto replica = node_.replicas_.find(kSystemRange);
  if (replica != node_.replicas_.end()) {
    const NodeId leader = replica->second->core().leader();
    const auto found = std::ranges::find(reply.peers, leader, [](const auto& peer) { return peer.first; });
    if (leader != node_.state_.identity.node && found != reply.peers.end()) reply.detail = found->second;
  }
  return reply.encode();
}

void Joining::answer_join(const JoinFrame& frame, Transport::CallDone done, bool called_back) {
  const NodeRecord* known = node_.state_.directory.node_by_uuid(frame.uuid);
  // A member that has moved is reached at its new address at once: it may be needed to write the record.
  if (known != nullptr && known->id != node_.state_.identity.node && frame.cluster == node_.state_.identity.cluster &&
      known->addresses.peer != frame.addresses.peer) {
    announced_[known->id] = {known->addresses.peer, frame.addresses};
    update_peers();
  }
  Replica* replica = node_.system_replica();
  if (replica == nullptr || !replica->leads() || !node_.state_.directory_loaded || !node_.state_.directory.cluster() ||
      node_.state_.directory.foreign()) {
    return done(ask_other());
  }
  if (known == nullptr && frame.level < node_.state_.directory.level()) {
    JoinReplyFrame refusal;
    refusal.detail = kLevelTooLow;
    return done(refusal.encode());
  }
  if (known != nullptr && known->addresses == frame.addresses) return done(acceptance(known->id));
  if (known == nullptr && recovery_is_due(node_.state_.identity.given_up, node_.state_.directory))
    return done(Error{ErrorCode::kUnavailable, "the cluster takes new nodes when its recovery has ended"});
  if (known == nullptr && !called_back) return call_back(frame, std::move(done));
  if (node_.planner_.writing()) return done(ask_other());  // one at a time: a lost reply makes no second member
  NodeRecord record =
      known != nullptr ? *known : NodeRecord{node_.state_.directory.all_nodes().rbegin()->first.next(), frame.uuid, {}};
  record.addresses = frame.addresses;
  admit(std::move(record), std::move(done));
}

// A new node at the address of a member has taken its place: that one's disk is lost.
void Joining::admit(NodeRecord record, Transport::CallDone done) {
  const Directory& directory = node_.state_.directory;
  SystemRows step{{{node_row_key(record.id), record.encode()}}};
  const bool replaces = !directory.nodes().contains(record.id) && directory.level() >= kOrdersLevel;
  for (auto [id, other] : directory.nodes()) {
    if (!replaces || other.addresses.peer != record.addresses.peer || other.membership == Membership::kLost) continue;
    if (id == node_.state_.identity.node || node_.peer(id).reachable) return done(ask_other());
    other.membership = Membership::kLost;
    other.leaves_with = static_cast<uint64_t>(std::ranges::count_if(
        directory.ranges(), [id = id](const auto& range) { return range.second.replica_on(id).value != 0; }));
    step.rows.emplace_back(node_row_key(id), other.encode());
    step.events.push_back(
        fmt::format("node {} replaces node {} at {}", record.id.value, id.value, record.addresses.peer));
  }
  node_.planner_.write(
      std::move(step),
      [this, id = record.id, shared = std::make_shared<Transport::CallDone>(std::move(done))](bool written) {
        if (!written) return (*shared)(Error{ErrorCode::kOutcomeUnknown, "leadership of the system range changed"});
        (*shared)(acceptance(id));
      });
}

std::string Joining::acceptance(NodeId node) const {
  JoinReplyFrame accepted;
  accepted.status = JoinReplyFrame::Status::kAccepted;
  accepted.cluster = node_.state_.identity.cluster;
  accepted.node = node;
  accepted.detail = std::to_string(node_.state_.directory.level());
  accepted.system_replica = {node.value};
  for (const auto& [other, record] : node_.state_.directory.nodes()) {
    if (record.membership != Membership::kLost) accepted.peers.emplace_back(other, record.addresses.peer);
  }
  return accepted.encode();
}

}  // namespace cairn::server
