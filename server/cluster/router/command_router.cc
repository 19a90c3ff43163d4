// Commands of this node's clients on keys. command_router_everywhere.cc has those on all keys, command_router_peers.cc
// those of other nodes.
#include "server/cluster/router/command_router.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/checksum.h"
#include "base/plant.h"
#include "server/cluster/shard/shard.h"
#include "server/cluster/wire/address.h"
#include "server/commands/expire_due.h"
#include "server/commands/keys.h"
#include "server/replica/replica.h"
#include "server/session/session.h"
#include "sharding/key_encoding.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr Duration kStallMin = 5 * kSecond;  // a disk may take a moment, however short cluster.wait_for_leader is
constexpr std::string_view kShuttingDown = "-CLUSTERDOWN the node is shutting down; the command was not applied\r\n";
constexpr std::string_view kCallbackLost = "-INDETERMINATE leadership of the range changed\r\n";

// A command may have come before this node knew the prefix rules. Where they part its keys, the fence refuses it.
CommandCall by_present_rules(CommandCall call, const KeyspaceChoices& choices) {
  if (choices.rules.empty() || call.spec->place == CommandPlace::kHome) return call;
  std::optional<KeyspaceId> taker;
  bool together = true;
  for_each_key(*call.spec, call.argv, [&](std::string_view key) {
    const KeyspaceId own = choices.keyspace_of({0, call.place.keyspace, call.place.database}, key);
    const bool joins = taker == own && !is_ordered(own) && sharding::key_slot(key) == call.place.slot;
    together = together && (!taker || joins);
    taker = own;
  });
  if (taker && together && consistency_refusal(consensus::protocol_of(*taker), call.target.consistency).empty())
    call.place.keyspace = *taker;
  return call;
}
}  // namespace

CommandRouter::CommandRouter(Shard& shard, const NodeState& node)
    : shard_(shard),
      node_(node),
      forwarding_(static_cast<ForwardingHost&>(*this), node.options.wait_for_leader),
      follower_reads_(static_cast<FollowerReadsHost&>(*this), node.options.follower_staleness),
      hub_(node.options.parameters),
      large_commands_(node.options.large_commands_bytes,
                      [this](uint64_t session, size_t bytes) { room_granted(session, bytes); }) {
  hub_.output_ready = shard_.env_.session_output;
  hub_.keyspaces.known = false;
  hub_.peers = &shard_.messaging_;
  hub_.shared = &shard_.shared_rows_;
  hub_.cluster_client_met = [this](std::string_view host, std::string_view library) {
    tell_cluster_client(host, library);
  };
  hub_.run_after = [this](Duration delay, Task task) { shard_.run_after(delay, std::move(task)); };
}

void CommandRouter::tick(Instant now) {
  end_stalls();
  for (Replica* replica : shard_.ranges_.attended()) replica->tick();
  forwarding_.pump_all();
  follower_reads_.expire();
  large_commands_.tick(now);
}

void CommandRouter::withdraw_closed() {
  while (!withdrawn_.empty()) {
    const ClosedClients clients = std::exchange(withdrawn_, {});
    for (const auto& [range, replica] : shard_.ranges_.all()) replica->withdraw(clients);
  }
}

void CommandRouter::fail_all() {
  blocked_.stop();
  follower_reads_.fail_all(kShuttingDown);
  forwarding_.fail_all(kShuttingDown);
}

void CommandRouter::fail_own_calls() {
  for (auto& [id, callback] : std::exchange(callbacks_, {})) callback(kCallbackLost);
}

// ---- what the node is asked ----

bool CommandRouter::whole() const { return node_.directory.whole(); }
uint32_t CommandRouter::level() const {
  return node_.identity.node.value == 0 ? 0 : std::max(node_.identity.level, node_.directory.level());
}

RedirectMode CommandRouter::redirect_mode() const { return node_.options.redirect; }

std::string_view CommandRouter::requirepass() const { return node_.options.requirepass; }

Instant CommandRouter::now() const { return shard_.now(); }

uint64_t CommandRouter::wall_us() const { return shard_.env_.clock->wall_ms() * 1000; }

uint64_t CommandRouter::random() { return shard_.env_.random->next(); }

