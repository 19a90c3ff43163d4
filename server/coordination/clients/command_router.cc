#include "server/coordination/clients/command_router.h"

#include <algorithm>
#include <set>

#include "server/call/standstill.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/wire/address.h"
#include "server/commands/keys.h"
#include "server/coordination/blocking/blocked_across.h"
#include "server/coordination/blocking/blocked_on_moving_keys.h"
#include "server/coordination/blocking/replication_wait.h"
#include "server/coordination/clients/empty_database.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/coordination/transactions/transaction_coordinator.h"
#include "server/ranges/ranges.h"
#include "server/replica/commit/ack_gate.h"
#include "server/replica/replica.h"
#include "server/session/connection/reply_slots.h"
#include "server/session/session.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
// Chooses the keyspace again by the current prefix rules, which this node may not have known when the command arrived.
// If they assign its keys to different keyspaces, it stays unchanged and the leader refuses it.
CommandCall reroute_by_prefix_rules(CommandCall call, const KeyspaceChoices& choices) {
  if (!choices.has_moved_prefixes() || call.spec->place == CommandPlace::kHome) return call;
  std::optional<KeyspaceId> taker;
  bool together = true;
  for_each_key(*call.spec, call.argv, [&](std::string_view key) {
    const KeyspaceId own = choices.keyspace_of({0, call.place.keyspace, call.place.database}, key);
    const bool joins = taker == own && !is_ordered(own) && sharding::key_slot(key) == call.place.slot;
    together = together && (!taker || joins);
    taker = own;
  });
  if (taker && taker != call.place.keyspace && together &&
      unsupported_consistency_error(consensus::protocol_of(*taker), call.target.consistency).empty())
    call.place = {*taker, call.place.slot, call.place.database};
  return call;
}

std::string reply_for_deleted_keyspace(const RangeRouter& router, uint32_t level, const CommandCall& call) {
  return follows_conversion(router, level, *call.spec, call.place, call.target)
             ? sent_back_reply(call)
             : std::string(router.deleted_keyspace_error(call.place.keyspace));
}

// A large command is in memory about four times on its way into the log.
uint64_t large_command_bytes_max(const NodeState& node) {
  return std::min(node.options.large_commands_bytes, node.memory->total() / 16);
}
}  // namespace

CommandRouter::CommandRouter(const DataPlanePart& part, DataPlaneHost& host, Ranges& ranges, RangeRouter& range_router,
                             SystemRowStore& system_rows, TransactionCoordinator& transactions, SessionHub& hub)
    : DataPlanePart(part),
      host_(host),
      ranges_(ranges),
      range_router_(range_router),
      system_rows_(system_rows),
      transactions_(transactions),
      hub_(hub),
      prefetcher_(ranges, node_.options.replica.hinted_members_min),
      large_commands_(large_command_bytes_max(node_), [this](uint64_t session, size_t bytes) {
        Session* found = hub_.find(session);
        if (found == nullptr) return;
        found->room_granted(bytes);
        hub_.notify_owner(session);  // Lets the server continue reading from the connection.
      }) {
  hub_.unblock = [this](uint64_t session, Unblock reason) { return blocked_.unblock(session, reason); };
  blocked_.set_refusal_handler([this](const CommandCall& call, Instant deadline) {
    blocked_.add_and_start_first_attempt(
        std::make_shared<BlockedOnMovingKeys>(blocked_, blocked_in_range_, *this, call, deadline));
  });
  const uint64_t sixteenth = std::max(node_.memory->total() / 16, MemoryBudget::kSmallBytes);
  hub_.listeners.tracking.set_bytes_max(sixteenth);
  hub_.slow_uploads.bytes_max = std::min<uint64_t>(kSlowUploadBytesMax, 2 * sixteenth);
  hub_.cluster_client_met = [this](std::string_view client, std::string_view library) {
    for (const auto& [id, record] : node_.directory.nodes()) {
      if (id != node_.identity.node && record.guesses_cluster_clients() && node_.peer(id).reachable)
        sender_.send(id, ClusterClientFrame{client, library, hub_.cluster_clients.map()}.encode());
    }
  };
}

