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
#include "consensus/replicated_log.h"

namespace cairn::server {

class ReplicaHost;

// What the rest of the replica does with the decisions of the core.
class LogDriverOwner {
 public:
  virtual ~LogDriverOwner() = default;
  virtual void core_changed() = 0;  // role, term, leader or configuration
  virtual void committed(const std::vector<consensus::Entry>& entries) = 0;
  virtual void read_ready(const consensus::ReadReady& ready) = 0;
  virtual void need_snapshot(const consensus::NeedSnapshot& need) = 0;
  virtual void happened(const consensus::Event& event) = 0;
  virtual void await_log() = 0;  // durable() shall be called when more of the log is durable
  virtual LogIndex applied() const = 0;
};

// Thread safety: on the range loop.
class LogDriver {
 public:
  LogDriver(ReplicaHost& host, LogDriverOwner& owner, RangeId range, ReplicaId id,
            std::unique_ptr<consensus::ReplicatedLog> core)
      : host_(host),
        owner_(owner),
        range_(range),
        id_(id),
        core_(std::move(core)),
        applied_reported_(owner.applied()) {}

  const consensus::ReplicatedLog& core() const { return *core_; }

  // An input for the core. Call carry_out() afterwards.
  void give(const consensus::Input& input);
  // The same, and its answer. False: certainly not in the log.
  std::optional<consensus::ProposalResult> propose(Instant now, const consensus::Propose& proposal);
  // What the core wants, and what that makes it want, until it is content. Inside of itself it does nothing: the outer
  // call goes on.
  void carry_out();

  void rest();  // gives the memory of its buffers back

  // Everything below `position` of the shared log is durable. True: something that the core waits for. The owner is
  // asked again to wait if there is more.
  bool durable(LogPosition position);
  // The tablet holds entries that the core has not been told of. True: there are some, and it was told.
  bool report_applied();
  void snapshot_installed() { applied_reported_ = owner_.applied(); }  // which says it by an input of its own
  void tell_in_memory(bool tells) { tells_in_memory_ = tells; }        // to the leader, before an entry is durable
  // Where no client waits for them, the replies to appends leave with pauses: the newest one says what all would.
  void pace_replies(bool paces) { paces_replies_ = paces; }
  Instant next_deadline() const { return std::min(core_->next_deadline(), paused_reply_ ? pause_until_ : kNever); }

 private:
  void write(const consensus::Output& out);
  void send_durable(consensus::Envelope envelope);
  void send_paused();

  ReplicaHost& host_;
  LogDriverOwner& owner_;
  const RangeId range_;
  const ReplicaId id_;
  std::unique_ptr<consensus::ReplicatedLog> core_;
  std::array<consensus::Output, 2> outputs_;
  consensus::Output* out_ = &outputs_[0];  // what the core wants; the other one is being carried out
  bool carrying_out_ = false;
  bool tells_in_memory_ = false;
  bool paces_replies_ = false;
  std::unique_ptr<consensus::Envelope> paused_reply_;
  Instant pause_until_ = 0;
  LogIndex applied_reported_;

  struct HandedOut {
    LogPosition position;
    WriteSeq seq;
  };
  LazyQueue<HandedOut> handed_out_;
  LazyQueue<consensus::GatedMessage> gated_;
  WriteSeq durable_seq_;
};

}  // namespace cairn::server
