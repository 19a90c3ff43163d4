// One node of a cluster, without sockets and threads. It keeps what exists once: identity, directory, links and the
// duties of group 0. Its data plane has the data and the clients. The daemon and the simulator run this same object.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/disk_keeper.h"
#include "server/node/duties/leadership_transfers.h"
#include "server/node/duties/link_driver.h"
#include "server/node/duties/link_waker.h"
#include "server/node/duties/memory_governor.h"
#include "server/node/duties/network_monitor.h"
#include "server/node/duties/node_health_monitor.h"
#include "server/node/duties/outcome_monitor.h"
#include "server/node/duties/path_prober.h"
#include "server/node/duties/planner_driver.h"
#include "server/node/duties/range_stats_reporter.h"
#include "server/node/duties/readiness_check.h"
#include "server/node/duties/scrub_scheduler.h"
#include "server/node/duties/sentinel_monitor.h"
#include "server/node/membership/bootstrap_check.h"
#include "server/node/membership/cluster_join.h"
#include "server/node/membership/quorum_loss_recovery.h"
#include "server/node/node_admin.h"

namespace cairn::server {

// Thread safety: on the range loop. The node and its data plane call each other directly.
class Node final : private DataPlaneHost {
 public:
  Node(const NodeEnvironment& env, NodeOptions options);
  ~Node() override {
    loop_.stop();
    state_.memory->drop_waiting();
  }

  // Reads IDENTITY, logs and manifests. Joins or bootstraps if the directory is new. The loops may run before or after.
  // Requires: for a directory that needs_migration(), check_peers_before_migration() has agreed.
  // Errors: kInUse (directory), kCorruption, kInvalidArgument (neither data nor bootstrap nor join).
  Result<void> start();

  // Hands leadership over; `done` when nothing is led here any more or `limit` has passed.
  void drain(Duration limit, Task done);
  // Flushes the tablets in the background; `done` when all are through or `limit` has passed.
  void flush_all(Duration limit, Task done);
  // Peers send no more commands, and have the answers to those that they have sent; `done` then, or after `limit`.
  void leave(Duration limit, Task done);
  void stop();  // last call: no more replies, the link relinquishes

  DataPlane& data_plane() const { return part_.data_plane(); }
  const auto& replicas() const { return data_plane_.replicas(); }

  // The link's side; null until the node has an identity.
  LinkDriver* links() { return links_.get(); }
  // Called once the node id is known, and again when its level has risen: `identity` for handshakes.
  std::function<void(const Identity& identity)> on_identity;
  // Called once if the node has been decommissioned: the shell stops it in order. Unset: that is fatal.
  std::function<void()> on_removed;
  // Called once, when the cluster has all its initial nodes and can name cluster ports: the shell opens one, and
  // returns the address to advertise, or nothing. Unset: the node's record stands.
  std::function<std::string(const Directory& directory, NodeId self)> open_cluster_port;
  // Appends those fields of a section of INFO that only the shell knows (memory, cpu, connections).
  std::function<void(std::string_view section, InfoFields& fields)> extend_info;

  BootstrapCheck& bootstrap_check() { return bootstrap_check_; }
  NodeAdmin& admin() { return admin_; }
  MemoryGovernor& memory() { return memory_; }
  MemoryBudget& memory_budget() const { return *state_.memory; }
  const Identity& identity() const { return state_.identity; }
  const NodeOptions& options() const { return state_.options; }
  const Directory& directory() const { return state_.directory; }
  const NodeHealthMonitor& health() const { return health_; }
  const ClusterJoin& joining() const { return joining_; }
  std::vector<PeerView> peers() const;
  bool draining() const { return state_.draining; }
  bool has_room() const {
    return data_plane_.admission().has_room();
  }  // False: writes are refused because the disk is full
  const DiskKeeper& disk() const { return disk_; }
  const ReadinessCheck& readiness() const { return readiness_; }
  // Whether /readyz answers 200: see ReadinessCheck. `why` (may be null) gets what is missing.
  bool ready(std::string* why) const;
  // For the status: every local range has a leader, and group 0 has all its voters. Certificates do not count here.
  bool cluster_ready(std::string* why) const;