// ---- what the node is asked ----

bool CommandRouter::whole() const { return node_.directory.whole(); }
uint32_t CommandRouter::level() const { return node_.level(); }
bool CommandRouter::runs_across_ranges() const { return !hub_.settings.cross_range_parts; }
bool CommandRouter::has_sole_range(KeyspaceId keyspace) const {
  return range_router_.is_single_range_keyspace(keyspace);
}
RedirectMode CommandRouter::redirect_mode() const { return node_.options.redirect; }
std::string_view CommandRouter::requirepass() const { return node_.options.requirepass; }
bool CommandRouter::has_replica(KeyPlace place) const { return ranges_.at(place) != nullptr; }

MemoryBudget& CommandRouter::memory_budget() const { return *node_.memory; }

bool CommandRouter::crowded() const {
  const uint64_t share = node_.memory->total() / 16;
  return counters_.replica.waiting_bytes > std::min(share, node_.options.replica.waiting_bytes_max / 2) ||
         counters_.replica.pending_bytes > share;
}

bool CommandRouter::advertised_here(KeyPlace place, ListenerKind kind, std::string* moved_to) const {
  const NodeRecord* owner = node_.directory.other_owner(place, node_.identity.node);
  if (owner == nullptr || owner->map_address(kind).empty()) return true;
  if (hub_.scan_share.has_just_listed(place.slot, loop_.now())) return true;
  if (moved_to != nullptr) {
    // An IPv6 address without brackets: clients take what is behind the last colon for the port.
    const auto [host, port] = split_address(owner->map_address(kind));
    *moved_to = host + ":" + std::to_string(port);
  }
  return false;
}

// ---- clients ----

void CommandRouter::remove_session(uint64_t id) {
  hub_.remove(id);
  unblock(id, Unblock::kClosed);
  range_router_.cancel_commands_of_session(id);
  large_commands_.release(id);
}

void CommandRouter::client_closed(uint64_t session) {
  range_router_.withdraw({}, session, false);
  range_router_.forwarding().client_closed(session);
}

// After a stall, the commands continue only after the expired timers. One of those detects the clients that have
// disconnected meanwhile.
bool CommandRouter::await_blocks(uint64_t session) {
  return prefetcher_.start_queued_block_reads([this, session, began = loop_.now()] {
    const auto go_on = [this, session] {
      Session* found = hub_.find(session);
      if (found == nullptr) return;
      found->blocks_came();
      hub_.notify_owner(session);
    };
    if (loop_.now() < began + Standstill::kGap) return go_on();
    loop_.run_after(0, go_on);
  });
}

bool CommandRouter::leads_here(KeyPlace place) const {
  const Replica* replica = ranges_.at(place);
  return replica != nullptr && replica->leads() && !replica->convergent();
}

CommandRouter::Admission CommandRouter::admit_queue_or_refuse(CommandCall& call, Way route, RespWriter& reply) {
  const KeyspaceId keyspace = call.place.keyspace;
  const auto refuse = [&reply](std::string_view error) {
    reply.error(error);
    return Admission::kRefused;
  };
  if (call.target.consistency != Consistency::kDefault) {
    const std::string_view refusal =
        unsupported_consistency_error(consensus::protocol_of(keyspace), call.target.consistency);
    if (!refusal.empty()) return refuse(refusal);
  }
  if (is_placeholder_keyspace(keyspace)) return Admission::kGoesOn;
  // The directory learns of a conversion a moment before the sessions' routes. A transaction that begins in between
  // finds the new keyspace with its next attempt.
  if (!is_default(keyspace) && range_router_.is_keyspace_deleted(keyspace)) {
    if (route == Way::kAcrossRanges && level() >= kDatabaseZeroLevel &&
        range_router_.deleted_keyspace_error(keyspace) == kKeyspaceConverted) {
      range_router_.follower_reads().passed_by(call.target.id);
      return Admission::kGoesOn;
    }
    reply.raw(reply_for_deleted_keyspace(range_router_, level(), call));
    return Admission::kRefused;
  }
  if (route == Way::kConvergent) {
    if (const std::string refusal = range_router_.convergent_admission_error(call); !refusal.empty())
      return refuse(refusal);
  }
  // A transaction across ranges never queues here. It begins only when all earlier commands are answered, and each of
  // its steps waits for its own range.
  bool queues = route != Way::kAcrossRanges && range_router_.forwarding().unrouted(call.target.id);
  if (route == Way::kAllRanges) queues = queues || !range_router_.has_complete_range_map(keyspace);
  if (route == Way::kBlocking || route == Way::kConvergent) queues = queues || !range_router_.range_at(call);
  // A command that bypasses the RangeRouter may write to any range, so the session's later follower reads have to
  // assume that it did.
  if (queues || (route != Way::kOneRange && route != Way::kConvergent))
    range_router_.follower_reads().passed_by(call.target.id);
  if (!queues) return Admission::kGoesOn;
  range_router_.forwarding().add_unrouted(call.target.id, call);
  return Admission::kQueued;
}

