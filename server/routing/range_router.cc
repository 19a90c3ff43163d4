#include "server/routing/range_router.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "server/call/outcome.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/eviction.h"
#include "server/commands/inner_commands.h"
#include "server/commands/leaving.h"
#include "server/ranges/convergent/convergent_ranges.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {
// The minimum time without a commit before a replica counts as stalled, however short cluster.wait_for_leader is.
constexpr Duration kStallMin = 5 * kSecond;
constexpr size_t kSpareReplyMax = 64U << 10U;
constexpr std::string_view kCallbackLost = "-INDETERMINATE leadership of the range changed\r\n";

void record_indeterminate_metrics(std::string_view reply, IndeterminateMetrics& metrics) {
  switch (indeterminacy_of(reply)) {
    case Indeterminacy::kNone: return;
    case Indeterminacy::kShortOfCopies: return metrics.durability.add_owned();
    case Indeterminacy::kTooFewAnswers: return metrics.no_majority.add_owned();
    case Indeterminacy::kNoLeaderCanTell: return metrics.cannot_tell.add_owned();
  }
}

// The replica leads its range, even if it takes no commands just now.
bool is_elected_leader(const Replica* replica) {
  return replica != nullptr && !replica->convergent() && replica->is_elected();
}

bool is_convergent_range(const Directory& directory, RangeId range) {
  const sharding::RangeDescriptor* row = directory.find_range(range);
  return row != nullptr && consensus::is_convergent(row->keyspace_id);
}
}  // namespace

RangeRouter::RangeRouter(const DataPlanePart& part, Ranges& ranges, ConvergentRanges& convergent, Relay& relay,
                         SessionHub& hub, Resume resume)
    : DataPlanePart(part),
      ranges_(ranges),
      convergent_(convergent),
      relay_(relay),
      hub_(hub),
      resume_(std::move(resume)),
      forwarding_(loop_, *this, relay, node_.options.wait_for_leader, &node_.options.failures.wait_for_outcome),
      in_doubt_resolver_(loop_, [this](const CommandCall& call, RangeId range, Instant deadline, ReplyDone done) {
        ask(call, range, std::move(done), deadline);
      }) {}

// ---- routing commands ----

bool RangeRouter::route_client_command(const CommandCall& call, RespWriter& reply) {
  const uint64_t session = call.target.id;
  const KeyPlace place = call.place;
  Replica* replica =
      is_ordered(place.keyspace) ? ranges_.find_replica_for_key(place, ordering_key(call)) : ranges_.at(place);
  const bool reading = replica != nullptr && follower_reads_.busy(session, replica->range());
  if (replica != nullptr && replica->leads() && !reading && !forwarding_.busy(session, replica->range())) {
    counters_.commands_local.add_owned();
    follower_reads_.passed_by(session, replica->range());
    return run_on_replica(*replica, call, reply);
  }
  if (replica != nullptr) {
    // A leader that takes no commands just now may still have earlier ones of this connection in its queues. A read
    // beside them would miss their writes.
    Execution execution = execution_of(call);
    if (replica->is_elected() && execution != Execution::kAsItIs) execution = Execution::kOnLeader;
    const auto taken = follower_reads_.offer(call, execution, replica->range(), reply);
    if (taken != FollowerReads::Taken::kNo) return taken == FollowerReads::Taken::kReplied;
  }
  const std::optional<RangeId> range = range_at(call);
  follower_reads_.passed_by(session, range);
  if (!range) {
    forwarding_.add_unrouted(session, call);
    return false;
  }
  if (replica == nullptr) replica = ranges_.find(*range);
  if (replica != nullptr && replica->leads()) return run_locally_or_forward(session, *range, call, reply);
  forwarding_.add_located(session, *range, call);
  return false;
}

std::string RangeRouter::convergent_admission_error(CommandCall& call) {
  return convergent_.check_mergeable_and_pin_session(call, range_at(call).value_or(kAnyRange));
}

