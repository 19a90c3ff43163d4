#include "server/ranges/convergent/convergent_ranges.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/checksum.h"
#include "base/plant.h"
#include "server/call/convergent_row_steps.h"
#include "server/call/internal_commands.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/generic/scan.h"
#include "server/commands/inner_commands.h"
#include "server/ranges/convergent/anti_entropy.h"
#include "server/ranges/convergent/convergent_flush.h"
#include "server/ranges/convergent/handover.h"
#include "server/ranges/convergent/quorum_coordinator.h"
#include "server/ranges/convergent/tombstone_purge.h"
#include "server/ranges/convergent/values/key_commands.h"
#include "server/ranges/convergent/values/versioned_row.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"

namespace cairn::server {
namespace {
constexpr std::string_view kSessionEnded =
    "TRYAGAIN the replica that has served this session is gone, so its guarantees begin anew; the command was not "
    "applied";

// Whether the command is answered by a single replica, without a quorum.
bool is_single_replica_command(const CommandSpec& spec) {
  return spec.evaluate == nullptr || (spec.flags & kForOneReplica) != 0;
}
}  // namespace

class ConvergentRanges::Parts final : public ConvergentRowSteps, public DataPlanePart {
 public:
  Parts(const DataPlanePart& part, ConvergentHost& owner) : DataPlanePart(part), host(owner) {}

  bool run(uint64_t step, RowView& rows) override {
    RowStep* found = steps.find(step);
    return found == nullptr || found->run(rows);
  }
  void begins(Replica& replica) override {
    if (ConvergentReplica* copy = ranges.local_replica_of(replica.range())) copy->start_with_new_actor_id();
  }

  void serve(const Note& request, const Source& source) {
    if (request.kind >= Note::Kind::kBury) return purge.handle_purge_request(request, source);
    ConvergentRange* range = ranges.find_and_refresh(request.range);
    // Refuse if the two nodes know different memberships, because one of the replicas may have been removed without
    // knowing it.
    if (range == nullptr || source.epoch / 2 != range->replicas.epoch / 2)
      return exchange.send_response(source, request.id, {});
    if (request.kind == Note::Kind::kHint) return hints.store_hint_from_peer(*range, request, source);
    if (!range->copy || range->retired) return exchange.send_response(source, request.id, {});
    if (request.kind == Note::Kind::kMerge) return serve_merge(*range, request, source);
    request.kind == Note::Kind::kRead ? serve_read(*range, request, source)
                                      : anti_entropy.serve_hashes_or_rows(*range, request, source);
  }

  void serve_merge(ConvergentRange& range, const Note& request, const Source& source) {
    if (CAIRN_PLANTED("merge-ack-before-sync")) exchange.send_response(source, request.id, {Note::Kind::kDone});
    const auto vouches = std::make_shared<bool>(false);
    const auto admits = [this, id = range.id, source, vouches] {
      const ConvergentRange& now = *ranges.find_and_refresh(id);
      *vouches = now.has_sites() || counts_for_quorum(now, source);
      return now.accepts_rows_from(source);
    };
    const auto done = [this, source, vouches, id = request.id,
                       copy = range.copy.get()](const ConvergentReplica::Merged& merged) {
      const Note taken{.kind = *vouches ? Note::Kind::kDone : Note::Kind::kSame,
                       .epoch = copy->fence_index().value,
                       .number = merged.newest};
      exchange.send_response(source, id, merged.taken ? taken : Note());
    };
    range.copy->merge_remote_row({.key = std::string(request.key),
                                  .other = std::string(request.body),
                                  .admits = admits,
                                  .done = done,
                                  .writer = request.number,
                                  .trace = request.trace});
  }

  // Whether this replica counts for a quorum. It does not if it may have lost acknowledged writes. During a move a new
  // replica counts before it is filled, because the coordinator needs a quorum of the old ones too.
  bool counts_for_quorum(const ConvergentRange& range, const Source& source) const {
    const bool joins = source.epoch == range.replicas.epoch && range.replicas.moving() &&
                       !consensus::ReplicaSet::has(range.replicas.present, exchange.own_node_id());
    return joins || range.copy->filled();
  }

