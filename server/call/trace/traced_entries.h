// Follows the log entries that hold the writes of traced commands, on the leader and on its followers. It watches what
// goes into and comes out of a consensus core, so the cores know nothing of traces.
#pragma once

#include <set>
#include <span>
#include <vector>

#include "base/trace_id.h"
#include "base/types.h"
#include "consensus/message.h"
#include "consensus/protocol_event.h"

namespace cairn::server {

class TraceRecorder;

struct TracedEntry {
  TraceId trace = 0;
  RangeId range;
  Term term;
  LogIndex index;  // 0: the writes are still in the leader's open batch.
  friend bool operator==(const TracedEntry&, const TracedEntry&) = default;
};

// Each step of an entry is noted once, however often its message is repeated.
// Thread safety: on the range loop.
class TracedEntries {
 public:
  // A further entry pushes out one that is applied. If there is none, it counts as a dropped step of its trace.
  static constexpr size_t kEntriesMax = 1024;
  static constexpr Duration kAppliedKeptFor = 5 * kSecond;  // So long an applied entry waits for a silent follower.

  explicit TracedEntries(TraceRecorder& recorder) : recorder_(recorder) {}

  // The functions from record_entry_proposed() on have nothing to do unless this is true, and their callers ask first.
  bool any() const { return !followed_.empty(); }
  bool has_unfinished_entries(TraceId trace) const;  // Whether further steps of the trace are expected on this node.
  void forget_finished();

  // The next entry that this leadership of the range proposes has writes of the trace. The log of a convergent replica
  // is `private_log`: nobody replicates it, so only the disk is of interest.
  void trace_next_proposal(TraceId trace, RangeId range, uint64_t leadership, bool private_log);
  void track_announced_entry(const TracedEntry& entry);  // The leader says that this entry comes next.

  void record_entry_proposed(RangeId range, uint64_t leadership, Term term, LogIndex index);
  void record_entry_written(RangeId range, const consensus::Entry& entry, WriteSeq write);
  void record_entries_durable(RangeId range, WriteSeq reached);
  void record_entries_committed(RangeId range, std::span<const consensus::Entry> entries);
  void record_entry_applied(RangeId range, LogIndex index);
  // Returns the traced entries in the message. They must be announced to `to` ahead of it.
  std::vector<TracedEntry> record_outgoing_message(RangeId range, NodeId to, const consensus::Message& message);
  void record_incoming_message(RangeId range, NodeId from, const consensus::Message& message);

 private:
  // What passes between a leader and a follower about an entry.
  enum class Exchange : uint8_t { kEntry, kAck, kAckInMemory, kCommit };
  struct Followed : TracedEntry {
    Instant since = 0;  // When it was first followed, or else when it was applied.
    uint64_t leadership = 0;
    bool private_log = false;
    WriteSeq write = {};  // The entry is on disk when this write is. 0: it has not been written.
    bool appended = false, on_disk = false, committed = false, applied = false;
    bool superseded = false;  // An entry of another term was committed at its index.
    std::set<std::pair<NodeId, Exchange>> exchanged = {};
    bool is_finished() const;
  };

  static std::vector<Exchange> classify_message_for_entry(const consensus::Message& message, const TracedEntry& entry);
  static bool record_exchange_once(Followed& entry, NodeId peer, Exchange exchange);
  static uint64_t message_id_of(const TracedEntry& entry, Exchange exchange);
  void start_tracing_entry(Followed entry);
  void record_step(const Followed& entry, consensus::ProtocolEvent::Kind kind);

  TraceRecorder& recorder_;
  std::vector<Followed> followed_;
};

}  // namespace cairn::server
