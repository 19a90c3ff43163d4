#include "server/node/membership/cluster_join.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "base/assert.h"
#include "base/text.h"
#include "server/cluster/planner/advice.h"
#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/planner_driver.h"
#include "server/node/membership/join_refusal.h"
#include "server/node/membership/restore.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
// A node that keeps this flag in a larger cluster would serve a new, empty database after the loss of its disk.
constexpr std::string_view kStandsAlone =
    "that node runs with --standalone. Restart it with --join and the peer address of this node instead";
constexpr Duration kAnnouncePause = 200 * kMillisecond;
constexpr Duration kCutOffPause = kSecond;
constexpr Duration kRecordLevelPause = 10 * kSecond;
// How long the status names a joining node's unreachable address. The node retries more often than this.
constexpr Duration kUnansweredTold = 3 * kSecond;
constexpr size_t kUnansweredMax = 8;
constexpr Duration kNameTakenWithin = 30 * kSecond;  // A restarted node needs some time to learn that a name is free.

Error old_cluster_error() {
  return {ErrorCode::kInvalidArgument,
          fmt::format("the cluster is below level {}, so this version cannot join it. Start this node with the version "
                      "of the other nodes, or upgrade those first",
                      kOldestLevel)};
}

std::string encode_join_refusal(std::string cluster, std::string why) {
  JoinReplyFrame reply;
  reply.cluster = std::move(cluster);
  reply.detail = std::move(why);
  return reply.encode();
}

// Returns the node's record, updated with the announced fields. The node gets
// the name that it asks for, unless it has to keep that name with its number appended.
NodeRecord node_record_after_join(const JoinFrame& frame, const Directory& directory) {
  const NodeRecord* known = directory.node_by_uuid(frame.uuid);
  NodeRecord record =
      known != nullptr ? *known : NodeRecord{directory.all_nodes().rbegin()->first.next(), frame.uuid, {}};
  record.addresses = frame.addresses;
  if (frame.cluster_address) record.cluster_address = *frame.cluster_address;
  if (!frame.name.empty()) {
    const bool is_numbered = record.name == numbered_name(frame.name, record.id);
    record.name = is_numbered ? directory.granted_name(record.id, frame.name) : frame.name;
    record.internal = frame.internal;
  }
  return record;
}
}  // namespace

std::string removed_text(NodeId node) {
  return fmt::format("node {} {}. To use this machine again, start it with an empty data directory and --join",
                     node.value, kWasRemoved);
}

Result<void> ClusterJoin::load() {
  const Identity& identity = state_.identity;
  if (identity.outlived.value != 0) return outdated_directory_error(state_.options.data_dir, identity);
  CAIRN_TRY(peers_, load_peers(*env_.fs, state_.options.data_dir));
  state_.directory.set_own_cluster(identity.cluster);
  life_ = std::max<uint64_t>(1, env_.random->next());
  return {};
}

Result<void> ClusterJoin::bootstrap_new_cluster() {
  state_.identity.node = {1};
  state_.identity.level = kBuildLevel;
  state_.identity.cluster.clear();
  for (int i = 0; i < 2; ++i) {
    const uint64_t word = env_.random->next();
    state_.identity.cluster.append(reinterpret_cast<const char*>(&word), sizeof word);
  }
  mark_cluster_id(state_.identity.cluster);
  loop_.note(LogLevel::kInfo, fmt::format("cluster {} created", to_hex(state_.identity.cluster)));
  return start_as_member(Arrival::kNewMember);
}

void ClusterJoin::ask(size_t attempt) {
  JoinFrame join;
  join.uuid = state_.identity.uuid;
  join.addresses = state_.options.addresses;
  join.level = kBuildLevel;
  join.name = state_.options.name;
  join.internal = state_.options.internal;
  if (names_cluster_port_) join.cluster_address = state_.options.cluster_address;
  const std::string& address = state_.options.join[attempt % state_.options.join.size()];
  env_.data->call(address, join.encode(), loop_.unless_stopped([this, attempt](Result<std::string> reply) {
    on_join_reply(std::move(reply), attempt);
  }));
}

