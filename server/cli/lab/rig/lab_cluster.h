// A cluster of child processes on loopback, with controls that inject faults. The demo and the benchmarks use it.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/executor.h"
#include "server/cli/lab/rig/demo_cluster_directory.h"
#include "server/cli/lab/rig/fault_injecting_proxy.h"
#include "server/cli/lab/rig/node_process.h"
#include "server/cli/parts/http_client.h"

namespace cairn::server {

class EventLoop;

struct RigNode {
  DemoNode place;
  uint64_t number = 0;  // The node's id in its cluster.
  NodeProcess process = {};
  std::unique_ptr<FaultInjectingProxy> relay = {};  // Null unless the cluster can inject link faults.
};

inline constexpr size_t kLabCallsMax = 16;  // The page of a lab has at most this many calls to nodes under way.

enum class NodeSwitch : uint8_t { kKill, kPause, kResume, kStart };

int rig_exit_code(const Error& error);

// Runs the nodes of a local test cluster. Thread safety: none. Its event loop, and so the fault-injecting proxies, run
// only inside run_until().
class LabCluster {
 public:
  using Tell = std::function<void(const RigNode&)>;
  // `files` are prepared, and outlive it. From now on SIGINT and SIGTERM only set interrupted().
  explicit LabCluster(const DemoClusterDirectory& files, Tell ended = {});
  ~LabCluster();  // Kills the nodes that are left.
  LabCluster(const LabCluster&) = delete;
  LabCluster& operator=(const LabCluster&) = delete;

  // Starts the nodes one after the other, so that the first becomes node 1 of the cluster, and so on. It stops early at
  // a signal, or if a node ends.
  Result<void> start(const Tell& started = {});
  void stop();  // asks all nodes to end, and waits some seconds for that

  // Both return false if a signal has come, and run_until() also if its limit has passed.
  bool run_until(const std::function<bool()>& condition, Duration limit = kNever);
  bool run_for(Duration time);
  static bool interrupted();

  // Both return a line on what they have done. They fail with kNotFound if there is no such node, and with kUnavailable
  // if its present state does not allow the change.
  Result<std::string> apply_node_process_action(NodeSwitch what, uint64_t number);
  Result<std::string> apply_link_fault_change(const LinkChange& change);
  // Starts one more node of a lab. `files` are those of the constructor. `done` runs once: when the node has joined the
  // cluster, or after some seconds.
  using Added = std::function<void(Result<std::string>)>;
  void add_node(DemoClusterDirectory& files, Added done);

  // Calls the admin API of a node on another thread, because the answer may depend on the proxies that this thread
  // runs.
  void call_admin_api_async(const RigNode& node, HttpCall call, std::function<void(HttpAnswer)> done);
  HttpAnswer ask(const RigNode& node, HttpCall call);

  const std::vector<RigNode>& nodes() const { return nodes_; }
  const RigNode* first_dead() const;  // Returns the first node that was started and has died, or null.
  const LinkFaultRules& links() const { return links_; }
  Instant now() const;
  EventLoop& loop();
  Executor& executor();
  boost::asio::io_context& context();

 private:
  struct Runtime;
  void register_node(const DemoNode& place, uint64_t number);
  void await_join(Instant answer_by, Added done);
  Result<void> spawn_node_process(RigNode& node);
  void close_proxied_connections(RigNode& node);
  void poll_node_processes();
  void run_ready_handlers();

  const DemoClusterDirectory& files_;
  Tell ended_;
  std::unique_ptr<Runtime> runtime_;
  LinkFaultRules links_;
  std::vector<RigNode> nodes_;
  bool joining_ = false;  // The last node was added, and has no number of the cluster yet.
};

}  // namespace cairn::server
