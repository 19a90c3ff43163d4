#include "server/coordination/transactions/transaction_coordinator.h"

#include <algorithm>
#include <ranges>

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/command_sink.h"
#include "server/call/internal_commands.h"
#include "server/call/outcome.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/transaction.h"
#include "server/coordination/transactions/forwarded_batch.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"
#include "server/session/session.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

constexpr Duration kKeepaliveEvery = kSecond;

// Takes the transactions that can commit together from the front of a connection's queue. A script's source counts
// once, because job queues send the same long scripts again and again.
std::vector<PendingTransaction> take_next_batch(std::list<PendingTransaction>& waiting) {
  std::vector<PendingTransaction> members;
  size_t bytes = 0;
  const auto follows = [&](const PendingTransaction& next) {
    const PendingTransaction& first = members.front();
    return members.size() < std::min(first.batch_max, next.batch_max) && bytes < kBytesInGroupMax &&
           first.can_share_commit() && next.can_share_commit() &&
           next.command.place().keyspace == first.command.place().keyspace;
  };
  for (; !waiting.empty() && (members.empty() || follows(waiting.front())); waiting.pop_front()) {
    const std::string_view text = members.empty() ? std::string_view() : script_text_of(waiting.front().command);
    const auto has_text = [text](const PendingTransaction& one) { return script_text_of(one.command) == text; };
    bytes +=
        waiting.front().command.size() - (!text.empty() && std::ranges::any_of(members, has_text) ? text.size() : 0);
    members.push_back(std::move(waiting.front()));
  }
  return members;
}

bool is_behind_failure(const Session* client, const CommandSpec& spec, const ReplyTarget& target) {
  return client != nullptr && client->pipeline_failure().refuses_sequence(target.sequence, spec);
}

}  // namespace

bool TransactionCoordinator::execute(const CommandCall& call, RespWriter& reply) {
  if (reads_each_key_alone(*call.spec) && !lines_.contains(call.target.id) &&
      !is_behind_failure(hub_.find(call.target.id), *call.spec, call.target) && reader_.try_read_at_once(call, reply)) {
    add_load_to_first_key_range(call);
    return true;
  }
  enqueue_for_session({.command = OwnedCommand(call),
                       .only_reads = (call.spec->flags & kWrite) == 0,
                       .watches = call.spec == &kWatchCommand});
  return false;
}

void TransactionCoordinator::execute_run(std::vector<OwnedCommand> run) {
  std::vector<std::string_view> argv;
  add_load_to_first_key_range(run.front().call(argv), run.size());
  TransactionBatch batch{.members = {}, .began = loop_.now(), .is_run = true};
  batch.members.reserve(run.size());
  for (OwnedCommand& command : run) {
    const bool only_reads = (command.spec()->flags & kWrite) == 0;
    batch.members.push_back({.command = std::move(command), .only_reads = only_reads});
  }
  if (stopped_) return on_failed(std::move(batch), kShuttingDown);
  const bool was_running = std::exchange(lines_[batch.first().target().id].running, true);
  CAIRN_ASSERT_MSG(!was_running, "a run begins beside a transaction of its connection");
  start_batch(std::move(batch));
}

TransactionStepSender TransactionCoordinator::make_step_sender(KeyspaceId keyspace) const {
  return {ranges_, router_, keyspace, node_};
}

TransactionStepSender TransactionCoordinator::make_step_sender(KeyspaceId keyspace, std::string_view key) const {
  const KeyspaceChoices& choices = hub_.keyspaces;
  return make_step_sender(is_default(keyspace) ? choices.database_zero->keyspace_of(key)
                                               : choices.keyspace_of({0, choices.successor_of(keyspace)}, key));
}

// ---- the queues of connections ----