void ClusterJoin::on_join_reply(Result<std::string> reply, size_t attempt) {
  const auto again = [&](std::string_view why) {
    // Each address of --join may fail in its own way, and some failures take seconds.
    Instant& log_at = log_join_failure_at_[attempt % state_.options.join.size()];
    if (loop_.now() >= log_at) {
      log_at = loop_.now() + kSecond;
      loop_.note(LogLevel::kInfo, fmt::format("joining: {}; trying again", why));
    }
    loop_.run_after(50 * kMillisecond, [this, attempt] { ask(attempt + 1); });
  };
  if (!reply) {
    if (reply.error().message.contains(kNotServed)) return env_.fatal(old_cluster_error());
    warn_of_wrong_address(reply.error());
    return again(to_string(reply.error()));
  }
  const auto answer = JoinReplyFrame::decode(*reply);
  if (!answer) return again("a malformed answer");
  if (answer->status == JoinReplyFrame::Status::kAskOther) {
    if (!answer->detail.empty() && std::find(state_.options.join.begin(), state_.options.join.end(), answer->detail) ==
                                       state_.options.join.end()) {
      state_.options.join.push_back(answer->detail);
    }
    return again("asked a node that does not lead the system range");
  }
  if (answer->status == JoinReplyFrame::Status::kRefused) {
    const JoinRefusal refusal = parse_join_refusal(answer->detail);
    if (refusal == JoinRefusal::kNeedsClusterPort && !std::exchange(names_cluster_port_, true)) return ask(attempt);
    refused_as_removed_ = refusal == JoinRefusal::kRemoved;
    env_.fatal(Error{ErrorCode::kInvalidArgument, "joining was refused: " + answer->detail});
    return;
  }
  addresses_accepted_ = true;
  state_.identity.node = answer->node;
  state_.identity.cluster = answer->cluster;
  // The answer has the cluster's level, so clients need not wait until the directory is loaded.
  const std::string_view detail = answer->detail;
  (void)std::from_chars(detail.data(), detail.data() + detail.size(), state_.identity.level);
  if (state_.identity.level < kOldestLevel) {
    Error error = old_cluster_error();
    error.message += fmt::format(
        ". The cluster has recorded it as node {0}, so if you do not start it again, run "
        "`cairnd node decommission {0}`",
        answer->node.value);
    return env_.fatal(error);
  }
  for (const auto& [id, address] : answer->peers) {
    if (id != answer->node) find_or_add_peer_hint(id).address = address;
  }
  save_peers_file();
  if (const auto adopted = start_as_member(Arrival::kNewMember); !adopted) {
    env_.fatal(adopted.error());
    return;
  }
  loop_.note(LogLevel::kInfo,
             fmt::format("joined cluster {} as node {}", to_hex(state_.identity.cluster), state_.identity.node.value));
}

// Logs each complaint about this node's address only once, because the request is retried many times a second.
void ClusterJoin::warn_of_wrong_address(const Error& answer) {
  const JoinRefusal refusal = parse_join_refusal(answer.message);
  if (refusal != JoinRefusal::kWrongAddress && refusal != JoinRefusal::kStillAtOldAddress) return;
  if (std::exchange(wrong_address_, answer.message) != answer.message) loop_.note(LogLevel::kWarn, answer.message);
}

// Starts acting as a member. From here on, peers see this incarnation of the node.
Result<void> ClusterJoin::start_as_member(Arrival arrival) {
  CAIRN_ASSERT_MSG(!taking_part_, "a process begins to take part once");
  taking_part_ = true;
  if (arrival == Arrival::kRestart) takes_name_until_ = loop_.now() + kNameTakenWithin;
  const std::string& address = state_.options.addresses.peer;
  if (std::exchange(state_.identity.address, address) != address || state_.first_life) {
    // A restarted node has only a new address to record, and a full disk must not stop it for that. If the old address
    // stays in the file, the next start looks there for a second process once more.
    if (auto saved = save_identity(*env_.fs, state_.options.data_dir, state_.identity); !saved) {
      if (arrival == Arrival::kNewMember || saved.error().code != ErrorCode::kNoSpace) return saved;
      loop_.note(LogLevel::kWarn, "the new address could not be written to IDENTITY: " + to_string(saved.error()));
    }
  }
  return adopt_identity_();
}

