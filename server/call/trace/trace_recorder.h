// The steps that traced commands have taken on this node (docs/internals/extending.md). A step is a ProtocolEvent, as
// the events of a range are. It holds numbers and literals only, so no key and no value can get into a trace.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "base/clock.h"
#include "base/trace_id.h"
#include "consensus/protocol_event.h"
#include "server/call/trace/traced_entries.h"

namespace cairn::server {

using TraceStepKind = consensus::ProtocolEvent::Kind;

// The sender and the receiver of a message both note its MessageId, by which their steps are matched later.
enum class TracedMessage : uint8_t { kCommand = 1, kReply, kEntry, kAck, kAckInMemory, kCommit, kNote, kNoteAnswer };
using MessageId = uint64_t;  // 0: the step is no message.
constexpr MessageId message_id(TracedMessage kind, uint64_t number, RangeId range = {}) {
  constexpr int kKindBits = 4, kRangeShift = 40;
  return (number ^ range.value << kRangeShift) << kKindBits | static_cast<uint64_t>(kind);
}

// Invariant: no decision of the node depends on what is recorded here.
// Thread safety: on the range loop.
class TraceRecorder {
 public:
  static constexpr size_t kTracesMax = 128;  // A further trace pushes out the one that has been idle for longest.
  static constexpr size_t kStepsMax = 500;   // Further steps of a trace on this node are only counted.
  static constexpr Duration kKeptFor = 60 * kSecond;  // The time counts from the last step of a trace.

  struct Step {
    Instant at = 0;
    RangeId range;  // 0: the step belongs to no range.
    consensus::ProtocolEvent event;
    MessageId message = 0;
  };
  struct Trace {
    std::vector<Step> steps;
    std::set<RangeId> ranges;  // The ranges of the steps.
    uint64_t dropped = 0;
    bool own = false;  // The client is on this node. Such a trace stays until end().
  };

  explicit TraceRecorder(const Clock& clock) : clock_(clock) {}
  TraceRecorder(const TraceRecorder&) = delete;
  TraceRecorder& operator=(const TraceRecorder&) = delete;

  void begin_client_trace(TraceId trace);  // Notes the arrival of a command from a client of this node.
  void end(TraceId trace) { traces_.erase(trace); }
  // These functions require trace != 0. Their callers check that first, so an untraced command costs one comparison.
  void add(TraceId trace, RangeId range, const consensus::ProtocolEvent& event, MessageId message = 0);
  void add_wait(TraceId trace, RangeId range, const char* for_what);
  void add_arrival(TraceId trace, RangeId range, NodeId from, const char* what, MessageId message);
  // Notes the answer to the forwarded command `request` of `to`, under the range at which that command has arrived.
  void record_forwarded_reply(TraceId trace, TraceStepKind kind, NodeId to, uint64_t request);
  void count_dropped_step(TraceId trace);  // Counts a step that cannot be noted, if the trace is known here.
  // Adds an event of a range, such as an election, to each trace that has a step in this range.
  void record_event_in_range_traces(RangeId range, const consensus::ProtocolEvent& event);

  const Trace* find(TraceId trace) const;
  TracedEntries& entries() { return entries_; }
  Instant now() const { return clock_.now(); }
  void drop_expired_traces();

 private:
  Trace& find_or_add_trace(TraceId trace);

  const Clock& clock_;
  std::map<TraceId, Trace> traces_;  // Each has at least one step.
  TracedEntries entries_{*this};
};

}  // namespace cairn::server