Replica* CommandRouter::find_replica(RangeId range) { return shard_.ranges_.find(range); }

void CommandRouter::run_later(Task task) { shard_.run_later(std::move(task)); }

bool CommandRouter::crowded() const {
  return shard_.metrics_.replica.waiting_bytes > node_.options.replica.waiting_bytes_max / 2;
}

bool CommandRouter::has_replica(KeyPlace place) const { return shard_.ranges_.at(place) != nullptr; }

bool CommandRouter::ranges_known(KeyspaceId keyspace) const {
  return node_.directory_loaded && shard_.ranges_.map().covers(keyspace);
}

bool CommandRouter::deleted(KeyspaceId keyspace) const {
  return !is_default(keyspace) && node_.directory_loaded && node_.directory.deleted(keyspace);
}

bool CommandRouter::advertised_here(KeyPlace place, std::string* moved_to) const {
  const NodeId owner = node_.directory.owner(node_.directory.range_map().find(place));
  if (owner == node_.identity.node || owner.value == 0) return true;
  const auto record = node_.directory.nodes().find(owner);
  // Nowhere to send the client: serve by forwarding.
  if (record == node_.directory.nodes().end() || record->second.addresses.client.empty()) return true;
  if (moved_to != nullptr) {
    // An IPv6 address without brackets: clients take what is behind the last colon for the port.
    const auto [host, port] = split_address(record->second.addresses.client);
    *moved_to = host + ":" + std::to_string(port);
  }
  return false;
}

Topology CommandRouter::topology() const { return shard_.host_.topology(); }

InfoSections CommandRouter::info_sections() const { return shard_.host_.info_sections(); }

// ---- clients ----

uint64_t CommandRouter::new_session_id() { return shard_.host_.new_session_id(); }

void CommandRouter::remove_session(uint64_t id) {
  hub_.remove(id);
  unblock(id, Unblock::kClosed);
  forwarding_.session_closed(id);
  follower_reads_.session_closed(id);
  shard_.convergent_.session_closed(id);
  large_commands_.release(id);
  withdraw({}, id, true);
}

void CommandRouter::client_closed(uint64_t session) {
  withdraw({}, session, false);
  forwarding_.client_closed(session);
}

void CommandRouter::withdraw(NodeId node, uint64_t session, bool gone) {
  bool& known = withdrawn_[{node, session}];
  known = known || gone;
}

// What waited all that time finds no leader in time either.
void CommandRouter::end_stalls() {
  const Duration limit = std::max(node_.options.wait_for_leader, kStallMin);
  for (Replica* replica : shard_.ranges_.attended()) {
    if (!replica->stalled(limit)) continue;
    shard_.note(LogLevel::kWarn, fmt::format("range {}: nothing was committed for {} ms: its commands are given up",
                                             replica->range().value, limit / kMillisecond));
    redispatch_by_ = now();
    replica->give_up_pending();
    redispatch_by_ = kNever;
  }
}

void CommandRouter::room_granted(uint64_t session, size_t bytes) {
  Session* found = hub_.find(session);
  if (found == nullptr) return;
  found->room_granted(bytes);
  shard_.env_.session_output(session);  // its owner reads on
}

// ---- replies ----

void CommandRouter::deliver(const ReplyTarget& target, std::string_view reply) {
  switch (target.kind) {
    case ReplyTarget::Kind::kSession: return hub_.deliver(target.id, target.sequence, reply, target.replied_at);
    case ReplyTarget::Kind::kPeer: return reply_to_peer(target, reply);
    case ReplyTarget::Kind::kStep: return shard_.convergent_.step_done(target.id, reply);
    case ReplyTarget::Kind::kCallback: {
      const auto found = callbacks_.find(target.id);
      if (found == callbacks_.end()) return;
      const auto done = std::move(found->second);
      callbacks_.erase(found);
      done(reply);
      return;
    }
  }
}

uint64_t CommandRouter::add_callback(std::function<void(std::string_view)> done) {
  callbacks_.emplace(next_callback_, std::move(done));
  return next_callback_++;
}