void ClusterJoin::announce() {
  if (!taking_part_) return;
  record_heartbeat_incarnations();
  announce_incarnation();
  probe_changed_peer_addresses();
  record_restored_cluster();
  announce_addresses();
  persist_level();
  finalize_restored_cluster_name();
}

// Makes the name of a restored cluster final. From now on, `cairnd restore` with another name creates a further cluster
// instead of correcting the name.
void ClusterJoin::finalize_restored_cluster_name() {
  if (copy_settled_ || state_.identity.copy.empty() || !state_.directory_loaded || !state_.directory.cluster() ||
      state_.directory.foreign()) {
    return;
  }
  copy_settled_ = true;
  if (const auto done = remove_original_cluster_id(*env_.fs, state_.options.data_dir); !done)
    loop_.note(LogLevel::kWarn, to_string(done.error()));
}

void ClusterJoin::record_unanswered_address(const std::string& address) {
  std::erase_if(unanswered_, [&](const auto& entry) { return loop_.now() > entry.second + kUnansweredTold; });
  if (unanswered_.size() < kUnansweredMax || unanswered_.contains(address)) unanswered_[address] = loop_.now();
}

void ClusterJoin::add_peer_address_problems(AdviceFacts& facts) const {
  const auto& nodes = state_.directory.nodes();
  for (const auto& [address, called_at] : unanswered_) {
    const auto has_joined = [&, &at = address](const auto& node) {
      return node.second.addresses.peer == at && state_.reaches(node.first);
    };
    if (loop_.now() <= called_at + kUnansweredTold && std::ranges::none_of(nodes, has_joined))
      facts.unanswered.push_back(address);
  }
  const std::string& own = state_.options.addresses.peer;
  const auto self = nodes.find(state_.identity.node);
  const bool moved = self != nodes.end() && self->second.addresses.peer != own;
  if (moved || state_.identity.node.value == 0) facts.own_address_doubt = wrong_address_;
  const auto is_heard = [&](const auto& node) {
    return node.first != state_.identity.node && state_.hears(node.first);
  };
  facts.own_address = own;
  facts.own_address_untold = moved && nodes.size() > 1 && std::ranges::none_of(nodes, is_heard);
  if (self != nodes.end() || data_plane_.can_reach_system_leader()) return;
  for (const PeerHint& peer : peers_) {
    if (peer.address.empty() || state_.reaches(peer.node)) continue;
    facts.silent_peers[peer.node] = peer.address;
    const auto link = state_.liveness.find(peer.node);
    if (link != state_.liveness.end() && link->second.contact == PeerReport::Contact::kRejected)
      facts.rejecting_peers.insert(peer.node);
  }
}

void ClusterJoin::persist_level() {
  const uint32_t level = std::max(state_.directory.level(), state_.identity.level);
  const bool is_migrating = state_.identity.is_migrating && state_.directory.level() < level;
  const bool has_same_level = level == state_.identity.level && is_migrating == state_.identity.is_migrating;
  if (has_same_level || loop_.now() < record_level_at_) return;
  Identity raised = state_.identity;
  raised.level = level;
  raised.is_migrating = is_migrating;
  if (const auto saved = save_identity(*env_.fs, state_.options.data_dir, raised); !saved) {
    record_level_at_ = loop_.now() + kRecordLevelPause;
    return loop_.note(LogLevel::kError, "IDENTITY could not be written: " + to_string(saved.error()));
  }
  state_.identity = std::move(raised);
}

