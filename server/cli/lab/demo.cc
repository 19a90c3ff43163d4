#include "server/cli/lab/demo.h"

#include <fmt/format.h>

#include <algorithm>
#include <csignal>
#include <cstdio>

#include "server/cli/lab/lab_server.h"
#include "server/cli/lab/rig/lab_cluster.h"
#include "server/daemon/daemon.h"

namespace cairn::server {
namespace {

constexpr Duration kDemoPatience = 10 * kSecond;  // before it says what it waits for

void say(const std::string& line) {
  std::puts(line.c_str());
  std::fflush(stdout);
}

int refuse_demo(const Error& error) {
  std::fprintf(stderr, "cairnd demo: %s\n", error.message.c_str());
  return rig_exit_code(error);
}

void introduce_node(const RigNode& node) {
  say(fmt::format("node {}   {}://{}   admin http://{}   {}pid {}", node.number, node.place.tls ? "rediss" : "redis",
                  node.place.client, node.place.admin, node.place.site.empty() ? "" : "site " + node.place.site + "   ",
                  node.process.pid()));
}

void tell_ending(const RigNode& node) {
  say(fmt::format("node {} (pid {}) ended: {}", node.number, node.process.pid(), node.process.ending()));
}

void suggest_first_steps(const DemoClusterDirectory& files, const LabCluster& rig) {
  const unsigned port = files.port();
  const size_t nodes = rig.nodes().size();
  const char* fate = files.options().ephemeral ? " (removed at the end)" : "";
  say(fmt::format("data in {}{}", files.dir().string(), files.resumed() ? " (resumed)" : fate));
  const std::string& authority = files.ca_file();
  if (!authority.empty()) say("clients need TLS, and the CA " + authority);
  say(fmt::format("try: redis-cli {0}-p {1} set hello world; redis-cli {0}-p {2} get hello",
                  authority.empty() ? "" : "--tls --cacert " + authority + " ", port, port + nodes - 1));
  if (files.options().lab) {
    say(fmt::format("then: cairnd lab kill {}{} and read it again; Ctrl-C ends all", rig.nodes()[0].number,
                    port == kDemoPort ? "" : fmt::format(" --port {}", port)));
  } else if (nodes > 2) {
    say(fmt::format("then: kill -9 {} and read it again; Ctrl-C ends all", rig.nodes()[0].process.pid()));
  }
}

// Until a write has gone through each node. False: a signal has come, or a node has ended.
bool wait_for_writes(LabCluster& rig) {
  std::vector<const RigNode*> waiting;
  for (const RigNode& node : rig.nodes()) waiting.push_back(&node);
  Instant tell_at = rig.now() + kDemoPatience;
  while (rig.first_dead() == nullptr) {
    std::erase_if(waiting, [&](const RigNode* node) {
      return rig.ask(*node, {.address = {}, .method = "POST", .path = "/v1/probe?only_ranges"}).status == 200;
    });
    if (waiting.empty()) return true;
    if (rig.now() > tell_at) {
      tell_at = kNever;
      for (const RigNode* node : waiting) {
        say(fmt::format("still waiting for node {}: see http://{}/readyz and {}", node->number, node->place.admin,
                        node->place.log));
      }
    }
    if (!rig.run_for(20 * kMillisecond)) break;
  }
  return false;
}

int watch_demo(DemoClusterDirectory& files, LabCluster& rig) {
  if (const auto started = rig.start(introduce_node); !started) return refuse_demo(started.error());
  if (rig.first_dead() == nullptr && !LabCluster::interrupted()) suggest_first_steps(files, rig);
  if (LabCluster::interrupted() || !wait_for_writes(rig)) {
    const RigNode* dead = rig.first_dead();
    if (dead == nullptr) return kExitClean;
    std::fprintf(stderr, "cairnd demo: node %s ended before the cluster was ready; its log is %s\n",
                 std::to_string(dead->number).c_str(), dead->place.log.c_str());
    return dead->process.exit_code() == 0 ? kExitRunTime : dead->process.exit_code();
  }
  std::optional<LabServer> lab;
  if (files.options().lab) {
    const std::string address = on_loopback(files.port() + kDemoLabPorts);
    lab.emplace(rig, files, say);
    if (const auto listening = lab->listen(address); !listening) return refuse_demo(listening.error());
    say(fmt::format("lab: http://{}/", address));
  }
  say("READY");
  rig.run_until([&] {
    return !lab && std::ranges::none_of(rig.nodes(), [](const RigNode& node) { return node.process.exists(); });
  });
  if (lab) lab->close();
  rig.stop();  // while the lab's last answers can still be given
  return kExitClean;
}

}  // namespace

int run_demo(const DemoOptions& options) {
  (void)std::signal(SIGPIPE, SIG_IGN);  // The nodes go on when the reader of the output ends.
  DemoClusterDirectory files(options);
  if (const auto prepared = files.prepare(); !prepared) return refuse_demo(prepared.error());
  LabCluster rig(files, tell_ending);
  const int code = watch_demo(files, rig);
  rig.stop();
  return code;
}

}  // namespace cairn::server