void CommandRouter::redispatch(const CommandCall& call, RangeId range) {
  if (call.spec == &kExpireDueCommand || call.spec == &kWakeCommand)
    return;  // whoever leads next finds these keys by itself
  switch (call.target.kind) {
    case ReplyTarget::Kind::kSession:
      if (hub_.find(call.target.id) != nullptr) forwarding_.add(call.target.id, range, call, redispatch_by_);
      return;
    case ReplyTarget::Kind::kCallback:
      forwarding_.add(kSystemSessions | call.target.id, range, call, redispatch_by_);
      return;
    case ReplyTarget::Kind::kPeer:
      return refuse(call.target, range,
                    is_convergent(range) ? shard_.convergent_.origin_after_this(range) : leader_of(range));
    case ReplyTarget::Kind::kStep: return deliver(call.target, kCallbackLost);
  }
}

// ---- where a command runs ----

bool CommandRouter::leads(RangeId range) {
  Replica* replica = find_replica(range);
  if (replica != nullptr && replica->convergent()) return shard_.convergent_.origin(range) == node_.identity.node;
  return replica != nullptr && replica->leads();
}

bool CommandRouter::is_convergent(RangeId range) const {
  const sharding::RangeDescriptor* row = node_.directory.find_range(range);
  return row != nullptr && consensus::is_convergent(row->keyspace_id);
}

bool CommandRouter::takes(const Replica& replica, const CommandCall& call) {
  if (replica.convergent()) {
    const bool forwarded = call.target.kind == ReplyTarget::Kind::kPeer;
    return forwarded ? shard_.convergent_.coordinates(replica.range()) : leads(replica.range());
  }
  if (CAIRN_PLANTED("no-bounds-check")) return replica.leads();
  return replica.leads() && (replica.shape().holds(call.place.slot, ordering_key(call)) || !goes_by_slot(*call.spec));
}

bool CommandRouter::execute_here(RangeId range, const CommandCall& call, std::string& bytes) {
  RespWriter reply(bytes, call.proto);
  return run_here(*find_replica(range), call, reply);
}

bool CommandRouter::run_here(Replica& replica, const CommandCall& call, RespWriter& reply) {
  if (replica.convergent() && shard_.convergent_.execute(call, replica.range())) return false;
  if (replica.execute(call, reply)) {
    if (call.served_at != nullptr) *call.served_at = replica.served_at();
    return true;
  }
  if (call.target.kind == ReplyTarget::Kind::kSession && forwarding_.closed(call.target.id)) {
    withdraw({}, call.target.id, false);
  }
  return false;
}

void CommandRouter::forward(const CommandCall& call, RangeId range, Instant since) {
  if (hub_.find(call.target.id) == nullptr) return;
  follower_reads_.passed_by(call.target.id, range);
  forwarding_.add(call.target.id, range, call, since + node_.options.wait_for_leader);
}

NodeId CommandRouter::leader_of(RangeId range) {
  if (is_convergent(range)) {
    const NodeId origin = shard_.convergent_.origin(range);
    return origin == node_.identity.node ? NodeId{} : origin;
  }
  const auto takes_commands = [this](NodeId node) {
    return node.value != 0 && node != node_.identity.node && !node_.leaving.closing(node) &&
           shard_.relay_.hop_to(node).value != 0;
  };
  const auto hint = leader_hints_.find(range);
  if (const Replica* replica = find_replica(range); replica != nullptr && !replica->blank()) {
    const NodeId leader = replica->core().leader();
    if (leader.value != 0) return takes_commands(leader) ? leader : NodeId{};  // itself: it accepts none yet
    // Others may still follow a leader that this node is cut off from.
    const auto cut_off = [&](NodeId node) { return !node_.peer(node).reachable && takes_commands(node); };
    if (hint != leader_hints_.end() && cut_off(hint->second)) return hint->second;
    for (const auto& member : replica->core().configuration().voters) {
      if (cut_off(member.node)) return member.node;
    }
    return {};
  }
  if (hint != leader_hints_.end() && takes_commands(hint->second)) return hint->second;
  if (const NodeId owner = node_.directory.owner(range); takes_commands(owner)) return owner;
  const auto found = node_.directory.ranges().find(range);
  if (found == node_.directory.ranges().end()) return {};
  for (const auto& [node, replica] : found->second.members) {
    if (takes_commands(node)) return node;
  }
  return {};
}

