#include "server/call/trace/trace_recorder.h"

#include <algorithm>
#include <ranges>

#include "base/assert.h"

namespace cairn::server {

TraceRecorder::Trace& TraceRecorder::find_or_add_trace(TraceId trace) {
  CAIRN_ASSERT(trace != 0);
  if (traces_.size() >= kTracesMax && !traces_.contains(trace)) {
    const auto idle_since = [](const auto& entry) { return entry.second.own ? kNever : entry.second.steps.back().at; };
    traces_.erase(std::ranges::min_element(traces_, {}, idle_since));
  }
  return traces_[trace];
}

void TraceRecorder::begin_client_trace(TraceId trace) {
  add(trace, {}, {TraceStepKind::kReceived});
  traces_.at(trace).own = true;
}

void TraceRecorder::add(TraceId trace, RangeId range, const consensus::ProtocolEvent& event, MessageId message) {
  Trace& known = find_or_add_trace(trace);
  if (known.steps.size() >= kStepsMax && event.kind != TraceStepKind::kAnswered) {
    ++known.dropped;
    return;
  }
  known.steps.push_back({now(), range, event, message});
  known.ranges.insert(range);
}

void TraceRecorder::count_dropped_step(TraceId trace) {
  if (const auto known = traces_.find(trace); known != traces_.end()) ++known->second.dropped;
}

// A waiting command is retried every few milliseconds. The trace shows these retries as one wait.
void TraceRecorder::add_wait(TraceId trace, RangeId range, const char* for_what) {
  if (const Trace* known = find(trace)) {
    for (const Step& step : known->steps | std::views::reverse) {
      if (step.event.kind != TraceStepKind::kWaits) break;
      if (step.range == range && std::string_view(step.event.why) == for_what) return;
    }
  }
  add(trace, range, {.kind = TraceStepKind::kWaits, .why = for_what});
}

void TraceRecorder::add_arrival(TraceId trace, RangeId range, NodeId from, const char* what, MessageId message) {
  add(trace, range, {.kind = TraceStepKind::kArrived, .node = from, .why = what}, message);
}

void TraceRecorder::record_forwarded_reply(TraceId trace, TraceStepKind kind, NodeId to, uint64_t request) {
  const std::vector<Step>& steps = find_or_add_trace(trace).steps;
  const auto arrival = std::ranges::find_if(steps, [&](const Step& step) {
    return step.event.kind == TraceStepKind::kArrived && step.event.node == to &&
           step.message == message_id(TracedMessage::kCommand, request);
  });
  add(trace, arrival != steps.end() ? arrival->range : RangeId(), {kind, to},
      message_id(TracedMessage::kReply, request));
}

void TraceRecorder::record_event_in_range_traces(RangeId range, const consensus::ProtocolEvent& event) {
  if (range.value == 0) return;
  for (const auto& [id, trace] : traces_) {
    if (trace.ranges.contains(range)) add(id, range, event);
  }
}

const TraceRecorder::Trace* TraceRecorder::find(TraceId trace) const {
  const auto found = traces_.find(trace);
  return found == traces_.end() ? nullptr : &found->second;
}

void TraceRecorder::drop_expired_traces() {
  entries_.forget_finished();
  std::erase_if(traces_, [this](const auto& entry) {
    return !entry.second.own && now() >= entry.second.steps.back().at + kKeptFor;
  });
}

}  // namespace cairn::server