  void serve_read(ConvergentRange& range, const Note& request, const Source& source) {
    if (!counts_for_quorum(range, source)) return exchange.send_response(source, request.id, {});
    const auto found = std::make_shared<std::pair<Note, std::string>>();
    range.copy->read_row(
        request.key,
        [this, found, hash = request.number, copy = range.copy.get()](std::string_view row) {
          const bool same = hash64(row) == hash;
          found->first = {.kind = same ? Note::Kind::kSame : Note::Kind::kDone,
                          .epoch = copy->fence_index().value,
                          .sequence = exchange.next_local_source_stamp(0).mark.sequence};
          if (!same) found->first.body = found->second = row;
        },
        [this, source, found, id = request.id](std::string_view error) {
          exchange.send_response(source, id, error.empty() ? found->first : Note());
        },
        request.trace);
  }

  // Replaces a corrupt replica with an empty one, but only while other replicas can fill it. Otherwise its data is the
  // best that is left.
  void replace_if_corrupt(RangeId id) {
    const ConvergentRange* range = ranges.find_and_refresh(id);
    const Replica& replica = range->copy->replica();
    const bool has_lost_log = replica.core().suspect() && !replica.core().status().uncertain;
    if ((!has_lost_log && !replica.core().damaged()) || !node_.directory_loaded) return;
    const std::vector<NodeId>& present = range->replicas.present;
    const auto others = static_cast<size_t>(std::ranges::count_if(
        present, [&](NodeId other) { return other != exchange.own_node_id() && exchange.can_reach(other); }));
    if (2 * others < present.size()) return;
    loop_.note(LogLevel::kWarn, id, "the corrupt replica starts empty, and is rebuilt from the others");
    host.renew(id);
  }

  Instant deadline() const { return loop_.now() + node_.options.wait_for_leader; }