NodeId CommandRouter::hop_to(NodeId to) { return shard_.relay_.hop_to(to); }

void CommandRouter::learn_leader(RangeId range, NodeId leader) {
  if (is_convergent(range)) return shard_.convergent_.refused(range, leader);
  if (leader.value != 0 && leader != node_.identity.node) {
    leader_hints_[range] = leader;
  } else {
    leader_hints_.erase(range);
  }
}

void CommandRouter::pump_later(Duration delay) {
  if (forwarding_.waiting() == 0 || now() + delay >= pump_at_) return;
  pump_at_ = now() + delay;
  shard_.run_after(delay, [this, at = pump_at_] {
    if (at != pump_at_) return;
    pump_at_ = kNever;
    forwarding_.pump_all();
  });
}

bool CommandRouter::dispatch(uint64_t session, RangeId range, const CommandCall& call, RespWriter& reply,
                             Instant deadline) {
  if (!forwarding_.busy(session, range)) {
    Replica* replica = find_replica(range);
    if (replica != nullptr && takes(*replica, call)) return run_here(*replica, call, reply);
  }
  forwarding_.add(session, range, call, deadline);
  return false;
}

bool CommandRouter::leads_here(KeyPlace place) const {
  const Replica* replica = shard_.ranges_.at(place);
  return replica != nullptr && replica->leads() && !replica->convergent();
}

RangeId CommandRouter::range_at(KeyPlace place, std::string_view key) const {
  const Replica* replica = shard_.ranges_.at(place);
  return replica != nullptr ? replica->range() : shard_.ranges_.map().find(place, key);
}

Destination CommandRouter::destination(const OwnedCommand& command, RangeId range) {
  if (range == kSystemRange) return {.range = range};
  if (deleted(command.place().keyspace)) return {Destination::Kind::kDeleted};
  if (!goes_by_slot(*command.spec())) {
    const bool gone = ranges_known() && !shard_.ranges_.map().has(range);
    return {gone ? Destination::Kind::kReshaped : Destination::Kind::kRange, range};
  }
  const RangeId now = range_at(command.place(), command.key());
  if (now.value == 0) return {Destination::Kind::kUnknown};
  // The ticket of an attempt names a term and an index of its range.
  const bool bound = now != range && command.spec() == &kAttemptCommand;
  return {bound ? Destination::Kind::kReshaped : Destination::Kind::kRange, now};
}

void CommandRouter::ranges_changed(const std::vector<RangeId>& changed) {
  forwarding_.ranges_changed(changed);
  for (const RangeId range : changed) {
    for (const uint64_t session : follower_reads_.sessions_of(range)) forwarding_.outdate(session, range);
    if (!shard_.ranges_.map().has(range)) leader_hints_.erase(range);
  }
  pump_later(0);
}

void CommandRouter::replica_removed(RangeId range) {
  if (const auto hint = leader_hints_.find(range); hint != leader_hints_.end() && hint->second == node_.identity.node) {
    leader_hints_.erase(hint);
  }
  follower_reads_.applied(range);
}

void CommandRouter::expect(KeyspaceId keyspace, Argv keys, std::span<const uint16_t> slots) {
  expected_.clear();
  for (size_t i = 0; i < keys.size(); ++i) {
    Replica* replica = shard_.ranges_.at({keyspace, slots[i]});
    if (replica == nullptr) continue;
    expected_key_.clear();
    sharding::append_meta_key(expected_key_, keyspace, slots[i], keys[i]);
    expected_.emplace_back(&replica->tablet(), hash64(expected_key_));
    expected_.back().first->expect_place(expected_.back().second);
  }
  for (const auto& [tablet, hash] : expected_) tablet->expect_row(hash);
}