bool RangeRouter::route_convergent_command(const CommandCall& call, RespWriter& reply) {
  const uint64_t session = call.target.id;
  const RangeId range = range_at(call).value_or(kAnyRange);
  if (!forwarding_.busy(session, range) && !leads(range) && convergent_.has_earlier_call_on_key(call) &&
      convergent_.try_coordinate_command(call, range))
    return false;
  return run_locally_or_forward(session, range, call, reply);
}

bool RangeRouter::run_locally_or_forward(uint64_t stream, RangeId range, const CommandCall& call, RespWriter& reply,
                                         Instant deadline) {
  Replica* replica = ranges_.find(range);
  if (can_run_locally(replica, call) && !forwarding_.busy(stream, range)) return run_on_replica(*replica, call, reply);
  forwarding_.add(stream, range, call, deadline);
  return false;
}

void RangeRouter::run_locally_or_forward(uint64_t stream, RangeId range, const CommandCall& call, Instant deadline) {
  std::string bytes;
  RespWriter reply(bytes, call.proto);
  if (run_locally_or_forward(stream, range, call, reply, deadline)) deliver(call.target, bytes);
}

void RangeRouter::run_or_refuse_forwarded(RangeId range, Replica* replica, const CommandCall& call,
                                          bool behind_refusal) {
  if (call.spec == nullptr || behind_refusal || !can_run_locally(replica, call))
    return refuse_with_leader_hint(call.target, range, replica != nullptr ? replica->core().leader() : NodeId{});
  std::string bytes = std::move(spare_reply_);
  bytes.clear();
  if (RespWriter reply(bytes, call.proto); run_on_replica(*replica, call, reply)) deliver(call.target, bytes);
  if (bytes.capacity() <= kSpareReplyMax) spare_reply_ = std::move(bytes);
}

void RangeRouter::refuse_with_leader_hint(const ReplyTarget& target, RangeId range, NodeId leader) {
  peer_commands_.refuse_command_and_stream(
      target, range, is_convergent_range(node_.directory, range) ? convergent_.alternative_coordinator(range) : leader);
}

void RangeRouter::ask(CommandCall call, RangeId range, ReplyDone done, Instant deadline) {
  call.target.reply_to(register_reply_callback(std::move(done)));
  run_locally_or_forward(stream_of(call.target), range, call, deadline);
}

void RangeRouter::send_command_to_leader(const CommandSpec& spec, RangeId range, ReplyDone done,
                                         std::string_view argument) {
  const std::string_view argv[] = {spec.name, argument};
  ask({&spec, Argv(argv).first(argument.empty() ? 1 : 2), {}, 2, {}}, range, std::move(done));
}

void RangeRouter::redispatch(const CommandCall& call, RangeId range) {
  using Kind = ReplyAddress::Kind;
  const ReplyTarget& target = call.target;
  // The next leader finds these keys itself.
  if (call.spec == &kExpireDueCommand || call.spec == &kWakeCommand) return;
  if (target.kind == Kind::kPeer) {
    // A leader also returns commands while it logs a split or a similar change. It names itself, so that the origin
    // does not conclude that the range has no leader.
    if (is_elected_leader(ranges_.find(range))) return refuse_with_leader_hint(target, range, node_.identity.node);
    return refuse_with_leader_hint(target, range,
                                   is_convergent_range(node_.directory, range) ? NodeId{} : leader_of(range));
  }
  // No other leader can confirm what this one has read without locks.
  if (target.kind == Kind::kStep || call.spec == &kEvictCommand || call.spec == &kReadKeysCommand)
    return deliver(target, kCallbackLost);
  forwarding_.note_leader_search(target);
  if (awaited(target)) forwarding_.add(stream_of(target), range, call, redispatch_by_);
}