void TransactionCoordinator::enqueue_for_session(PendingTransaction transaction) {
  if (stopped_) return deliver(transaction, kShuttingDown);
  const uint64_t session = transaction.command.target().id;
  std::vector<std::string_view> argv;
  add_load_to_first_key_range(transaction.command.call(argv));
  const bool runs_scripts = (transaction.command.spec()->flags & kRunsScripts) != 0;
  auto& line = lines_[session];
  line.waiting.push_back(std::move(transaction));
  // The workers of a job queue share a connection. If the first script of their pipeline started at once, it would take
  // a commit of its own, and all others would wait for that.
  if (!runs_scripts) return start_next_of_session(session);
  if (!line.running && line.waiting.size() == 1) loop_.run_later([this, session] { start_next_of_session(session); });
}

// A transaction counts as one command of the range of its first key.
void TransactionCoordinator::add_load_to_first_key_range(const CommandCall& call, size_t commands) {
  if ((call.spec->flags & kUpkeep) != 0) return;
  std::string_view first;
  for_each_key(*call.spec, call.argv, [&](std::string_view key) { first = first.empty() ? key : first; });
  const std::optional<RangeId> range = make_step_sender(call.place.keyspace, first).range_of(first);
  if (!range) return;
  TransactionTally& counted = tallies_[*range];
  if (counted.count == 0) counted.key = first.substr(0, LoadSample::kPrefixBytes);
  counted.count += commands;
}

void TransactionCoordinator::start_next_of_session(uint64_t session) {
  const auto found = lines_.find(session);
  if (found == lines_.end() || found->second.running) return;
  if (found->second.waiting.empty()) return void(lines_.erase(found));
  found->second.running = true;
  TransactionBatch batch{take_next_batch(found->second.waiting), loop_.now()};
  const Session* client = hub_.find(session);
  const auto is_refused = [client](const PendingTransaction& one) {
    return is_behind_failure(client, *one.command.spec(), one.command.target());
  };
  if (std::ranges::any_of(batch.members, is_refused))
    return on_failed(std::move(batch), error_reply(client->pipeline_failure().refusal()));
  start_batch(std::move(batch));
}

void TransactionCoordinator::start_batch(TransactionBatch batch) {
  const bool reads_values = node_.level() >= kPipelineRunsLevel;
  const auto is_plain_read = [reads_values](const PendingTransaction& one) {
    return reads_each_key_alone(*one.command.spec()) || (reads_values && one.command.spec()->name == "GET");
  };
  if (!std::ranges::all_of(batch.members, is_plain_read)) return forward_or_coordinate(std::move(batch));
  reader_.read(std::move(batch), [this](TransactionBatch read, std::span<const std::string> replies) {
    if (replies.empty()) return forward_or_coordinate(std::move(read));
    end_batch_of_session(read.first().target().id);
    for (size_t i = 0; i < replies.size(); ++i) deliver(read.members[i], replies[i]);
  });
}

// Call this before the replies are delivered, because a reply may bring the connection's next command.
void TransactionCoordinator::end_batch_of_session(uint64_t session) {
  const auto line = lines_.find(session);
  if (line == lines_.end()) return;
  CAIRN_ASSERT(line->second.running);
  line->second.running = false;
  line->second.waiting.empty() ? void(lines_.erase(line))
                               : loop_.run_later([this, session] { start_next_of_session(session); });
}

void TransactionCoordinator::deliver(const PendingTransaction& transaction, std::string_view reply,
                                     const KeyMoments* moments) {
  transaction.done ? transaction.done(reply, moments) : router_.deliver(transaction.command.target(), reply);
}

void TransactionCoordinator::coordinate_here(TransactionBatch batch) {
  stopped_ ? on_failed(std::move(batch), kShuttingDown) : groups_.run(std::move(batch));
}

// ---- forwarding to another coordinator ----

// The other node knows nothing of this connection. So it cannot send a tracking client its invalidations in time, show
// a script's commands to this node's monitors, or rely on the import that this node knows. A receipt does not prove
// that all replicas of the other ranges have the write.
bool TransactionCoordinator::can_forward(const TransactionBatch& batch) const {
  if (batch.members.size() > kGroupMax && node_.level() < kPipelineRunsLevel) return false;
  const auto may_go = [](const PendingTransaction& one) { return one.may_forward && one.can_share_commit(); };
  bool has_one_keyspace = true;
  if (hub_.keyspaces.has_moved_prefixes())
    batch.for_each_named_key(
        [&](std::string_view key) { has_one_keyspace &= hub_.keyspaces.stays_in(batch.keyspace(), key); });
  return !stopped_ && has_one_keyspace && std::ranges::all_of(batch.members, may_go) &&
         !hub_.listeners.tracking.tracks(batch.first().target().id) && !audience_->any(Topic::kCommands) &&
         !hub_.keyspaces.imports.contains(batch.keyspace()) && !make_step_sender(batch.keyspace()).needs_all_copies();
}