// A node whose name was taken has its number appended. It drops that number only if it restarts after the node with
// that name has left. If it did so at once, a repeated `cairnd node decommission NAME` would hit the replacement.
std::string ClusterJoin::name_to_announce() const {
  const Directory& directory = state_.directory;
  const std::string &name = state_.options.name, numbered = numbered_name(name, state_.identity.node);
  const auto self = directory.nodes().find(state_.identity.node);
  if (self == directory.nodes().end()) return {};  // The node does not know its present name, so it changes nothing.
  if (self->second.name != numbered) return name;
  const auto has_left_it = [&](const auto& node) {
    return node.second.membership == Membership::kGone && node.second.name == name;
  };
  return loop_.now() < takes_name_until_ && std::ranges::any_of(directory.all_nodes(), has_left_it) ? name : numbered;
}

// After a restart with new addresses, the node announces them to one member after another until its record is updated.
// It also does so while it does not know its record, since its peers may be unable to reach it.
void ClusterJoin::announce_addresses() {
  const auto self = state_.directory.nodes().find(state_.identity.node);
  const bool known = self != state_.directory.nodes().end();
  const auto is_right = [&](const NodeRecord& own) {
    const bool has_name =
        state_.options.name.empty() || (own.name == state_.directory.granted_name(own.id, name_to_announce()) &&
                                        own.internal == state_.options.internal);
    return has_name && own.addresses == state_.options.addresses &&
           (!state_.cluster_address || own.cluster_address == *state_.cluster_address);
  };
  const bool recorded = known ? is_right(self->second) : addresses_accepted_;
  // Nobody tells a node that was removed. It learns that by asking.
  if (recorded && (state_.draining || leads_or_reaches_all_members())) return;
  const Replica* system = data_plane_.system_replica();
  const bool loads = !state_.directory_loaded && (system == nullptr || !system->core().damaged());
  if (loads || loop_.now() < announce_at_) return;
  announce_at_ = loop_.now() + (recorded ? kCutOffPause : kAnnouncePause);
  JoinFrame frame;
  frame.uuid = state_.identity.uuid;
  frame.cluster = state_.identity.cluster;
  frame.addresses = state_.options.addresses;
  frame.cluster_address = state_.cluster_address;
  if (!state_.options.name.empty()) {
    frame.name = name_to_announce();
    frame.internal = state_.options.internal;
  }
  frame.level = kBuildLevel;
  if (data_plane_.leads_system()) return accept_or_redirect_join(frame, [](const Result<std::string>&) {});
  std::vector<std::string> members = state_.options.join;
  for (const PeerHint& peer : peers_) {
    if (!peer.address.empty()) members.push_back(peer.address);
  }
  std::erase(members, state_.options.addresses.peer);
  if (members.empty()) return;
  const std::string to =
      announce_to_.empty() ? members[announcements_++ % members.size()] : std::exchange(announce_to_, {});
  if (known && !recorded && announced_to_.insert(to).second) {
    loop_.note(LogLevel::kInfo, fmt::format("announcing new addresses to {}", to));
  }
  const auto answered = [this, to](const Result<std::string>& reply) {
    if (!reply) return warn_of_wrong_address(reply.error());
    const auto answer = JoinReplyFrame::decode(*reply);
    if (!answer) return;
    if (answer->status == JoinReplyFrame::Status::kRefused) {
      if (answer->cluster == state_.identity.cluster) {
        const JoinRefusal refusal = parse_join_refusal(answer->detail);
        refused_as_removed_ = refusal == JoinRefusal::kRemoved;
        env_.fatal(Error{refusal == JoinRefusal::kStillAtOldAddress ? ErrorCode::kInvalidArgument : ErrorCode::kInUse,
                         to + " has refused this node: " + answer->detail});
      } else if (strangers_.insert(to).second) {
        loop_.note(LogLevel::kWarn,
                   fmt::format("{} belongs to another cluster: {}{}", to, answer->detail,
                               state_.directory.foreign() ? mistyped_restore_name_advice(state_.identity) : ""));
      }
      return;
    }
    if (answer->status == JoinReplyFrame::Status::kAskOther) announce_to_ = answer->detail;
    if (answer->status == JoinReplyFrame::Status::kAccepted) addresses_accepted_ = true;
    learn_peer_addresses(*answer);
  };
  env_.data->call(to, frame.encode(), loop_.unless_stopped(answered));
}