  // Requires: only settings that may change in a running node differ.
  void reconfigure(const config::NodeSettings& settings);
  void report_config(ConfigFacts facts) { health_.set_and_broadcast_config(std::move(facts)); }

 private:
  // DataPlaneHost
  void request(std::string_view encoded, const ReplyTarget& target) override { planner_.request(encoded, target); }
  void system_applied(std::string_view operations) override;
  void system_replaced() override;
  uint64_t new_session_id() override { return next_session_++; }
  std::optional<TempBytes> claim_disk(uint64_t bytes, storage::DiskUse use) override { return disk_.claim(bytes, use); }
  bool make_room() override { return disk_.make_room(); }
  uint64_t room_without(uint64_t freed) const override { return disk_.room_without(freed); }
  void hear_links() override;
  void connection_lost(NodeId peer, Channel channel) override {
    prober_.connection_lost(peer, channel);
    if (channel == Channel::kData) sentinel_.on_connection_lost(peer);
  }
  Topology topology() const override;
  InfoSections info_sections(Argv wanted) const override;
  void on_health(const PeerIdentity& from, std::string_view frame) override;
  void on_probe(const PeerIdentity& from, std::string_view frame) override { prober_.on_frame(from, frame); }
  void on_leaving(const PeerIdentity& from, std::string_view frame) override;
  void on_range_facts(const PeerIdentity& from, std::string_view frame) override {
    reports_.on_frame(from.node, frame);
  }
  void on_cluster_client(std::string_view frame) override;
  void on_call(std::string request, Transport::CallDone done) override { joining_.serve(request, std::move(done)); }

  // node.cc
  void tick();
  void on_liveness(const PeerReport& report);

  // node_start.cc
  Result<void> open_storage();
  Result<void> adopt_identity();
  void load_directory();
  void directory_changed();

  static constexpr double kPicoseconds = 1000;  // of a nanosecond
  const DataPlaneEnvironment env_;
  const LinkDriver::Environment link_env_;
  NodeState state_;
  Loop loop_{env_, state_.time};
  const NodePart part_{loop_, env_, state_, data_plane_};
  BootstrapCheck bootstrap_check_{part_, joining_};
  ClusterJoin joining_{part_, bootstrap_check_, planner_, links_, [this] { return adopt_identity(); }};
  LinkWaker link_waker_{part_, links_};
  PathProber prober_{part_, links_};
  NetworkMonitor network_{part_, links_};
  OutcomeMonitor outcomes_{part_};
  NodeHealthMonitor health_{part_};
  ReadinessCheck readiness_{part_, health_};
  RangeStatsReporter reports_{part_, health_};
  PlannerDriver planner_{part_, health_, reports_};
  LeadershipTransfers leaderships_{part_, health_};
  ScrubScheduler scrubs_{part_};
  MemoryGovernor memory_{part_};
  SentinelMonitor sentinel_{part_, health_, planner_};
  QuorumLossRecovery recovery_{part_, planner_, joining_};
  NodeAdmin admin_{part_, *this, health_, reports_, planner_, scrubs_, recovery_};
  bool removed_ = false;
  bool ticked_ = false;  // since the links have last asked
  std::unique_ptr<storage::FileLock> lock_;
  DiskKeeper disk_{part_};
  DataPlane data_plane_;
  std::unique_ptr<LinkDriver> links_;
  std::set<std::string, std::less<>> rows_since_load_;  // rows applied while the directory is being loaded
  std::map<NodeId, uint64_t> reachable_since_ms_;       // since 1970
  uint64_t next_session_ = 1;
  struct ClockNews {
    std::optional<std::string> text;
    Instant log_at = 0;
  };
  ClockNews clock_news_;
};

}  // namespace cairn::server
