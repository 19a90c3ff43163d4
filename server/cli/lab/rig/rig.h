// A cluster of child processes on loopback, with the switches that disturb it. The demo and the benchmarks use it.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/executor.h"
#include "server/cli/lab/rig/demo_files.h"
#include "server/cli/lab/rig/node_process.h"
#include "server/cli/lab/rig/peer_relay.h"
#include "server/cli/parts/http_client.h"

namespace cairn::server {

class EventLoop;

struct RigNode {
  DemoNode place;
  uint64_t number = 0;  // in its cluster
  NodeProcess process = {};
  std::unique_ptr<PeerRelay> relay = {};  // null: this is no lab
};

enum class NodeSwitch : uint8_t { kKill, kPause, kResume, kStart };

int rig_exit_code(const Error& error);

// Thread safety: none. Its loop, and so the relays, run only inside run_until().
class Rig {
 public:
  using Tell = std::function<void(const RigNode&)>;
  // `files` are prepared, and outlive it. From now on SIGINT and SIGTERM only set interrupted().
  explicit Rig(const DemoFiles& files, Tell ended = {});
  ~Rig();  // kills the nodes that are left
  Rig(const Rig&) = delete;
  Rig& operator=(const Rig&) = delete;

  // One after the other joins, so that the first one is node 1 of the cluster, and so on. It stops early at a signal,
  // or if a node ends.
  Result<void> start(const Tell& started = {});
  void stop();  // asks all nodes to end, and waits some seconds for that

  // False: the limit has passed, or a signal has come.
  bool run_until(const std::function<bool()>& condition, Duration limit = kNever);
  bool run_for(Duration time);
  static bool interrupted();

  // These tell what they have done. kNotFound: no such node; kUnavailable: not in its present state.
  Result<std::string> switch_node(NodeSwitch what, uint64_t number);
  Result<std::string> change_links(const LinkChange& change);

  // Calls the admin API of a node on another thread, because the answer may need the relays.
  void ask(const RigNode& node, HttpCall call, std::function<void(HttpAnswer)> done);
  HttpAnswer ask(const RigNode& node, HttpCall call);

  const std::vector<RigNode>& nodes() const { return nodes_; }
  const RigNode* first_dead() const;  // of those that were started; null: none
  const LinkRules& links() const { return links_; }
  Instant now() const;
  EventLoop& loop();
  Executor& executor();
  boost::asio::io_context& context();

 private:
  struct Runtime;
  Result<void> spawn(RigNode& node);
  void disconnect(RigNode& node);
  void watch();
  void turn();

  const DemoFiles& files_;
  Tell ended_;
  std::unique_ptr<Runtime> runtime_;
  LinkRules links_;
  std::vector<RigNode> nodes_;
};

}  // namespace cairn::server