  ConvergentHost& host;
  ConvergentMetrics metrics;
  IdTable<RowStep> steps;
  PeerExchange exchange{*this};
  ConvergentRangeTable ranges{*this, exchange};
  HintedHandoff hints{*this, exchange, ranges, metrics};
  QuorumCoordinator coordinator{*this, host, exchange, ranges, hints, metrics};
  AntiEntropy anti_entropy{*this, exchange, ranges, metrics};
  TombstonePurge purge{*this, exchange, ranges, hints, metrics};
  Handover handover{*this, host, exchange, ranges, hints, anti_entropy};
  // For each connection and range under the consistency SESSION: the replica incarnation (actor) that has run all its
  // commands. 0: they use quorums instead.
  std::map<std::pair<uint64_t, RangeId>, uint64_t> sessions;
};

ConvergentRanges::ConvergentRanges(const DataPlanePart& part, ConvergentHost& host)
    : parts_(std::make_unique<Parts>(part, host)) {}
ConvergentRanges::~ConvergentRanges() = default;

// ---- replicas ----

void ConvergentRanges::add_local_replica(Replica& replica, bool created_with_range) {
  Parts& p = *parts_;
  p.ranges.add_local_replica(
      std::make_unique<ConvergentReplica>(replica, p.steps, p, p.host, p.exchange.purged(), created_with_range));
}

void ConvergentRanges::remove_local_replica(RangeId range) {
  if (ConvergentReplica* copy = parts_->ranges.local_replica_of(range)) copy->fail_pending_large_changes();
  parts_->ranges.remove_local_replica(range);
  parts_->anti_entropy.forget(range);
  parts_->handover.forget(range);
}

bool ConvergentRanges::must_keep_for_handover(RangeId range) { return parts_->handover.must_keep_for_handover(range); }

ConvergentRowSteps& ConvergentRanges::row_steps() { return *parts_; }

void ConvergentRanges::complete_row_step(uint64_t step, std::string_view reply) {
  if (auto taken = parts_->steps.take(step)) taken->done(reply.starts_with('-') ? reply : std::string_view());
}

void ConvergentRanges::store_fence_index(RangeId range, LogIndex fence_index, std::function<void(bool ok)> done) {
  ConvergentReplica* copy = parts_->ranges.local_replica_of(range);
  if (copy == nullptr) return done(false);
  copy->raise_fence_index(fence_index);
  copy->persist_control_rows([done = std::move(done)](std::string_view error) { done(error.empty()); });
}

std::pair<LogIndex, bool> ConvergentRanges::fence_of(RangeId range) {
  const ConvergentReplica* copy = parts_->ranges.local_replica_of(range);
  if (copy == nullptr) return {};
  return {copy->fence_index(), copy->may_lack_restored_rows()};
}

// ---- commands ----

std::string ConvergentRanges::check_mergeable_and_pin_session(CommandCall& call, RangeId id) {
  std::string refusal = is_single_replica_command(*call.spec) ? "" : unmergeable_command_error(*call.spec, call.argv);
  const Consistency level = call.target.consistency;
  if (!refusal.empty() || (level != Consistency::kSession && level != Consistency::kLocal)) return refusal;
  ConvergentRange* range = parts_->ranges.find_and_refresh(id);
  const bool sites = consensus::protocol_of(call.place.keyspace) == consensus::Protocol::kSites;
  if (sites && range != nullptr) parts_->ranges.prefer_coordinator_in_site(*range);
  if (level == Consistency::kLocal) return {};
  const uint64_t actor =
      !sites && range != nullptr && coordinator_of(id) == parts_->exchange.own_node_id() ? range->copy->actor() : 0;
  const auto [known, first] = parts_->sessions.try_emplace({call.target.id, id}, actor);
  if (known->second == 0) call.target.consistency = sites ? Consistency::kLocal : Consistency::kQuorum;
  if (known->second == 0 || known->second == actor) return {};
  parts_->sessions.erase(known);
  return std::string(kSessionEnded);
}

NodeId ConvergentRanges::coordinator_of(RangeId id) {
  ConvergentRange* range = parts_->ranges.find_and_refresh(id);
  return range == nullptr ? NodeId{} : parts_->ranges.coordinator_for(*range);
}

bool ConvergentRanges::has_earlier_call_on_key(const CommandCall& call) const {
  return call.argv.size() > 1 && parts_->coordinator.has_earlier_call_on_key(call);
}

bool ConvergentRanges::can_coordinate(RangeId id) {
  const ConvergentRange* range = parts_->ranges.find_and_refresh(id);
  return range != nullptr && range->coordinates();
}

NodeId ConvergentRanges::alternative_coordinator(RangeId id) {
  const ConvergentRange* range = parts_->ranges.find_and_refresh(id);
  return range == nullptr ? NodeId{} : parts_->ranges.alternative_coordinator(*range);
}

void ConvergentRanges::record_coordinator_hint(RangeId id, NodeId suggested) {
  if (ConvergentRange* range = parts_->ranges.find_and_refresh(id))
    parts_->ranges.record_coordinator_hint(*range, suggested);
}

bool ConvergentRanges::try_coordinate_command(const CommandCall& call, RangeId range) {
  Parts& p = *parts_;
  if (is_single_replica_command(*call.spec)) return false;
  if (call.spec->place == CommandPlace::kEverywhere || call.spec == &kFlushGenerationCommand) {
    std::make_shared<ConvergentFlush>(p, p.host, p.exchange, p.ranges, p.coordinator, p.anti_entropy, range, call,
                                      p.deadline())
        ->sync_then_delete_all_keys();
  } else if (call.target.consistency == Consistency::kSession && call.target.kind == ReplyTarget::Kind::kPeer) {
    p.host.deliver(call.target, error_reply(kSessionEnded));
  } else if (const std::string refusal = unmergeable_command_error(*call.spec, call.argv); !refusal.empty()) {
    p.host.deliver(call.target, error_reply(refusal));
  } else {
    p.coordinator.start_or_queue_command(call, range);
  }
  return true;
}

void ConvergentRanges::erase_session_state(uint64_t session) {
  auto& sessions = parts_->sessions;
  sessions.erase(sessions.lower_bound({session, RangeId{0}}), sessions.lower_bound({session + 1, RangeId{0}}));
}

// ---- the node ----

void ConvergentRanges::dispatch_peer_frame(const PeerIdentity& from, std::string_view frame) {
  parts_->exchange.dispatch_requests_and_responses(
      from, frame, [this](const Note& request, const Source& source) { parts_->serve(request, source); });
}

void ConvergentRanges::flush_outgoing_frames() { parts_->exchange.flush(); }

void ConvergentRanges::tick(Instant now) {
  Parts& p = *parts_;
  p.ranges.update_reachability_and_prune();
  p.exchange.tick(now);
  p.coordinator.tick(now);
  for (const RangeId id : std::vector(p.ranges.local().begin(), p.ranges.local().end())) {
    p.ranges.local_replica_of(id)->recover_and_sync_control_row();
    p.replace_if_corrupt(id);
  }
  p.hints.deliver_pending_hints();
  p.anti_entropy.start_due_comparisons();
  p.purge.start_next_due_sweep();
  p.handover.advance_handovers();
}

void ConvergentRanges::on_peer_liveness_changed(NodeId peer, bool newly_connected) {
  parts_->ranges.nodes_changed();
  if (newly_connected) parts_->anti_entropy.schedule_immediate_comparisons(peer);
}

void ConvergentRanges::fail_requests_to_peer(NodeId peer) { parts_->exchange.peer_lost(peer); }

void ConvergentRanges::stop() { parts_->coordinator.stop_and_fail_calls(); }

bool ConvergentRanges::has_unanswered_peer_commands() const { return parts_->coordinator.owes_peers(); }

Duration ConvergentRanges::longest_wait_for_replicas() const { return parts_->coordinator.longest_wait_for_replicas(); }

bool ConvergentRanges::has_copied_data_for_move(const sharding::RangeDescriptor& row) {
  return can_coordinate(row.id) && parts_->anti_entropy.has_synced_for_epoch(row.id, 2 * row.serial);
}

NodeId ConvergentRanges::awaited_unreachable_source(RangeId id) {
  const ConvergentRange* range = parts_->ranges.find_and_refresh(id);
  return range != nullptr ? parts_->anti_entropy.awaited_unreachable_source(*range) : NodeId{};
}

std::vector<HealthReport::Replica> ConvergentRanges::replica_health(RangeId id) {
  std::vector<HealthReport::Replica> copies;
  const ConvergentRange* range = parts_->ranges.find_and_refresh(id);
  if (range == nullptr) return copies;
  for (const NodeId node : range->replicas.present) {
    const bool own = node == parts_->exchange.own_node_id();
    const bool unfilled = own ? !range->coordinates() : parts_->anti_entropy.is_peer_in_initial_sync(id, node);
    ReplicaCondition state = parts_->hints.owes(id, node) ? ReplicaCondition::kLagging : ReplicaCondition::kWhole;
    if (unfilled) state = ReplicaCondition::kSnapshot;
    copies.push_back({node, parts_->exchange.can_reach(node) ? state : ReplicaCondition::kUnreachable});
  }
  return copies;
}

std::optional<uint64_t> ConvergentRanges::local_merkle_root(RangeId range) {
  const ConvergentReplica* copy = parts_->ranges.local_replica_of(range);
  return copy != nullptr && copy->filled() && copy->surveyed() ? std::optional(copy->tree().root()) : std::nullopt;
}

const ConvergentMetrics& ConvergentRanges::metrics() const { return parts_->metrics; }

uint64_t ConvergentRanges::hint_bytes() const {
  uint64_t bytes = parts_->hints.bytes();
  for (const RangeId id : parts_->ranges.local()) {
    const ConvergentReplica& copy = *parts_->ranges.local_replica_of(id);
    for (const auto& [range, stored] : copy.hints()) bytes += copy.surveyed() ? stored : 0;
  }
  return bytes;
}

}  // namespace cairn::server