// Reaching the presumed leader of the system range is not enough, because an unreachable node may have replaced it. So
// all members must be reachable.
bool ClusterJoin::leads_or_reaches_all_members() const {
  const auto heard = [this](const auto& member) { return state_.reaches(member.first); };
  return data_plane_.leads_system() ||
         (data_plane_.can_reach_system_leader() && std::ranges::all_of(state_.directory.nodes(), heard));
}

void ClusterJoin::record_restored_cluster() {
  if (!state_.directory.foreign() || !state_.directory_loaded || planner_.writing() || state_.draining ||
      !data_plane_.leads_system()) {
    return;
  }
  ClusterRecord cluster = *state_.directory.cluster();
  cluster.uuid = state_.identity.cluster;
  SystemRows step;
  step.rows.emplace_back(cluster_row_key(), cluster.encode());
  for (auto [id, record] : state_.directory.nodes()) {
    const auto announced = announced_.find(id);
    if (id == state_.identity.node) {
      record.addresses = state_.options.addresses;
    } else if (announced != announced_.end()) {
      record.addresses = announced->second.addresses;
    }  // others announce themselves when they come
    step.rows.emplace_back(node_row_key(id), record.encode());
  }
  step.events = {fmt::format("this copy of a cluster is cluster {} now", to_hex(cluster.uuid))};
  planner_.write_system_rows(std::move(step));
}

void ClusterJoin::serve(std::string_view request, Transport::CallDone done) {
  if (const auto life = LifeFrame::decode(request)) return serve_incarnation_query(*life, std::move(done));
  if (const auto join = JoinFrame::decode(request)) return validate_and_answer_join(*join, std::move(done));
  done(Error{ErrorCode::kInvalidArgument, std::string(kNotServed)});
}

void ClusterJoin::validate_and_answer_join(const JoinFrame& frame, Transport::CallDone done) {
  if (!frame.cluster.empty() && !state_.identity.cluster.empty() && frame.cluster != state_.identity.cluster) {
    return done(encode_join_refusal(state_.identity.cluster, "this is cluster " + to_hex(state_.identity.cluster)));
  }
  for (const auto& [id, record] : state_.directory.all_nodes()) {
    if (record.uuid != frame.uuid || (record.membership < Membership::kLost && !state_.given_up(id))) continue;
    return done(encode_join_refusal(state_.identity.cluster, removed_text(id)));
  }
  const NodeRecord* known = state_.directory.node_by_uuid(frame.uuid);
  if (known != nullptr) probe_and_switch_peer_address(known->id, frame.addresses.peer, NamedBy::kItself);
  const std::string old = known == nullptr ? std::string() : known->addresses.peer;
  if (known == nullptr || old.empty() || known->id == state_.identity.node || old == frame.addresses.peer) {
    return accept_or_redirect_join(frame, std::move(done));
  }
  serve_address_change(frame, *known, std::move(done));
}

