#include "test/sim/crossing/trace_reply.h"

#include <algorithm>

namespace cairn::sim::crossing {
namespace {

TraceReply::Step step_of_trace(const Reply& step) {
  const auto number = [&](size_t at) { return static_cast<uint64_t>(step.items.at(at).number); };
  return {number(0), number(1), number(2), step.items.at(3).text, step.items.at(4).text, number(5),
          number(6), number(7), number(8)};
}

// Times never fall, and a message arrives at the node to which an earlier step has sent it.
void require_order(const std::vector<TraceReply::Step>& steps) {
  if (steps.empty() || steps.front().kind != "received" ||
      std::ranges::count(steps, "answered", &TraceReply::Step::kind) != 1)
    throw Violation("a trace lacks its beginning or its answer");
  if (!std::ranges::is_sorted(steps, {}, &TraceReply::Step::time_us)) throw Violation("the times of a trace fall");
  for (size_t at = 0; at < steps.size(); ++at) {
    const TraceReply::Step& step = steps[at];
    if (step.sent_in > at || (step.sent_in != 0 && steps[step.sent_in - 1].to != step.node))
      throw Violation("in a trace nobody has sent this: " + step.text);
  }
}

}  // namespace

TraceReply TraceReply::of(const Reply& whole) {
  if (whole.error() || whole.type == Reply::kLost) return {whole};
  if (whole.items.size() != 8 || whole.items[0].text != "reply")
    throw Violation("CAIRN.TRACE answers " + to_text(whole));
  TraceReply trace{whole.items[1], {}, whole.items[5].items, whole.items[7].number};
  for (const Reply& step : whole.items[3].items) trace.steps.push_back(step_of_trace(step));
  require_order(trace.steps);
  return trace;
}

}  // namespace cairn::sim::crossing
