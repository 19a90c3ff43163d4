#include "server/coordination/trace/trace_collector.h"

#include <algorithm>
#include <utility>

#include "server/call/trace/trace_recorder.h"
#include "server/cluster/state/node_state.h"
#include "server/resp/writer.h"

namespace cairn::server {
namespace {

constexpr Duration kAskForStepsAgainAfter = 5 * kMillisecond;
// At least this many collection rounds are allowed, even if distant nodes make them exceed kSettleMax.
constexpr uint32_t kTraceRoundsMin = 4;

void write_step(const MergedStep& step, RespWriter& out) {
  const ReplicaReport::Event& event = *step.event;
  const auto number = [&out](uint64_t value) { out.integer(static_cast<int64_t>(value)); };
  out.array(9);
  number(step.time / kMicrosecond);
  number(step.node.value);
  number(event.range);
  out.bulk(event.kind);
  out.bulk(event.text);
  number(event.message != 0 ? event.to : 0);
  number(step.sent_in);
  number(event.term);
  number(event.index);
}

}  // namespace

TraceId TraceCollector::begin_trace(uint64_t session) {
  if (open_.size() >= kOpenTracesMax) cancel_traces_of_closed_clients();
  if (open_.size() >= kOpenTracesMax) return 0;
  TraceId trace = 0;
  while (trace == 0 || loop_.traces().find(trace) != nullptr) trace = static_cast<TraceId>(loop_.random());
  open_[trace] = {.session = session};
  loop_.traces().begin_client_trace(trace);
  return trace;
}

void TraceCollector::cancel(TraceId trace) {
  open_.erase(trace);
  loop_.traces().end(trace);
}

void TraceCollector::collect_trace_and_reply(TraceId trace, std::string reply, int proto,
                                             std::function<void(std::string_view)> done) {
  const auto open = open_.find(trace);
  if (open == open_.end() || (reply.starts_with('-') && loop_.traces().find(trace)->steps.size() == 1)) {
    cancel(trace);
    return done(reply);
  }
  loop_.traces().add(trace, {}, {TraceStepKind::kAnswered});
  open->second = {open->second.session, std::move(reply), proto, std::move(done), loop_.now()};
  loop_.stopped() ? reply_with_merged_trace(trace) : loop_.run_later([this, trace] { request_trace_parts(trace); });
}

std::set<NodeId> TraceCollector::nodes_to_ask(const Open& open) const {
  std::set<NodeId> nodes = message_peers_in_trace(open.parts);
  std::erase_if(nodes, [&](NodeId node) { return node == node_.identity.node || open.silent.contains(node); });
  return nodes;
}

void TraceCollector::request_trace_parts(TraceId trace) {
  const auto open = open_.find(trace);
  if (open == open_.end()) return;
  open->second.parts[node_.identity.node] = {host_.own_part(trace)};
  host_.ask(trace, nodes_to_ask(open->second), [this, trace, now = loop_.now()](RangeReport found) {
    store_reports_then_reply_or_poll(trace, now, std::move(found));
  });
}

void TraceCollector::store_reports_then_reply_or_poll(TraceId trace, Instant asked_at, RangeReport found) {
  if (!open_.contains(trace)) return;
  Open& open = open_.at(trace);
  open.parts[node_.identity.node] = {host_.own_part(trace)};
  for (ReplicaReport& report : found.replicas) {
    const NodeId node = report.node;
    open.parts[node] = {std::move(report), asked_at};
  }
  open.silent.insert(found.unreachable.begin(), found.unreachable.end());
  if (std::ranges::any_of(nodes_to_ask(open), [&](NodeId node) { return !open.parts.contains(node); }))
    return loop_.run_later([this, trace] { request_trace_parts(trace); });
  const bool is_late = ++open.rounds >= kTraceRoundsMin && loop_.now() >= open.answered_at + kSettleMax;
  if (is_late || is_trace_complete(open.parts)) return reply_with_merged_trace(trace);
  loop_.run_after(kAskForStepsAgainAfter, [this, trace] { request_trace_parts(trace); });
}

void TraceCollector::reply_with_merged_trace(TraceId trace) {
  Open open = std::move(open_.at(trace));
  open.parts[node_.identity.node] = {host_.own_part(trace)};
  cancel(trace);
  std::string bytes;
  RespWriter out(bytes, open.proto);
  out.map(4);
  out.bulk("reply");
  out.raw(open.reply);
  const std::vector<MergedStep> steps = merge_steps_in_causal_order(open.parts, node_.identity.node);
  out.bulk("steps");
  out.array(steps.size());
  for (const MergedStep& step : steps) write_step(step, out);
  for (const NodeId node : message_peers_in_trace(open.parts)) {
    if (!open.parts.contains(node)) open.silent.insert(node);
  }
  out.bulk("silent_nodes");
  out.array(open.silent.size());
  for (const NodeId node : open.silent) out.integer(static_cast<int64_t>(node.value));
  uint64_t dropped = 0;
  for (const auto& [node, part] : open.parts) dropped += part.report.dropped;
  out.bulk("dropped_steps");
  out.integer(static_cast<int64_t>(dropped));
  open.done(bytes);
}

void TraceCollector::cancel_traces_of_closed_clients() {
  for (auto next = open_.begin(); next != open_.end();) {
    if (const auto& [trace, open] = *next++; !host_.is_connected(open.session)) cancel(trace);
  }
}

void TraceCollector::reply_with_partial_traces() {
  std::vector<TraceId> answered;
  for (const auto& [trace, open] : open_) {
    if (open.done) answered.push_back(trace);
  }
  for (const TraceId trace : answered) {
    if (open_.contains(trace)) reply_with_merged_trace(trace);
  }
}

}  // namespace cairn::server