// Handles a member's change of address. It is refused if another node answers at the new address, or if a different
// process of the same member still answers at the old one.
void ClusterJoin::serve_address_change(const JoinFrame& frame, const NodeRecord& known, Transport::CallDone done) {
  const auto answer = std::make_shared<Transport::CallDone>(std::move(done));
  const std::string old = known.addresses.peer;
  query_identity_at(
      frame.addresses.peer, [this, frame, answer, old, id = known.id](const std::optional<LifeReplyFrame>& now) {
        if (now && now->uuid != frame.uuid) return (*answer)(address_conflict_reply(frame, *now));
        query_identity_at(old, [this, frame, answer, old, id, now](const std::optional<LifeReplyFrame>& before) {
          const bool still_there = before && before->uuid == frame.uuid && before->cluster == state_.identity.cluster;
          // One process may answer at both addresses, such as an IP address and a host name.
          if (!still_there || (now && now->life == before->life))
            return accept_or_redirect_join(frame, std::move(*answer));
          if (!now) {  // Most likely it is the member itself, which names a wrong address.
            const std::string why = fmt::format("node {} answers at {}, {} {}: {}", id.value, old, kNobodyAnswers,
                                                frame.addresses.peer, kAdvertiseAdvice);
            loop_.note(LogLevel::kWarn, why);
            return (*answer)(encode_join_refusal(state_.identity.cluster, why));
          }
          loop_.note(LogLevel::kError, fmt::format("node {} runs at {}, and a copy of it at {}: the copy is refused",
                                                   id.value, old, frame.addresses.peer));
          (*answer)(encode_join_refusal(state_.identity.cluster,
                                        fmt::format("node {} runs at {}; {}", id.value, old, kCopyAdvice)));
        });
      });
}

// A new node counts, and replaces a member, only if it answers at the address that it names.
void ClusterJoin::verify_joiner_address(const JoinFrame& frame, Transport::CallDone done) {
  const auto answer = std::make_shared<Transport::CallDone>(std::move(done));
  query_identity_at(frame.addresses.peer, [this, frame, answer](const std::optional<LifeReplyFrame>& there) {
    if (there && there->uuid != frame.uuid) return (*answer)(address_conflict_reply(frame, *there));
    if (there) return accept_or_redirect_join(frame, std::move(*answer), true);
    record_unanswered_address(frame.addresses.peer);
    (*answer)(Error{ErrorCode::kUnavailable, fmt::format("node {} gets no answer at {}: {}", state_.identity.node.value,
                                                         frame.addresses.peer, kAdvertiseAdvice)});
  });
}

// The recorded address of another member is refused permanently. Any other conflict may be retried, because a DNS name
// may still point to its previous machine.
Result<std::string> ClusterJoin::address_conflict_reply(const JoinFrame& frame, const LifeReplyFrame& there) const {
  const NodeRecord* owner = state_.directory.node_by_uuid(there.uuid);
  if (owner == nullptr || owner->addresses.peer != frame.addresses.peer) {
    return Error{ErrorCode::kUnavailable,
                 fmt::format("another node answers at {}: {}", frame.addresses.peer, kAdvertiseAdvice)};
  }
  return encode_join_refusal(state_.identity.cluster, fmt::format("node {} runs at {}: {}", owner->id.value,
                                                                  frame.addresses.peer, kAdvertiseAdvice));
}

std::string ClusterJoin::redirect_to_system_leader_reply() const {
  JoinReplyFrame reply;
  reply.status = JoinReplyFrame::Status::kAskOther;
  reply.cluster = state_.identity.cluster;
  for (const PeerHint& peer : peers_) {
    if (!peer.address.empty()) reply.peers.emplace_back(peer.node, peer.address);
  }
  if (state_.identity.node.value != 0) reply.peers.emplace_back(state_.identity.node, state_.options.addresses.peer);
  if (const Replica* replica = data_plane_.system_replica()) {
    const NodeId leader = replica->core().leader();
    const auto found = std::ranges::find(reply.peers, leader, [](const auto& peer) { return peer.first; });
    if (leader != state_.identity.node && found != reply.peers.end()) reply.detail = found->second;
  }
  return reply.encode();
}