void RangeRouter::resolve_in_doubt_write(const CommandCall& call, RangeId range, const InDoubtWrite& doubt,
                                         std::string reply) {
  // The next leader measures the range and evicts anew.
  if (call.spec == &kEvictCommand) return deliver(call.target, kCallbackLost);
  if (awaited(call.target))
    forwarding_.add_doubted(stream_of(call.target), range, call, doubt, std::move(reply), redispatch_by_);
}

void RangeRouter::inquire(InDoubtQuery inquiry) {
  if (node_.level() < kStoredReceiptsLevel) inquiry.find_heir = {};
  in_doubt_resolver_.schedule_outcome_query(std::move(inquiry));
}

void RangeRouter::hold_behind(const ReplyTarget& script, RangeId range) {
  if (script.kind == ReplyTarget::Kind::kPeer) peer_commands_.refuse_behind(script, range);
  if (script.kind == ReplyTarget::Kind::kSession && awaited(script)) forwarding_.connections().hold_behind(script);
}

bool RangeRouter::try_return_to_session(const OwnedCommand& command, bool has_moved) {
  const ReplyTarget& target = command.target();
  Session* session = target.kind == ReplyTarget::Kind::kSession ? hub_.find(target.id) : nullptr;
  if (session == nullptr || !session->order().try_take_back(command, has_moved)) return false;
  loop_.run_later([this, id = target.id] { hub_.go_on_with_queued(id); });
  return true;
}

std::optional<KnownLog> RangeRouter::known_log(RangeId range) {
  if (!node_.directory.is_loaded() || range == kSystemRange) return std::nullopt;
  const Replica* replica = ranges_.find(range);
  if (replica != nullptr ? replica->convergent() : is_convergent_range(node_.directory, range)) return std::nullopt;
  KnownLog log = known_logs_[range];
  if (replica != nullptr) log.commit = std::max(log.commit, replica->core().commit_index());
  return log;
}

bool RangeRouter::can_run_locally(const Replica* replica, const CommandCall& call) {
  if (replica == nullptr) return false;
  if (!replica->convergent()) return replica->leads() && is_within_bounds(*replica, call);
  const RangeId range = replica->range();
  return call.target.kind == ReplyTarget::Kind::kPeer ? convergent_.can_coordinate(range) : leads(range);
}

bool RangeRouter::is_behind(const OwnedCommand& command) const {
  std::vector<std::string_view> argv;
  return command.target().kind == ReplyTarget::Kind::kSession &&
         convergent_.has_earlier_call_on_key(command.call(argv));
}

bool RangeRouter::counts_as_led(RangeId range) const {
  if (is_elected_leader(ranges_.find(range))) return true;
  if (range == kSystemRange || range == kAnyRange || !node_.directory_loaded) return false;
  const sharding::RangeDescriptor* row = node_.directory.find_range(range);
  if (row == nullptr || row->order.kind == sharding::RangeOrder::Kind::kSplit || row->order.merges()) return true;
  return std::ranges::all_of(row->members, [this](const auto& member) { return node_.reaches(member.first); });
}

// A witness speaks before the leader reads. That suffices for a command that ends in one range. A read of several
// ranges needs them all confirmed for one moment, and the steps of a transaction need a confirmation behind their
// locks.
std::optional<ForwardFrame::Witness> RangeRouter::witness_for(const CommandSpec& spec, RangeId range) const {
  const bool is_of_client = !is_internal(spec.name) || is_exec(spec) || (spec.flags & kRunsScripts) != 0;
  const bool ends_there = !is_attempt(spec) && &spec != &kCoordinateReadsCommand && &spec != &kCoordinateWritesCommand;
  if (!(is_of_client && ends_there) && &spec != &kReadIndexCommand) return std::nullopt;
  const Replica* replica = node_.level() >= kWitnessLevel ? ranges_.find(range) : nullptr;
  const std::optional<Term> term = replica != nullptr ? witnessed_term(*replica) : std::nullopt;
  return term ? std::optional(ForwardFrame::Witness{replica->id(), *term}) : std::nullopt;
}

