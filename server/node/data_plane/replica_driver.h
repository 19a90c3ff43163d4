// The ReplicaHost of a node's replicas. It gives them their turns and timers, and passes what they ask for to the part
// of the data plane that does it.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/coordination/cache/size_limits.h"
#include "server/coordination/shared/cluster_pub_sub.h"
#include "server/node/data_plane/write_admission.h"

namespace cairn::server {

class CutImages;
class IndexMaintenance;
class Snapshots;

class ReplicaDriver final : DataPlanePart, public ReplicaHost {
 public:
  ReplicaDriver(const DataPlanePart& part, DataPlaneHost& host, NodeStorage& storage, Ranges& ranges,
                WriteAdmission& admission, RangeRouter& range_router, ClusterPubSub& pub_sub,
                ConvergentRanges& convergent, Snapshots& snapshots, SplitsAndMerges& splits_and_merges,
                ReplicaRepairs& repairs, IndexMaintenance& index_maintenance, CutImages& cut_images,
                SystemRowStore& system_rows)
      : DataPlanePart(part),
        host_(host),
        storage_(storage),
        ranges_(ranges),
        admission_(admission),
        range_router_(range_router),
        pub_sub_(pub_sub),
        convergent_(convergent),
        snapshots_(snapshots),
        splits_and_merges_(splits_and_merges),
        repairs_(repairs),
        index_maintenance_(index_maintenance),
        cut_images_(cut_images),
        size_limits_(part, ranges, range_router, system_rows) {}

  bool any_touched() const { return !touched_.empty(); }
  // Lets each replica that has had work in this iteration of the event loop propose, send and answer.
  void end_turns();
  void arm_deadline_timer();
  void on_log_durable(LogPosition position);
  void touch_those_with_orders();
  void expire_keys();
  SizeLimits& size_limits() { return size_limits_; }
  void forget(Replica& replica);  // The replica is about to be destroyed.
  // Counts the replicas' changes of status, their events and their removals.
  uint64_t status_changes() const { return status_changes_; }

  // ReplicaHost
  const Loop& loop() const override { return loop_; }
  uint32_t level() const override { return node_.level(); }
  Duration wait_for_leader() const override { return node_.options.wait_for_leader; }
  storage::SharedLog& log() override { return storage_.log(); }
  const consensus::LivenessView& liveness() const override { return node_; }
  void touch(Replica& replica) override;
  void await_log(Replica& replica) override { awaiting_log_.push_back(&replica); }
  std::shared_ptr<const SubscriberCounts> audience() const override { return pub_sub_.shared_audience(); }
  void send_notices(RangeId range, NodeId client_node, Notices notices) override {
    pub_sub_.send(range, client_node, std::move(notices));
  }
  bool takes_messages() const override { return !pub_sub_.congested(); }
  void send(NodeId to, RangeId range, ReplicaId from, ReplicaId to_replica, const consensus::Message& message) override;
  void deliver(const ReplyTarget& target, std::string_view reply) override { range_router_.deliver(target, reply); }
  void still_queued(const ReplyTarget& target) override { range_router_.peer_commands().still_queued(target); }
  void redispatch(const CommandCall& call, RangeId range) override { range_router_.redispatch(call, range); }
  void hold_behind(const ReplyTarget& script, RangeId range) override { range_router_.hold_behind(script, range); }
  void doubt(const CommandCall& call, RangeId range, const InDoubtWrite& doubt, std::string reply) override {
    range_router_.doubt(call, range, doubt, std::move(reply));
  }
  void maintain_indexes(RangeId range, bool all) override;
  void status_changed(Replica& replica) override;
  void need_snapshot(Replica& replica, const consensus::NeedSnapshot& need) override;
  void applied(Replica& /*system*/, std::string_view operations) override { host_.system_applied(operations); }
  void marked(Replica& replica, uint64_t cut) override;
  void split(Replica& replica, const sharding::RangeDescriptor& order, const storage::AppliedPosition& at) override;
  void request(std::string_view encoded, const ReplyTarget& target) override { host_.request(encoded, target); }
  void event(Replica& replica, const consensus::Event& event) override;
  void replica_failed(Replica& replica, const Error& error) override;
  bool has_room() const override { return admission_.has_room(); }
  DeletionRoom deletion_room() const override { return admission_.deletion_room(); }
  bool has_memory_for_large() const override { return admission_.has_memory_for_large(); }
  bool has_memory() const override { return admission_.has_memory(); }
  bool admits_writes(Replica& replica) override;
  void wrote(Replica& replica, size_t bytes) override;
  ReplicaMetrics& metrics() override { return counters_.replica; }
  ConvergentRowSteps& row_steps() override;

 private:
  void pursue_order(Replica& replica);

  DataPlaneHost& host_;
  NodeStorage& storage_;
  Ranges& ranges_;
  WriteAdmission& admission_;
  RangeRouter& range_router_;
  ClusterPubSub& pub_sub_;
  ConvergentRanges& convergent_;
  Snapshots& snapshots_;
  SplitsAndMerges& splits_and_merges_;
  ReplicaRepairs& repairs_;
  IndexMaintenance& index_maintenance_;
  CutImages& cut_images_;
  SizeLimits size_limits_;
  uint64_t status_changes_ = 0;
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
