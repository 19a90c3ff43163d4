// The ReplicaHost of a node's replicas. It gives them their turns and timers, and passes what they ask for to the part
// of the data plane that does it.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/zones/standby_marks.h"
#include "server/coordination/coordination.h"
#include "server/node/data_plane/read_rounds.h"

namespace cairn::server {

class WriteAdmission;

class ReplicaDriver final : DataPlanePart, public ReplicaHost {
 public:
  // The constructor only keeps the references, so their objects may be made later.
  ReplicaDriver(const DataPlanePart& part, DataPlaneHost& host, RangeStore& store, Routing& routing,
                Coordination& coordination, WriteAdmission& admission)
      : DataPlanePart(part),
        host_(host),
        store_(store),
        routing_(routing),
        coordination_(coordination),
        admission_(admission),
        read_rounds_(part, store) {}

  bool any_touched() const { return !touched_.empty() || read_rounds_.has_unsent(); }
  bool is_gathering() const { return !gathering_.empty(); }  // Writes stay unproposed until the log's write has ended.
  // Lets each replica that has had work in this iteration of the event loop propose, send and answer.
  void process_scheduled_replicas();
  void arm_deadline_timer();
  void on_log_durable(LogPosition position);
  void wake_replicas_with_range_changes();
  void find_unconfirmed_keyspaces() { unconfirmed_ = unconfirmed_keyspaces(node_.directory); }
  void expire_keys();
  void unregister_replica(Replica& replica);  // The replica is about to be destroyed.
  // Counts the replicas' changes of status, their events and their removals.
  uint64_t status_changes() const { return status_changes_; }
  ReadRounds& read_rounds() { return read_rounds_; }

  // ReplicaHost
  const Loop& loop() const override { return loop_; }
  uint32_t level() const override { return node_.level(); }
  Duration wait_for_leader() const override { return node_.options.wait_for_leader; }
  Duration wait_for_outcome() const override { return node_.options.failures.wait_for_outcome; }
  Instant leases_void_until(bool for_reads) const override;
  void confirm_round(Replica& leader, uint64_t round) override { read_rounds_.confirm(leader, round); }
  storage::SharedLog& log() override { return store_.storage().log(); }
  const consensus::LivenessView& liveness() const override { return node_; }
  void schedule_replica(Replica& replica) override;
  void await_log(Replica& replica) override { awaiting_log_.push_back(&replica); }
  std::shared_ptr<const SubscriberCounts> audience() const override {
    return coordination_.pub_sub().shared_audience();
  }
  void send_notices(RangeId range, const ReplyAddress& origin, Notices notices) override {
    coordination_.pub_sub().distribute_notices(range, origin, std::move(notices));
  }
  bool takes_messages() const override { return !coordination_.pub_sub().is_any_peer_congested(); }
  void send_consensus_message(NodeId to, RangeId range, ReplicaId from, ReplicaId to_replica,
                              const consensus::Message& message) override;
  void maintain_indexes(RangeId range, bool with_full_pass) override;
  void schedule_feed_publishing(RangeId range, bool maintains_stream) override;
  void status_changed(Replica& replica) override;
  void schedule_snapshot_transfer(Replica& replica, const consensus::NeedSnapshot& need) override;
  void applied(Replica& /*system*/, std::string_view operations) override;
  void snapshot_replica_at_marker(Replica& replica, uint64_t cut) override;
  void block_writes_if_metadata_lags(Replica& replica, LogIndex system_index) override;
  void apply_range_split(Replica& replica, const sharding::RangeDescriptor& order,
                         const storage::AppliedPosition& at) override;
  void request(std::string_view encoded, const ReplyTarget& target) override { host_.request(encoded, target); }
  void log_consensus_event(Replica& replica, const consensus::Event& event) override;
  void schedule_replica_repair(Replica& replica, const Error& error) override;
  ReplicaReplies& replies() override { return routing_.router(); }
  ReplicaAdmission& admission() override;
  ReplicaMetrics& metrics() override { return counters_.replica; }
  ConvergentRowSteps& row_steps() override;

 private:
  void advance_and_report_range_change(Replica& replica);
  bool would_overtake_metadata(NodeId to, RangeId range, const consensus::Message& message) const;

  DataPlaneHost& host_;
  RangeStore& store_;
  Routing& routing_;
  Coordination& coordination_;
  WriteAdmission& admission_;
  ReadRounds read_rounds_;
  uint64_t status_changes_ = 0;
  ZoneByKeyspace unconfirmed_;
  std::vector<RangeId> touched_;
  std::set<RangeId> gathering_;  // The effects of these ranges are proposed when the running log write is done.
  std::vector<Replica*> awaiting_log_;
  std::set<std::pair<Instant, RangeId>> deadlines_;
  std::map<RangeId, Instant> deadline_of_;
  TimerId deadline_timer_ = 0;
  Instant deadline_armed_ = kNever;
  // The planned moves, splits and merges, by range and serial number, that were just reported as carried out.
  std::set<std::pair<RangeId, uint64_t>> told_;
  bool expiring_ = false;  // A timer will call expire_keys().
  RangeId expired_last_;   // The next pass of expire_keys() begins after this range.
};

}  // namespace cairn::server