bool CommandRouter::execute(const CommandSpec& spec, Argv argv, KeyPlace place, ReplySlot where, int proto,
                            RespWriter& reply) {
  CommandCall call{&spec,          argv, place, static_cast<uint8_t>(proto), target_of(where), &hub_.long_command,
                   where.served_at};
  // From here on, kAcrossKeyspaces needs no distinction. A command that a range has sent back may have outlived its
  // keyspace.
  if (place.slot == kAcrossRanges) call.place = {hub_.keyspaces.successor_of(place.keyspace), kAcrossRanges};
  counters_.commands.add_owned();
  if (hub_.key_sample.count()) [[unlikely]]
    hub_.key_sample.record(spec, argv, call.place, loop_.now());
  const bool waits = (spec.flags & kBlocking) != 0 && parse_blocking_wait(spec, argv);
  const Way way = place.slot == kAcrossRanges                ? Way::kAcrossRanges
                  : consensus::is_convergent(place.keyspace) ? Way::kConvergent
                  : waits                                    ? Way::kBlocking
                                                             : Way::kOneRange;
  // If a range has returned the call to be run as a transaction, the later commands of its connection wait for it. They
  // have to be released even if the reply is immediate.
  const auto answered = [&](bool at_once) {
    if (at_once && way == Way::kAcrossRanges) range_router_.forwarding().go_on_behind(call.target);
    return at_once;
  };
  if (way == Way::kConvergent && call.target.consistency != Consistency::kDefault && (spec.flags & kWrite) != 0)
    system_rows_.note_write_level(call, range_router_.range_at(call).value_or(kAnyRange));
  if (const Admission admission = admit_queue_or_refuse(call, way, reply); admission != Admission::kGoesOn)
    return answered(admission == Admission::kRefused);
  if (is_placeholder_keyspace(place.keyspace)) {
    run_read_on_empty_database(call, loop_, level(), hub_.server, reply);
    return answered(true);
  }
  if (way == Way::kOneRange) return range_router_.route_client_command(call, reply);
  if (way == Way::kConvergent) return range_router_.route_convergent_command(call, reply);
  if (!waits) return answered(transactions_.execute(call, reply));
  start_blocking_command(call);
  return false;
}

void CommandRouter::execute_run(std::vector<OwnedCommand>& run) {
  counters_.commands.add_owned(run.size());
  std::vector<std::string_view> argv;
  for (const OwnedCommand& command : run) {
    if (hub_.key_sample.count()) [[unlikely]]
      hub_.key_sample.record(*command.spec(), command.call(argv).argv, command.place(), loop_.now());
  }
  range_router_.follower_reads().passed_by(run.front().target().id);
  transactions_.execute_run(std::move(run));
}