bool CommandRouter::execute(const CommandSpec& spec, Argv argv, KeyPlace place, ReplySlot where, int proto,
                            RespWriter& reply) {
  const CommandCall call{&spec,
                         argv,
                         place,
                         static_cast<uint8_t>(proto),
                         {ReplyTarget::Kind::kSession, {}, where.session, where.sequence, 0, where.consistency},
                         &hub_.long_command,
                         where.served_at};
  shard_.metrics_.commands.add_owned();
  if (where.consistency != Consistency::kDefault) {
    const std::string_view refusal = consistency_refusal(consensus::protocol_of(place.keyspace), where.consistency);
    if (!refusal.empty()) {
      reply.error(refusal);
      return true;
    }
  }
  if (consensus::is_convergent(place.keyspace)) return execute_convergent(call, reply);
  const Execution execution = execution_of(call);
  const auto passes_by = [&](RangeId range) {
    if (follower_reads_.has_sessions()) follower_reads_.passed_by(where.session, range);
  };
  if (forwarding_.unrouted(where.session)) {
    passes_by({});
    forwarding_.add_unrouted(where.session, call);
    return false;
  }
  const bool may_block = (spec.flags & kBlocking) != 0;
  if (may_block && range_at(call).value != 0 && block(call, range_at(call))) {
    passes_by({});
    return false;
  }
  Replica* replica =
      is_ordered(place.keyspace) ? shard_.ranges_.at(place, ordering_key(call)) : shard_.ranges_.at(place);
  if (may_block && range_at(call).value == 0) replica = nullptr;  // it would answer as if the time was over
  const bool reading = replica != nullptr && follower_reads_.busy(where.session, replica->range());
  if (replica != nullptr && replica->leads() && !reading && !forwarding_.busy(where.session, replica->range())) {
    shard_.metrics_.commands_local.add_owned();
    passes_by(replica->range());
    return run_here(*replica, call, reply);
  }
  if (replica != nullptr) {
    const auto taken = follower_reads_.offer(call, execution, replica->range(), reply);
    if (taken != FollowerReads::Taken::kNo) return taken == FollowerReads::Taken::kReplied;
  }
  const RangeId range = range_at(call);
  passes_by(range);
  if (range.value != 0) {
    forwarding_.add(where.session, range, call);
  } else if (deleted(place.keyspace)) {
    reply.raw(kKeyspaceDeleted);
    return true;
  } else {
    forwarding_.add_unrouted(where.session, call);
  }
  return false;
}

bool CommandRouter::execute_convergent(CommandCall call, RespWriter& reply) {
  Convergent& convergent = shard_.convergent_;
  const uint64_t session = call.target.id;
  const RangeId range = range_at(call);
  if (const std::string refusal = convergent.admit(call, range); !refusal.empty()) {
    reply.error(refusal);
    return true;
  }
  if (range.value == 0 || forwarding_.unrouted(session)) {
    forwarding_.add_unrouted(session, call);
    return false;
  }
  if (!forwarding_.busy(session, range) && !leads(range) && convergent.is_behind(call) &&
      convergent.execute(call, range))
    return false;
  return dispatch(session, range, call, reply);
}

bool CommandRouter::route(const CommandCall& waited, Instant deadline) {
  const CommandCall call = by_present_rules(waited, hub_.keyspaces);
  if (deleted(call.place.keyspace)) {
    deliver(call.target, kKeyspaceDeleted);
    return true;
  }
  if (call.spec->place == CommandPlace::kEverywhere || call.spec->place == CommandPlace::kWalk) {
    if (!ranges_known(call.place.keyspace)) return false;
    run_everywhere(call, deadline);
    return true;
  }
  const RangeId range = range_at(call);
  if (range.value == 0) return false;
  if (!consensus::is_convergent(call.place.keyspace) && block(call, range)) return true;
  std::string bytes;
  RespWriter reply(bytes, call.proto);
  if (dispatch(call.target.id, range, call, reply, deadline)) deliver(call.target, bytes);
  return true;
}

uint64_t CommandRouter::wall_ms() const { return shard_.wall_ms(); }

bool CommandRouter::may_read_here(uint64_t session, Execution execution) const {
  const Session* found = hub_.find(session);
  // A follower could answer with a value whose invalidation has left already.
  return found != nullptr && (found->read_only() || execution != Execution::kOnAnyReplica) &&
         !hub_.listeners.tracking.tracks(session);
}

void CommandRouter::leader_changed(const Replica& replica) {
  if (replica.convergent()) return pump_later(0);
  if (replica.core().role() == consensus::Role::kLeader) leader_hints_[replica.range()] = node_.identity.node;
  if (replica.core().leader().value != 0) leader_hints_[replica.range()] = replica.core().leader();
  pump_later(0);
}

}  // namespace cairn::server
