// Connects the consensus core of a replica, which is a pure state machine, with the shared log and the network. It
// feeds inputs to the core, carries out the writes and messages that the core asks for, and reports back what is
// durable.
#pragma once

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <vector>

#include "base/lazy_queue.h"
#include "base/types.h"
#include "consensus/event_ring.h"
#include "consensus/replicated_log.h"
#include "server/replica/commit/ack_gate.h"

namespace cairn::server {

struct ReplicaState;

// Receives the decisions of the consensus core. The Replica implements it.
class LogDriverOwner {
 public:
  virtual ~LogDriverOwner() = default;
  virtual void core_changed() = 0;  // The role, the term, the leader or the configuration has changed.
  virtual void committed(const std::vector<consensus::Entry>& entries) = 0;
  virtual void read_ready(const consensus::ReadReady& ready) = 0;
};

// Invariant: a message that the core has tied to a log write leaves only when that write is durable.
// Thread safety: on the range loop.
class LogDriver {
 public:
  LogDriver(const ReplicaState& replica, LogDriverOwner& owner, std::unique_ptr<consensus::ReplicatedLog> core);

  const consensus::ReplicatedLog& core() const { return *core_; }
  const consensus::EventRing& events() const { return events_; }
  void record_protocol_event(const consensus::ProtocolEvent& event, uint64_t count = 1);

  // Gives the core an input, and carries out its output.
  void step(const consensus::Input& input);
  Term last_asked_in() const { return last_asked_in_; }  // The term of the last leader that has offered a transfer.
  // Returns the index of the new entry. None: it is certainly not in the log. Call process_core_output() afterwards.
  std::optional<LogIndex> propose(Instant now, consensus::Proposal proposal);
  // Carries out the output of the core, and the output that follows from that, until there is none. A nested call does
  // nothing, because the outer call continues.
  void process_core_output();

  // Appends this replica's entries to the shared log again, so that old segments can be deleted. False: nothing was
  // written. Requires: no snapshot is being installed, because the core's entries would then be outdated.
  bool reappend_entries_to_shared_log();

  void release_idle_buffers();  // Frees the buffers of an idle replica.

  // Reports that the shared log is durable below `position`. If later writes are open, it asks the host for another
  // call.
  void acknowledge_durable_writes(LogPosition position);
  // Tells the core how far the tablet has applied the log. False: the core knew that already.
  bool report_applied_index_to_core();
  void report_snapshot_installed(const consensus::SnapshotInstalled& installed);
  // The keyspace's durability says how a follower acknowledges. Where clients do not wait for the commit, it does so at
  // most every 10 ms, and sends only the newest acknowledgement.
  const AckGate& rule() const { return rule_; }
  void set_rule(const AckGate& rule);
  // Decides whether this follower tells its leader of entries that it has in memory, before they are durable. Call it
  // when the leader or the configuration has changed.
  void update_memory_acks();
  Instant next_deadline() const { return std::min(core_->next_deadline(), paused_reply_ ? pause_until_ : kNever); }

 private:
  void write_to_shared_log(const consensus::Output& out);
  void send(NodeId to, const consensus::Message& message) const;
  void send_or_delay_ack(consensus::Envelope envelope);
  void send_delayed_ack();
  void record_core_protocol_events();

  const ReplicaState& replica_;
  LogDriverOwner& owner_;
  std::unique_ptr<consensus::ReplicatedLog> core_;
  std::array<consensus::Output, 2> outputs_;
  consensus::Output* out_ = &outputs_[0];  // The core writes into this output while the other one is being carried out.
  bool carrying_out_ = false;
  bool tells_in_memory_ = false;
  AckGate rule_;
  std::unique_ptr<consensus::Envelope> paused_reply_;
  Instant pause_until_ = 0;
  LogIndex applied_reported_;
  Term last_asked_in_;
  consensus::EventRing events_;

  // Writes that were given to the shared log. They are durable when the log is durable up to `position`.
  struct HandedOut {
    LogPosition position;
    WriteSeq seq;
  };
  LazyQueue<HandedOut> handed_out_;
  LazyQueue<consensus::GatedMessage> gated_;  // The messages that wait for a write of the local log to be durable.
  WriteSeq durable_seq_;
};

}  // namespace cairn::server