bool CommandRouter::retry_unrouted_command(const CommandCall& waited, Instant deadline) {
  if (range_router_.try_return_to_session(OwnedCommand(waited), /*has_moved=*/true)) return true;
  const CommandCall call = reroute_by_prefix_rules(waited, hub_.keyspaces);
  if (range_router_.is_keyspace_deleted(call.place.keyspace)) {
    range_router_.deliver(call.target, reply_for_deleted_keyspace(range_router_, level(), call));
    return true;
  }
  if (call.spec->place == CommandPlace::kEverywhere || call.spec->place == CommandPlace::kWalk) {
    if (!range_router_.has_complete_range_map(call.place.keyspace)) return false;
    dispatch_all_ranges_command(call, deadline);
    return true;
  }
  const std::optional<RangeId> range = range_router_.range_at(call);
  // An earlier read of the connection may still wait for the replica here, and would then show this command's write.
  if (!range || range_router_.follower_reads().busy(call.target.id, *range)) return false;
  if (!consensus::is_convergent(call.place.keyspace) && start_blocking_command(call)) return true;
  // After a split, the call goes back to its session. In a forwarding queue it could be overtaken by later commands for
  // other ranges.
  has_split(range_router_, call.place) ? range_router_.deliver(call.target, sent_back_reply(call))
                                       : range_router_.run_locally_or_forward(call.target.id, *range, call, deadline);
  return true;
}

// ---- commands that wait: for an element, or for copies of their writes ----

bool CommandRouter::start_blocking_command(const CommandCall& call) {
  const auto wait = parse_blocking_wait(*call.spec, call.argv);
  if (!wait) return false;
  const Instant deadline = deadline_in(wait->timeout_ms, loop_.now());
  if (call.place.slot == kAcrossRanges) {
    blocked_.add_and_start_first_attempt(std::make_shared<BlockedAcross>(blocked_, transactions_, call, deadline));
  } else {
    blocked_.add_and_start_first_attempt(
        std::make_shared<BlockedInRange>(blocked_, blocked_in_range_, call, *wait, deadline));
  }
  return true;
}

bool CommandRouter::can_be_acked_before_commit(const WrittenSlots& written) const {
  const auto weak = [&](KeyspaceId id) { return is_weak(node_.gate(hub_.keyspaces.successor_of(id)).mode); };
  return written.early() || weak({}) || std::ranges::any_of(written.others(), weak);
}

int64_t CommandRouter::certain_followers(const WrittenSlots& written) const {
  if (can_be_acked_before_commit(written)) return 0;
  size_t fewest = node_.directory.nodes().size();
  for (const auto& [range, bounds] : node_.directory.ranges()) {
    if (range.value != 0) fewest = std::min(fewest, bounds.members.size());
    if (bounds.accept_quorum != 0) fewest = std::min<size_t>(fewest, 2 * bounds.accept_quorum - 1);
  }
  return static_cast<int64_t>(fewest / 2);
}

bool CommandRouter::await_copies(const CopyRequest& request, const WrittenSlots& written, ReplySlot where) {
  ReplicationWait::Places ranges;
  const auto add = [&](KeyspaceId keyspace, const sharding::RangeMap::Span& span) {
    ranges.emplace_back(KeyPlace(keyspace, static_cast<uint16_t>(span.first_slot)),
                        sharding::key_of_bound(span.start_key).value_or(""));
  };
  for (const sharding::RangeMap::Span& span : ranges_.map().spans({})) {
    if (written.concerns(span.first_slot, span.last_slot)) add({}, span);
  }
  std::set<KeyspaceId> others;
  for (const KeyspaceId keyspace : written.others()) others.insert(hub_.keyspaces.successor_of(keyspace));
  for (const KeyspaceId keyspace : others) {
    for (const sharding::RangeMap::Span& span : ranges_.map().spans(keyspace)) add(keyspace, span);
  }
  CopyRequest wanted = request;
  wanted.early = can_be_acked_before_commit(written);
  if (!ranges.empty())
    blocked_.add_and_start_first_attempt(
        std::make_shared<ReplicationWait>(blocked_, target_of({where.session, where.sequence}), wanted, ranges));
  return !ranges.empty();
}

}  // namespace cairn::server