// Forwarding costs a round trip. That pays off if the other node leads all ranges, or if the batch can share its commit
// there with the other users of a hot key.
std::optional<std::string> TransactionCoordinator::choose_key_of_coordinator(const TransactionBatch& batch) {
  const TransactionStepSender sender = make_step_sender(batch.keyspace());
  std::optional<RangeId> last_range;
  NodeId last_leader;
  const auto leader_of = [&](std::string_view key) {
    const std::optional<RangeId> range = sender.range_of(key);
    if (std::exchange(last_range, range) != range) last_leader = range ? router_.expected_leader(*range) : NodeId();
    return last_leader;
  };
  const std::optional<std::string> meeting_key =
      batch.only_reads() ? std::nullopt : groups_.hot_keys().meeting_key(batch, loop_.now());
  std::optional<std::string_view> chosen;
  bool stays_here = false;
  if (meeting_key) {
    // The batch may go only to the range of one of its own keys, because it locks the range that keeps its receipt.
    const NodeId meeting_node = leader_of(*meeting_key);
    batch.for_each_named_key([&](std::string_view key) {
      if (!chosen && leader_of(key) == meeting_node) chosen = key;
    });
    batch.for_each_named_key([&](std::string_view key) {
      if (!chosen && groups_.hot_keys().is_hot(batch.keyspace(), key, loop_.now())) chosen = key;
    });
  } else {
    NodeId first_leader;
    batch.for_each_named_key([&](std::string_view key) {
      if (!chosen) first_leader = leader_of(chosen.emplace(key));
      stays_here = stays_here || first_leader == node_.identity.node || leader_of(key) != first_leader;
    });
  }
  const NodeId node = chosen && !stays_here ? leader_of(*chosen) : NodeId();
  if (node.value == 0 || node == node_.identity.node || node_.network.faulty_nodes().contains(node))
    return std::nullopt;
  return std::string(*chosen);
}

void TransactionCoordinator::forward_or_coordinate(TransactionBatch batch) {
  const std::optional<std::string> key = can_forward(batch) ? choose_key_of_coordinator(batch) : std::nullopt;
  if (!key) return coordinate_here(std::move(batch));
  // In the stream of its connection, the request is withdrawn like any other when the client closes that. But if a
  // leader has sent a script back, later commands wait for it in that stream, and the request would wait for them.
  const uint64_t session = batch.first().target().id;
  const RangeId range = make_step_sender(batch.keyspace()).range_of(*key).value_or(kAnyRange);
  if (router_.forwarding().busy(session, range)) return coordinate_here(std::move(batch));
  const CommandSpec& spec = batch.only_reads() ? kCoordinateReadsCommand : kCoordinateWritesCommand;
  const std::vector<std::string> arguments = ForwardedBatch::encode(batch, node_.level(), groups_.script_time_us());
  std::vector<std::string_view> argv{spec.name, *key};
  argv.insert(argv.end(), arguments.begin(), arguments.end());
  CommandCall call{&spec, argv, {batch.keyspace(), sharding::key_slot(*key)}, 2, {}};
  call.target.reply_to(
      router_.register_reply_callback([this, batch = std::move(batch)](std::string_view reply) mutable {
        on_forwarded_reply(std::move(batch), reply);
      }));
  router_.run_locally_or_forward(session, range, call);
}