bool RangeRouter::leads(RangeId range) {
  Replica* replica = ranges_.find(range);
  if (replica != nullptr && replica->convergent()) return convergent_.coordinator_of(range) == node_.identity.node;
  return replica != nullptr && replica->leads();
}

bool RangeRouter::execute_here(RangeId range, const CommandCall& call, std::string& bytes) {
  RespWriter reply(bytes, call.proto);
  return run_on_replica(*ranges_.find(range), call, reply);
}

[[gnu::always_inline]] inline bool RangeRouter::run_on_replica(Replica& replica, const CommandCall& call,
                                                               RespWriter& reply) {
  if (replica.convergent() && convergent_.try_coordinate_command(call, replica.range())) return false;
  const bool replied = replica.execute(call, reply);
  if (call.served_at != nullptr) *call.served_at = replica.served_at();
  if (replied) return true;
  if (call.target.kind == ReplyTarget::Kind::kSession && forwarding_.closed(call.target.id))
    withdraw({}, call.target.id, false);
  return false;
}

NodeId RangeRouter::leader_of(RangeId range) {
  const Replica* replica = ranges_.find(range);
  if ((replica == nullptr || replica->blank() || replica->convergent()) &&
      is_convergent_range(node_.directory, range)) {
    const NodeId origin = convergent_.coordinator_of(range);
    return origin == node_.identity.node ? NodeId{} : origin;
  }
  // A node that is cut off from the leader cannot name it, or names a former one, for as long as the fault lasts. So no
  // node is asked again before all others have refused too.
  if (const auto refusers = refusers_.find(range); refusers != refusers_.end()) {
    if (const NodeId next = next_node_to_ask(range, replica, &refusers->second); next.value != 0) return next;
    refusers_.erase(refusers);
  }
  return next_node_to_ask(range, replica, nullptr);
}

NodeId RangeRouter::expected_leader(RangeId range) { return leads(range) ? node_.identity.node : leader_of(range); }

NodeId RangeRouter::next_node_to_ask(RangeId range, const Replica* replica, const std::set<NodeId>* refusers) const {
  const auto can_ask = [&](NodeId node) {
    return node.value != 0 && node != node_.identity.node && (refusers == nullptr || !refusers->contains(node)) &&
           !node_.leaving.closing(node) && relay_.hop_to(node).value != 0;
  };
  if (replica != nullptr && !replica->blank()) {
    const NodeId leader = replica->core().leader();
    if (leader == node_.identity.node) return {};  // This node does not accept commands yet.
    if (can_ask(leader)) return leader;
    // The replica hears of every new leader, except one that this node is cut off from.
    const auto cut_off = [&](NodeId node) { return !node_.peer(node).reachable && can_ask(node); };
    if (const NodeId hint = last_leader(range); cut_off(hint)) return hint;
    for (const auto& member : replica->core().configuration().voters) {
      if (cut_off(member.node)) return member.node;
    }
    return {};
  }
  if (const NodeId hint = last_leader(range); can_ask(hint)) return hint;
  if (const NodeId owner = node_.directory.owner(range); can_ask(owner)) return owner;
  const sharding::RangeDescriptor* row = node_.directory.find_range(range);
  if (row == nullptr) return {};
  for (const NodeId node : row->members | std::views::keys) {
    if (can_ask(node)) return node;
  }
  return {};
}

void RangeRouter::learn_leader(RangeId range, NodeId refuser, NodeId leader) {
  if (is_convergent_range(node_.directory, range)) return convergent_.record_coordinator_hint(range, leader);
  std::set<NodeId>& refusers = refusers_[range];
  refusers.insert(refuser);
  refusers.erase(leader);
  if (refusers.empty()) refusers_.erase(range);
  if (leader.value != 0 && leader != node_.identity.node) {
    leader_hints_[range] = leader;
  } else {
    leader_hints_.erase(range);
  }
}