void ClusterJoin::accept_or_redirect_join(const JoinFrame& frame, Transport::CallDone done, bool is_address_verified) {
  const NodeRecord* known = state_.directory.node_by_uuid(frame.uuid);
  // Use the announced address before it is recorded, because the system range may need this member's vote to record it.
  if (known != nullptr && known->id != state_.identity.node && frame.cluster == state_.identity.cluster &&
      (known->addresses.peer != frame.addresses.peer || announced_.contains(known->id))) {
    announced_[known->id] = {known->addresses.peer, frame.addresses};
    update_peers();
  }
  // A node that joined before a migration has ended would get a level at which it talks to old builds.
  if (!data_plane_.leads_system() || !state_.directory_loaded || !state_.directory.cluster() ||
      state_.directory.foreign() || state_.directory.has_old_level())
    return done(redirect_to_system_leader_reply());
  if (known == nullptr && state_.options.standalone) return done(encode_join_refusal({}, std::string(kStandsAlone)));
  if (known == nullptr && frame.level < state_.directory.level())
    return done(encode_join_refusal({}, std::string(kLevelTooLow)));
  if (known == nullptr && state_.directory.cluster()->cluster_ports && !frame.cluster_address)
    return done(encode_join_refusal({}, std::string(kNameClusterPort)));
  NodeRecord record = node_record_after_join(frame, state_.directory);
  if (known != nullptr && known->encode() == record.encode()) return done(acceptance_reply(known->id));
  if (known == nullptr && has_unrecorded_lost_nodes(state_.identity.given_up, state_.directory))
    return done(Error{ErrorCode::kUnavailable, "the cluster takes new nodes when its recovery has ended"});
  if (known == nullptr && !is_address_verified) return verify_joiner_address(frame, std::move(done));
  // Joins are recorded one at a time, so that a retry cannot add the node twice.
  if (planner_.writing()) return done(redirect_to_system_leader_reply());
  add_update_or_replace_member(std::move(record), std::move(done));
}

// Records the node in the system range. A new node at the address of an existing member replaces it, on the assumption
// that the member has lost its disk.
void ClusterJoin::add_update_or_replace_member(NodeRecord record, Transport::CallDone done) {
  const Directory& directory = state_.directory;
  SystemRows step;
  const bool replaces = !directory.nodes().contains(record.id);
  bool inherits_name = false;
  for (auto [id, other] : directory.nodes()) {
    const bool is_replaced =
        replaces && other.addresses.peer == record.addresses.peer && other.membership != Membership::kLost;
    if (is_replaced) {
      if (state_.hears(id)) return done(redirect_to_system_leader_reply());
      other.membership = Membership::kLost;
      other.leaves_with = static_cast<uint64_t>(std::ranges::count_if(
          directory.ranges(), [id = id](const auto& range) { return range.second.replica_on(id).value != 0; }));
      step.events.push_back(
          fmt::format("node {} replaces node {} at {}", record.id.value, id.value, record.addresses.peer));
    }
    // A lost node gives its name to its successor, so that the name stays unambiguous.
    const bool gives_name = other.membership == Membership::kLost && !other.name.empty() && other.name == record.name;
    if (gives_name) other.name = numbered_name(other.name, id);
    inherits_name = inherits_name || gives_name;
    if (is_replaced || gives_name) step.rows.emplace_back(node_row_key(id), other.encode());
  }
  if (!inherits_name && !record.name.empty()) record.name = directory.granted_name(record.id, record.name);
  step.rows.emplace(step.rows.begin(), node_row_key(record.id), record.encode());
  planner_.write_system_rows(
      std::move(step),
      [this, id = record.id, shared = std::make_shared<Transport::CallDone>(std::move(done))](bool written) {
        if (!written) return (*shared)(Error{ErrorCode::kOutcomeUnknown, "leadership of the system range changed"});
        (*shared)(acceptance_reply(id));
      });
}

std::string ClusterJoin::acceptance_reply(NodeId node) const {
  JoinReplyFrame accepted;
  accepted.status = JoinReplyFrame::Status::kAccepted;
  accepted.cluster = state_.identity.cluster;
  accepted.node = node;
  accepted.detail = std::to_string(state_.directory.level());
  // A node of version 0.33 takes its Redis version from here, or would report an earlier one while it replays the log.
  accepted.detail += " " + state_.directory.shared(redis_version_row_key().front()).bytes;
  accepted.system_replica = {node.value};
  for (const auto& [other, record] : state_.directory.nodes()) {
    if (record.membership != Membership::kLost) accepted.peers.emplace_back(other, record.addresses.peer);
  }
  return accepted.encode();
}

}  // namespace cairn::server