void TransactionCoordinator::on_forwarded_reply(TransactionBatch batch, std::string_view reply) {
  const Outcome outcome = outcome_of(reply);
  // A range without a leader must not fail a transaction that does not need it.
  const bool is_shared_error = outcome == Outcome::kNotApplied && batch.members.size() > 1;
  if (reply == kBatchReturned || reply == kKeyspaceConverted || outcome == Outcome::kRangeChanged || is_shared_error)
    return coordinate_here(std::move(batch));
  std::optional<BatchResult> result = decode_batch_result(reply, batch.members.size());
  if (!result) return on_failed(std::move(batch), reply.starts_with('-') ? reply : kNobodyTells);
  groups_.note_script_time(result->script_time_us);
  if (result->meeting_key) groups_.hot_keys().count_conflict(batch, loop_.now(), result->meeting_key);
  on_done(std::move(batch), std::move(*result));
}

// ---- batches of other nodes ----

void TransactionCoordinator::serve_forwarded(const CommandCall& call, Replica& leader) {
  if (call.spec == &kReadKeysCommand) return reader_.serve(call);
  // The request arrives from this node itself if it has become the leader meanwhile.
  const bool is_of_peer = call.target.kind == ReplyTarget::Kind::kPeer;
  std::optional<ForwardedBatch> request = is_of_peer && !stopped_ ? ForwardedBatch::decode(call) : std::nullopt;
  if (!request || request->level > node_.level() || !router_.has_complete_range_map(call.place.keyspace) ||
      (call.spec == &kCoordinateWritesCommand && !call.target.wants_receipt))
    return router_.deliver(call.target, kBatchReturned);
  groups_.note_script_time(std::max(request->script_time_us, groups_.script_time_us()));
  groups_.run({.members = std::move(request->members),
               .began = loop_.now(),
               .origin = BatchOrigin{call.target, leader.range(), leader.core().term(), std::string(call.argv[1])},
               .is_run = request->is_run});
}

// The range of the receipt checks the same when the transaction prepares. This only spares the group that failure.
bool TransactionCoordinator::can_still_commit(const BatchOrigin& origin, KeyspaceId keyspace) {
  if (!origin.target.wants_receipt) return true;
  Replica* replica = ranges_.find(origin.range);
  return replica != nullptr && replica->leads() && hub_.keyspaces.stays_in(keyspace, origin.key) &&
         make_step_sender(keyspace).range_of(origin.key) == origin.range &&
         (replica->admits(origin.target, origin.term, 0) || CAIRN_PLANTED("forwarded-transaction-unfenced"));
}

void TransactionCoordinator::withdraw_forwarded(const ClosedClients& clients) {
  groups_.for_each_batch([&](TransactionBatch& batch) {
    if (!batch.origin) return;
    const auto client = clients.find({batch.origin->target.node, batch.origin->target.session()});
    if (client != clients.end()) (client->second ? batch.origin->gone : batch.origin->closed) = true;
  });
}

// If the peer has died, its clients repeat their commands on other nodes. Those must not be overwritten by a
// transaction that has kept waiting here.
void TransactionCoordinator::drop_forwarded_of(NodeId peer) {
  if (CAIRN_PLANTED("forwarded-transaction-unfenced")) return;
  groups_.for_each_batch([peer](TransactionBatch& batch) {
    if (batch.origin && batch.origin->target.node == peer) batch.origin->gone = true;
  });
}

// ---- the ends of batches ----

// A client that has closed its sending side may have given up and may write the keys again. So its transaction stops
// waiting for a leader or for locks, though it still waits for slow replies.
bool TransactionCoordinator::has_outlasted_closed_client(const TransactionBatch& batch) const {
  const Forwarding& forwarding = router_.forwarding();
  const Instant waits_since = forwarding.last_leader_search() >= batch.began ? batch.began : batch.held_up;
  const bool is_closed = batch.origin ? batch.origin->closed : forwarding.closed(batch.first().target().id);
  return is_closed && waits_since != kNever && loop_.now() > waits_since + kClosedClientGrace;
}

bool TransactionCoordinator::is_wanted(const TransactionBatch& batch) {
  if (has_outlasted_closed_client(batch)) return false;
  if (batch.origin)
    return !batch.origin->gone && !batch.origin->must_return && can_still_commit(*batch.origin, batch.keyspace());
  const auto is_member_wanted = [](const PendingTransaction& one) { return !one.is_wanted || one.is_wanted(); };
  return router_.awaited(batch.first().target()) && std::ranges::all_of(batch.members, is_member_wanted);
}