std::optional<RangeId> RangeRouter::find_range_for_key(KeyPlace place, std::string_view key) const {
  const Replica* replica = ranges_.at(place);
  return replica != nullptr ? replica->range() : ranges_.map().locate(place, key);
}

bool RangeRouter::has_complete_range_map(KeyspaceId keyspace) const {
  return node_.directory_loaded && ranges_.map().covers(keyspace);
}

bool RangeRouter::is_keyspace_deleted(KeyspaceId keyspace) const {
  return !is_default(keyspace) && node_.directory_loaded && node_.directory.deleted(keyspace);
}

std::string_view RangeRouter::deleted_keyspace_error(KeyspaceId keyspace) const {
  return node_.directory.key_moves().successors.contains(keyspace) ? kKeyspaceConverted : kKeyspaceDeleted;
}

bool follows_conversion(const RangeRouter& router, uint32_t level, const CommandSpec& spec, KeyPlace place,
                        const ReplyTarget& target) {
  return router.deleted_keyspace_error(place.keyspace) == kKeyspaceConverted &&
         target.kind == ReplyTarget::Kind::kSession && place.slot != kAcrossRanges && level >= kDatabaseZeroLevel &&
         can_run_as_transaction(spec);
}

bool RangeRouter::is_single_range_keyspace(KeyspaceId keyspace) const {
  const auto spans = ranges_.map().spans(keyspace);
  if (spans.size() != 1 || sharding_bits(keyspace) != 0 || !has_complete_range_map(keyspace)) return false;
  const Replica* replica = ranges_.at({keyspace, 0});
  return replica == nullptr || replica->shape().has_all_slots();
}

Destination RangeRouter::destination(const OwnedCommand& command, RangeId range) {
  if (range == kSystemRange) return {.range = range};
  if (const KeyspaceId keyspace = command.place().keyspace; is_keyspace_deleted(keyspace)) {
    const bool follows = follows_conversion(*this, node_.level(), *command.spec(), command.place(), command.target());
    return {follows ? Destination::Kind::kConverted : Destination::Kind::kGone, {}, deleted_keyspace_error(keyspace)};
  }
  if (!goes_by_slot(*command.spec())) {
    const bool gone = has_complete_range_map() && !ranges_.map().has(range);
    return {gone ? Destination::Kind::kGone : Destination::Kind::kRange, range, kReshaped};
  }
  const std::optional<RangeId> now = find_range_for_key(command.place(), command.key());
  if (!now) return {Destination::Kind::kUnknown};
  if (has_split(*this, command.place()))
    return {command.spec() == &kAttemptCommand ? Destination::Kind::kGone : Destination::Kind::kSplit, *now, kReshaped};
  // A transaction attempt is tied to a term and log index of its range, so it cannot follow its key to another range.
  const bool bound = now != range && command.spec() == &kAttemptCommand;
  return {bound ? Destination::Kind::kGone : Destination::Kind::kRange, *now, kReshaped};
}

// ---- delivering replies ----

MemoryBudget& RangeRouter::memory_budget() const { return *node_.memory; }

ReplyAddress RangeRouter::register_reply_callback(ReplyDone done) {
  callbacks_.emplace(next_callback_, std::move(done));
  return {ReplyAddress::Kind::kCallback, {}, next_callback_++};
}

bool RangeRouter::awaited(const ReplyAddress& address) const {
  return address.kind != ReplyAddress::Kind::kSession || hub_.find(address.id) != nullptr;
}

void RangeRouter::deliver(const ReplyTarget& target, std::string_view reply) {
  if (!hub_.listeners.held_replies.empty() && hub_.listeners.held_replies.try_keep(target, reply)) [[unlikely]]
    return;
  switch (target.kind) {
    case ReplyTarget::Kind::kSession:
      if (reply.starts_with('-')) record_indeterminate_metrics(reply, counters_.indeterminate);
      leaves_slot(reply) ? hold_behind(target, {}) : forwarding_.go_on_behind(target);
      return hub_.deliver(target.id, target.sequence, reply, target.replied_at);
    case ReplyTarget::Kind::kPeer:
      hub_.peers->flush_notices_before_reply(target.node);
      return peer_commands_.send_reply_to_origin(target, reply);
    case ReplyTarget::Kind::kStep: return convergent_.complete_row_step(target.id, reply);
    case ReplyTarget::Kind::kCallback:
      if (const auto done = callbacks_.extract(target.id)) done.mapped()(reply);
  }
}

