// Drives the consensus core of a replica: carries out what the core wants of the log and of the network, and tells it
// what has become of that.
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

namespace cairn::server {

struct ReplicaState;

// What the rest of the replica does with the decisions of the core.
class LogDriverOwner {
 public:
  virtual ~LogDriverOwner() = default;
  virtual void core_changed() = 0;  // role, term, leader or configuration
  virtual void committed(const std::vector<consensus::Entry>& entries) = 0;
  virtual void read_ready(const consensus::ReadReady& ready) = 0;
};

// Thread safety: on the range loop.
class LogDriver {
 public:
  LogDriver(const ReplicaState& replica, LogDriverOwner& owner, std::unique_ptr<consensus::ReplicatedLog> core);

  const consensus::ReplicatedLog& core() const { return *core_; }
  const consensus::EventRing& events() const { return events_; }
  void record(const consensus::ProtocolEvent& event, uint64_t count = 1);

  // An input for the core. Its output is carried out.
  void step(const consensus::Input& input);
  // None: certainly not in the log. Call carry_out() afterwards.
  std::optional<LogIndex> propose(Instant now, consensus::Proposal proposal);
  // What the core wants, and what that makes it want, until it is content. Inside of itself it does nothing: the outer
  // call goes on.
  void carry_out();

  void rest();  // gives the memory of its buffers back

  // Everything below `position` of the shared log is durable. The host is asked again to wait if there is more.
  void durable(LogPosition position);
  // The tablet holds entries that the core has not been told of. True: there are some, and it was told.
  bool report_applied();
  void snapshot_installed(const consensus::SnapshotInstalled& installed);
  void tell_in_memory(bool tells) { tells_in_memory_ = tells; }  // to the leader, before an entry is durable
  // Where no client waits for them, the replies to appends leave with pauses: the newest one says what all would.
  void pace_replies(bool paces) { paces_replies_ = paces; }
  Instant next_deadline() const { return std::min(core_->next_deadline(), paused_reply_ ? pause_until_ : kNever); }

 private:
  void write(const consensus::Output& out);
  void send(NodeId to, const consensus::Message& message) const;
  void send_durable(consensus::Envelope envelope);
  void send_paused();
  void record_events();

  const ReplicaState& replica_;
  LogDriverOwner& owner_;
  std::unique_ptr<consensus::ReplicatedLog> core_;
  std::array<consensus::Output, 2> outputs_;
  consensus::Output* out_ = &outputs_[0];  // what the core wants; the other one is being carried out
  bool carrying_out_ = false;
  bool tells_in_memory_ = false;
  bool paces_replies_ = false;
  std::unique_ptr<consensus::Envelope> paused_reply_;
  Instant pause_until_ = 0;
  LogIndex applied_reported_;
  consensus::EventRing events_;

  struct HandedOut {
    LogPosition position;
    WriteSeq seq;
  };
  LazyQueue<HandedOut> handed_out_;
  LazyQueue<consensus::GatedMessage> gated_;
  WriteSeq durable_seq_;
};

}  // namespace cairn::server
