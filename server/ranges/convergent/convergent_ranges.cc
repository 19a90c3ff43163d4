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
bool is_for_one_replica(const CommandSpec& spec) {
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
    if (ConvergentReplica* copy = ranges.local_replica_of(replica.range())) copy->begin();
  }

  void serve(const Note& request, const Source& source) {
    if (request.kind >= Note::Kind::kBury) return purge.handle_purge_request(request, source);
    ConvergentRange* range = ranges.find(request.range);
    // Refuse if the two nodes know different memberships, because one of the replicas may have been removed without
    // knowing it.
    if (range == nullptr || source.epoch / 2 != range->replicas.epoch / 2)
      return exchange.answer(source, request.id, {});
    if (request.kind == Note::Kind::kHint) return hints.store_hint_from_peer(*range, request, source);
    if (!range->copy || range->retired) return exchange.answer(source, request.id, {});
    if (request.kind == Note::Kind::kMerge) return serve_merge(*range, request, source);
    request.kind == Note::Kind::kRead ? serve_read(*range, request, source)
                                      : anti_entropy.handle_peer_request(*range, request, source);
  }

  void serve_merge(ConvergentRange& range, const Note& request, const Source& source) {
    if (CAIRN_PLANTED("merge-ack-before-sync")) exchange.answer(source, request.id, {Note::Kind::kDone});
    const auto vouches = std::make_shared<bool>(false);
    const auto admits = [this, id = range.id, source, vouches] {
      const ConvergentRange& now = *ranges.find(id);
      *vouches = now.has_sites() || counts_for_quorum(now, source);
      return now.accepts_rows_from(source);
    };
    const auto done = [this, source, vouches, id = request.id](const ConvergentReplica::Merged& merged) {
      const Note taken{.kind = *vouches ? Note::Kind::kDone : Note::Kind::kSame, .number = merged.newest};
      exchange.answer(source, id, merged.taken ? taken : Note());
    };
    range.copy->merge({.key = std::string(request.key),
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
                       !consensus::ReplicaSet::has(range.replicas.present, exchange.self());
    return joins || range.copy->filled();
  }

  void serve_read(ConvergentRange& range, const Note& request, const Source& source) {
    if (!counts_for_quorum(range, source)) return exchange.answer(source, request.id, {});
    const auto found = std::make_shared<std::pair<Note, std::string>>();
    range.copy->read_row(
        request.key,
        [this, found, hash = request.number](std::string_view row) {
          const bool same = hash64(row) == hash;
          found->first = {.kind = same ? Note::Kind::kSame : Note::Kind::kDone,
                          .sequence = exchange.source(0).mark.sequence};
          if (!same) found->first.body = found->second = row;
        },
        [this, source, found, id = request.id](std::string_view error) {
          exchange.answer(source, id, error.empty() ? found->first : Note());
        },
        request.trace);
  }

  // Replaces a corrupt replica with an empty one, but only while other replicas can fill it. Otherwise its data is the
  // best that is left.
  void replace_if_corrupt(RangeId id) {
    const ConvergentRange* range = ranges.find(id);
    const Replica& replica = range->copy->replica();
    if ((!replica.core().suspect() && !replica.core().damaged()) || !node_.directory_loaded) return;
    const std::vector<NodeId>& present = range->replicas.present;
    const auto others = static_cast<size_t>(std::ranges::count_if(
        present, [&](NodeId other) { return other != exchange.self() && exchange.reaches(other); }));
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

void ConvergentRanges::add(Replica& replica, bool born_filled) {
  Parts& p = *parts_;
  p.ranges.add(std::make_unique<ConvergentReplica>(replica, p.steps, p, p.host, p.exchange.purged(), born_filled));
}

void ConvergentRanges::forget(RangeId range) {
  if (ConvergentReplica* copy = parts_->ranges.local_replica_of(range)) copy->end();
  parts_->ranges.remove(range);
  parts_->anti_entropy.forget(range);
  parts_->handover.forget(range);
}

bool ConvergentRanges::must_keep_for_handover(RangeId range) { return parts_->handover.must_keep_for_handover(range); }

ConvergentRowSteps& ConvergentRanges::row_steps() { return *parts_; }

void ConvergentRanges::step_done(uint64_t step, std::string_view reply) {
  if (auto taken = parts_->steps.take(step)) taken->done(reply.starts_with('-') ? reply : std::string_view());
}

// ---- commands ----

std::string ConvergentRanges::admission_error(CommandCall& call, RangeId id) {
  std::string refusal = is_for_one_replica(*call.spec) ? "" : unmergeable_command_error(*call.spec, call.argv);
  const Consistency level = call.target.consistency;
  if (!refusal.empty() || (level != Consistency::kSession && level != Consistency::kLocal)) return refusal;
  ConvergentRange* range = parts_->ranges.find(id);
  const bool sites = consensus::protocol_of(call.place.keyspace) == consensus::Protocol::kSites;
  if (sites && range != nullptr) parts_->ranges.prefer_coordinator_in_site(*range);
  if (level == Consistency::kLocal) return {};
  const uint64_t actor =
      !sites && range != nullptr && coordinator_of(id) == parts_->exchange.self() ? range->copy->actor() : 0;
  const auto [known, first] = parts_->sessions.try_emplace({call.target.id, id}, actor);
  if (known->second == 0) call.target.consistency = sites ? Consistency::kLocal : Consistency::kQuorum;
  if (known->second == 0 || known->second == actor) return {};
  parts_->sessions.erase(known);
  return std::string(kSessionEnded);
}

NodeId ConvergentRanges::coordinator_of(RangeId id) {
  ConvergentRange* range = parts_->ranges.find(id);
  return range == nullptr ? NodeId{} : parts_->ranges.coordinator_for(*range);
}

bool ConvergentRanges::is_behind(const CommandCall& call) const {
  return call.argv.size() > 1 && parts_->coordinator.is_behind(call);
}

bool ConvergentRanges::coordinates(RangeId id) {
  const ConvergentRange* range = parts_->ranges.find(id);
  return range != nullptr && range->coordinates();
}

NodeId ConvergentRanges::alternative_coordinator(RangeId id) {
  const ConvergentRange* range = parts_->ranges.find(id);
  return range == nullptr ? NodeId{} : parts_->ranges.alternative_coordinator(*range);
}

void ConvergentRanges::on_coordinator_refused(RangeId id, NodeId other) {
  if (ConvergentRange* range = parts_->ranges.find(id)) parts_->ranges.record_coordinator_hint(*range, other);
}

bool ConvergentRanges::execute(const CommandCall& call, RangeId range) {
  Parts& p = *parts_;
  if (is_for_one_replica(*call.spec)) return false;
  if (call.spec->place == CommandPlace::kEverywhere || call.spec == &kFlushGenerationCommand) {
    std::make_shared<ConvergentFlush>(p, p.host, p.exchange, p.ranges, p.coordinator, p.anti_entropy, range, call,
                                      p.deadline())
        ->start();
  } else if (call.target.consistency == Consistency::kSession && call.target.kind == ReplyTarget::Kind::kPeer) {
    p.host.deliver(call.target, error_reply(kSessionEnded));
  } else if (const std::string refusal = unmergeable_command_error(*call.spec, call.argv); !refusal.empty()) {
    p.host.deliver(call.target, error_reply(refusal));
  } else {
    p.coordinator.start(call, range);
  }
  return true;
}

void ConvergentRanges::session_closed(uint64_t session) {
  auto& sessions = parts_->sessions;
  sessions.erase(sessions.lower_bound({session, RangeId{0}}), sessions.lower_bound({session + 1, RangeId{0}}));
}

// ---- the node ----

void ConvergentRanges::on_frame(const PeerIdentity& from, std::string_view frame) {
  parts_->exchange.on_frame(from, frame,
                            [this](const Note& request, const Source& source) { parts_->serve(request, source); });
}

void ConvergentRanges::end_turn() { parts_->exchange.flush(); }

void ConvergentRanges::tick(Instant now) {
  Parts& p = *parts_;
  p.ranges.tick();
  p.exchange.tick(now);
  p.coordinator.tick(now);
  for (const RangeId id : std::vector(p.ranges.local().begin(), p.ranges.local().end())) {
    p.ranges.local_replica_of(id)->tick();
    p.replace_if_corrupt(id);
  }
  p.hints.tick();
  p.anti_entropy.tick();
  p.purge.tick();
  p.handover.tick();
}

void ConvergentRanges::liveness_changed(NodeId peer, bool newly_connected) {
  parts_->ranges.nodes_changed();
  if (newly_connected) parts_->anti_entropy.on_peer_connected(peer);
}

void ConvergentRanges::peer_lost(NodeId peer) { parts_->exchange.peer_lost(peer); }

void ConvergentRanges::stop() { parts_->coordinator.stop(); }

bool ConvergentRanges::owes_peers() const { return parts_->coordinator.owes_peers(); }

bool ConvergentRanges::has_carried_out(const sharding::RangeDescriptor& row) {
  return coordinates(row.id) && parts_->anti_entropy.has_copied_former_replicas(row.id, 2 * row.serial);
}

std::vector<HealthReport::Copy> ConvergentRanges::replica_health(RangeId id) {
  std::vector<HealthReport::Copy> copies;
  const ConvergentRange* range = parts_->ranges.find(id);
  if (range == nullptr) return copies;
  for (const NodeId node : range->replicas.present) {
    const bool own = node == parts_->exchange.self();
    const bool unfilled = own ? !range->coordinates() : parts_->anti_entropy.is_peer_incomplete(id, node);
    CopyState state = parts_->hints.owes(id, node) ? CopyState::kLagging : CopyState::kWhole;
    if (unfilled) state = CopyState::kSnapshot;
    copies.push_back({node, parts_->exchange.reaches(node) ? state : CopyState::kUnreachable});
  }
  return copies;
}

std::optional<uint64_t> ConvergentRanges::digest(RangeId range) {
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