void TransactionCoordinator::on_unwanted(TransactionBatch batch) {
  if (batch.origin && !has_outlasted_closed_client(batch)) return router_.deliver(batch.origin->target, kBatchReturned);
  on_failed(std::move(batch), error_reply(kClientClosed));
}

void TransactionCoordinator::on_done(TransactionBatch batch, BatchResult result) {
  if (batch.origin) return router_.deliver(batch.origin->target, encode_batch_result(result));
  for (const std::string& calls : result.script_calls) hub_.script_has_run(calls);
  end_batch_of_session(batch.first().target().id);
  const Duration duration = loop_.now() - batch.began;
  for (size_t i = 0; i < batch.members.size(); ++i) {
    counters_.transactions.duration.record_owned(duration);
    deliver(batch.members[i], result.replies[i], &result.moments);
  }
}

void TransactionCoordinator::on_failed(TransactionBatch batch, std::string_view error) {
  if (batch.origin) return router_.deliver(batch.origin->target, error == kShuttingDown ? kBatchReturned : error);
  // The error may concern only one of the commands, or may be a limit of transactions.
  const bool is_unknown = is_indeterminate(outcome_of(error));
  if (batch.is_run && !is_unknown && !stopped_ && !error.substr(1).starts_with(kClientClosed))
    return return_run(std::move(batch), 1);
  if (error.starts_with(kTooLargeAcrossRanges) && node_.level() >= kOutgrownKeyspacesLevel)
    outgrown_.insert(batch.keyspace());
  end_batch_of_session(batch.first().target().id);
  for (const PendingTransaction& member : batch.members)
    deliver(member, batch.is_run && is_unknown && member.only_reads ? kNoAnswer : error);
}

void TransactionCoordinator::return_run(TransactionBatch batch, size_t commands_max) {
  const uint64_t session = batch.first().target().id;
  end_batch_of_session(session);
  Session* client = hub_.find(session);
  if (client == nullptr) return;
  std::vector<OwnedCommand> run;
  run.reserve(batch.members.size());
  for (PendingTransaction& member : batch.members) run.push_back(std::move(member.command));
  client->order().take_back_run(std::move(run), commands_max);
  loop_.run_later([this, session] { hub_.go_on_with_queued(session); });
}

// A forwarded request has one receipt, so only its origin can divide it.
void TransactionCoordinator::on_split(TransactionBatch batch, size_t members_max) {
  for (PendingTransaction& member : batch.members) member.batch_max = members_max;
  if (batch.origin && batch.members.size() > 1) return router_.deliver(batch.origin->target, kBatchReturned);
  if (batch.origin || stopped_) return coordinate_here(std::move(batch));
  if (batch.is_run) return return_run(std::move(batch), members_max);
  const uint64_t session = batch.first().target().id;
  std::list<PendingTransaction>& waiting = lines_.at(session).waiting;
  waiting.insert(CAIRN_PLANTED("split-batch-loses-its-place") ? waiting.end() : waiting.begin(),
                 std::make_move_iterator(batch.members.begin()), std::make_move_iterator(batch.members.end()));
  end_batch_of_session(session);
}

void TransactionCoordinator::tick() {
  reader_.tick();
  groups_.tick();
  const Instant now = loop_.now();
  if (now < keepalive_at_) return;
  keepalive_at_ = now + kKeepaliveEvery;
  groups_.for_each_batch([&](const TransactionBatch& batch) {
    if (batch.origin && now >= batch.began + kKeepaliveEvery) router_.send_queued_keepalive(batch.origin->target);
  });
}

void TransactionCoordinator::fail_all_for_shutdown() {
  stopped_ = true;
  const auto lines = std::exchange(lines_, {});
  reader_.fail_all_for_shutdown();
  groups_.fail_all_for_shutdown();
  for (const auto& [session, line] : lines) {
    for (const PendingTransaction& transaction : line.waiting) deliver(transaction, kShuttingDown);
  }
}

}  // namespace cairn::server
