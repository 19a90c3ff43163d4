#include "server/node/data_plane/replica_reports.h"

#include <algorithm>

#include "base/assert.h"
#include "server/call/trace/trace_recorder.h"
#include "server/cluster/state/node_state.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/routing/forward/relay.h"
#include "server/routing/range_router.h"
#include "server/session/hub.h"
#include "server/session/users/denial_log.h"

namespace cairn::server {
namespace {
constexpr Duration kReportsAwaited = kSecond;

std::string_view reported_role(const Replica& replica, NodeId self) {
  if (replica.convergent()) return "peer";
  return replica.core().configuration().is_learner(self) ? "learner" : to_string(replica.core().role());
}

ReplicaReport::Event to_report_event(const consensus::EventRing::Record& record, consensus::Protocol protocol) {
  const consensus::EventKindFacts facts = facts_of(record.event.kind);
  const uint64_t node = record.event.node.value;
  return {.seq = record.seq,
          .time_ms = record.first_ms,
          .last_ms = record.last_ms,
          .count = record.count,
          .term = record.event.term.value,
          .to = facts.direction == consensus::Direction::kTo ? node : 0,
          .from = facts.direction == consensus::Direction::kFrom ? node : 0,
          .kind = std::string(facts.name),
          .text = text_of(record.event, protocol, record.count),
          .index = record.event.index.value};
}
}  // namespace

ReplicaReports::ReplicaReports(const DataPlanePart& part, const Ranges& ranges, const Relay& relay, SessionHub& hub)
    : DataPlanePart(part),
      ranges_(ranges),
      relay_(relay),
      denials_(hub.users.log),
      traces_(part, {.own_part = [this](TraceId trace) { return local_trace_report(trace); },
                     .ask =
                         [this](TraceId trace, const std::set<NodeId>& nodes, Done done) {
                           request_reports(nodes, {.range = {}, .trace = trace}, {{}, std::move(done)});
                         },
                     .is_connected = [&hub](uint64_t session) { return hub.find(session) != nullptr; }}) {
  hub.tracer = &traces_;
}

std::optional<ReplicaReport> ReplicaReports::local_report(RangeId range) const {
  Replica* replica = ranges_.find(range);
  if (replica == nullptr) return std::nullopt;
  const consensus::ReplicatedLog& core = replica->core();
  const bool has_terms = !replica->convergent();
  ReplicaReport report{.node = node_.identity.node,
                       .role = std::string(reported_role(*replica, node_.identity.node)),
                       .term = has_terms ? core.term().value : 0,
                       .leader = has_terms ? core.leader().value : 0,
                       .first = core.first_index().value,
                       .last = core.last_index().value,
                       .commit = core.commit_index().value,
                       .applied = replica->applied().value,
                       .events = {}};
  for (const consensus::EventRing::Record& record : replica->log_driver().events().records())
    report.events.push_back(to_report_event(record, consensus::protocol_of(replica->keyspace())));
  if (!has_terms) return report;
  for (const Term term : core.status().last_terms) {
    if (term.value != 0) report.terms.insert(report.terms.begin(), term.value);
  }
  return report;
}

ReplicaReport ReplicaReports::local_trace_report(TraceId trace) const {
  TraceRecorder& recorder = loop_.traces();
  ReplicaReport report{.node = node_.identity.node, .role = "trace", .events = {}, .clock = loop_.now()};
  report.under_way = recorder.entries().has_unfinished_entries(trace);
  const TraceRecorder::Trace* known = recorder.find(trace);
  if (known == nullptr) return report;
  report.dropped = known->dropped;
  for (const TraceRecorder::Step& step : known->steps) {
    const Replica* replica = ranges_.find(step.range);
    const auto protocol = replica != nullptr ? consensus::protocol_of(replica->keyspace()) : consensus::Protocol::kRaft;
    ReplicaReport::Event& event =
        report.events.emplace_back(to_report_event({.event = step.event, .count = 1}, protocol));
    event.range = step.range == kAnyRange ? 0 : step.range.value;
    event.at = step.at;
    event.message = step.message;
  }
  return report;
}

void ReplicaReports::record_traced_entry_announcement(std::string_view frame) {
  if (const auto told = TracedEntryFrame::decode(frame))
    loop_.traces().entries().track_announced_entry({told->trace, told->range, told->term, told->index});
}

void ReplicaReports::expire_requests_and_traces() {
  pending_.tick(loop_.now());
  traces_.cancel_traces_of_closed_clients();
  loop_.traces().drop_expired_traces();
}

// Returns the nodes with a replica of the range, by the directory and by the local replica's configuration, which may
// be newer.
std::set<NodeId> ReplicaReports::nodes_with_replica(RangeId range) const {
  std::set<NodeId> nodes;
  if (const sharding::RangeDescriptor* row = node_.directory.find_range(range)) {
    for (const auto& [node, replica] : row->members) nodes.insert(node);
    for (const auto& [node, replica] : row->joining) nodes.insert(node);
  }
  if (const Replica* replica = ranges_.find(range)) {
    for (const consensus::Member& member : replica->core().configuration().members()) nodes.insert(member.node);
  }
  return nodes;
}

void ReplicaReports::gather_range_reports(RangeId range, Done done) {
  RangeReport found;
  if (auto report = local_report(range)) found.replicas.push_back(std::move(*report));
  request_reports(nodes_with_replica(range), {.range = range}, {std::move(found), std::move(done)});
}

std::vector<ReportedDenial> ReplicaReports::local_acl_log_entries() const {
  std::vector<ReportedDenial> all;
  for (const DenialLog::Entry& e : denials_.entries()) {
    all.push_back({node_.identity.node.value, e.count, (loop_.now() - e.at) / kMillisecond, e.reason, e.context,
                   e.object, e.user, e.client});
  }
  return all;
}

void ReplicaReports::gather_acl_log_from_nodes(Done done) {
  std::set<NodeId> nodes;
  for (const auto& [id, record] : node_.directory.nodes()) {
    if (record.membership != Membership::kLost) nodes.insert(id);
  }
  request_reports(nodes, {.range = {}, .of_denials = true}, {{{}, {}, local_acl_log_entries()}, std::move(done)});
}

void ReplicaReports::request_reports(const std::set<NodeId>& nodes, ReportRequestFrame question, Gathering begun) {
  const auto gathering = std::make_shared<Gathering>(std::move(begun));
  for (const NodeId node : nodes) {
    if (node == node_.identity.node) continue;
    if (node_.peer(node).reachable && relay_.has_connected(node)) {
      ++gathering->awaited;
      question.request = pending_.add(node, loop_.now() + kReportsAwaited, gathering);
      sender_.send(node, question.encode());
    } else {
      gathering->found.unreachable.push_back(node);
    }
  }
  gathering->count_answer_and_finish_if_last();
}

void ReplicaReports::answer_report_request(NodeId from, std::string_view frame) {
  const auto asked = ReportRequestFrame::decode(frame);
  if (!asked) return;
  ReportFrame answer{asked->request, {}};
  if (asked->of_denials) {
    answer.denials = local_acl_log_entries();
  } else {
    answer.report = asked->trace != 0 ? local_trace_report(asked->trace) : local_report(asked->range);
  }
  sender_.send(from, answer.encode());
}

void ReplicaReports::collect_peer_report(NodeId from, std::string_view frame) {
  auto told = ReportFrame::decode(frame);
  const auto gathering = told ? pending_.take(from, told->request).value_or(nullptr) : nullptr;
  if (!gathering) return;
  if (told->report) told->report->heard_at = loop_.now();
  if (told->report && told->report->node == from) gathering->found.replicas.push_back(std::move(*told->report));
  std::ranges::move(told->denials, std::back_inserter(gathering->found.denials));
  gathering->count_answer_and_finish_if_last();
}

void ReplicaReports::Gathering::count_answer_and_finish_if_last() {
  CAIRN_ASSERT_MSG(awaited > 0, "each node counts once in a gathering");
  if (--awaited > 0) return;
  std::ranges::sort(found.unreachable);
  std::ranges::sort(found.replicas, {}, &ReplicaReport::node);
  done(std::move(found));
}

}  // namespace cairn::server