// ---- events ----

void RangeRouter::cancel_commands_of_session(uint64_t session) {
  forwarding_.session_closed(session);
  follower_reads_.session_closed(session);
  convergent_.erase_session_state(session);
  withdraw({}, session, true);
}

void RangeRouter::cancel_closed_client_commands() {
  while (!withdrawn_.empty()) {
    const ClosedClients clients = std::exchange(withdrawn_, {});
    for (const auto& [range, replica] : ranges_.all()) replica->withdraw(clients);
    withdraw_on_node_(clients);
  }
}

void RangeRouter::record_leader_and_retry_forwards(const Replica& replica) {
  if (replica.convergent()) return forwarding_.pump_later(0);
  if (replica.core().role() == consensus::Role::kLeader) leader_hints_[replica.range()] = node_.identity.node;
  if (replica.core().leader().value != 0) {
    leader_hints_[replica.range()] = replica.core().leader();
    refusers_.erase(replica.range());
    known_logs_[replica.range()] = {replica.core().term(), replica.core().commit_index()};
  }
  forwarding_.pump_later(0);
}

void RangeRouter::invalidate_routes_of_ranges(const std::vector<RangeId>& changed) {
  forwarding_.ranges_changed(changed);
  for (const RangeId range : changed) {
    for (const uint64_t session : follower_reads_.sessions_of(range)) forwarding_.connections().outdate(session, range);
    if (ranges_.map().has(range)) continue;
    leader_hints_.erase(range);
    refusers_.erase(range);
    known_logs_.erase(range);
  }
  forwarding_.pump_later(0);
}

void RangeRouter::invalidate_remote_log_positions() {
  for (auto& [range, log] : known_logs_) {
    if (ranges_.find(range) == nullptr) log.term = {};
  }
}

void RangeRouter::drop_hint_and_retry_reads(RangeId range) {
  if (last_leader(range) == node_.identity.node) leader_hints_.erase(range);
  follower_reads_.applied(range);
}

// Cancels the blocking commands of the peer's clients. Otherwise they would pop elements that cannot be delivered.
void RangeRouter::cancel_work_with_lost_peer(NodeId peer) {
  for (const auto& [range, replica] : ranges_.all()) replica->dismiss_waiters(peer);
  forwarding_.peer_lost(peer);
  convergent_.fail_requests_to_peer(peer);
}

// Commands that have waited in a stalled replica are rerouted with an expired deadline, so that they do not wait a
// second time.
void RangeRouter::tick() {
  peer_commands_.tick();
  const Duration limit = std::max(node_.options.wait_for_leader, kStallMin);
  for (Replica* replica : ranges_.replicas_to_tick()) {
    if (!replica->stalled(limit)) continue;
    loop_.note(
        LogLevel::kWarn, replica->range(),
        fmt::format("nothing was committed for {} ms: its pending commands have timed out", limit / kMillisecond));
    redispatch_by_ = loop_.now();
    replica->give_up_pending();
    redispatch_by_ = kNever;
  }
  for (Replica* replica : ranges_.replicas_to_tick()) replica->tick();
  forwarding_.pump_all();
  follower_reads_.expire();
}

void RangeRouter::fail_commands_for_shutdown() {
  follower_reads_.fail_all(kShuttingDown);
  forwarding_.fail_all(kShuttingDown);
}

void RangeRouter::fail_pending_callbacks() {
  for (auto& [id, callback] : std::exchange(callbacks_, {})) callback(kCallbackLost);
}

}  // namespace cairn::server
