#include "server/cli/lab/rig/lab_cluster.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <atomic>
#include <csignal>

#include "base/random.h"
#include "server/cli/lab/rig/demo_logins.h"
#include "server/cluster/state/identity.h"
#include "server/daemon/daemon.h"
#include "server/runtime/background_pool.h"
#include "server/runtime/event_loop.h"
#include "storage/io/real_file_system.h"

namespace cairn::server {
namespace {

constexpr Duration kWatchEvery = 50 * kMillisecond;
constexpr Duration kStopLimit = 6 * kSecond;
constexpr unsigned kLabCompactionScale = 1024;  // A few MiB in a lab fill as many levels as a few GiB do elsewhere.

std::atomic<bool> g_interrupted = false;
void set_interrupted_flag(int /*signal*/) { g_interrupted = true; }

// Reads the node's id from its data directory. Returns 0 if it has not joined yet.
uint64_t stored_node_id(const DemoNode& node) {
  const auto disk = storage::make_real_file_system();
  SeededRandom unused(0);  // Needed only if the directory has no identity yet.
  bool fresh = false;
  const auto identity = load_identity(*disk, node.data_dir, unused, &fresh);
  return identity ? identity->node.value : 0;
}

}  // namespace

int rig_exit_code(const Error& error) {
  if (error.code == ErrorCode::kInUse) return kExitInUse;
  return error.code == ErrorCode::kInvalidArgument ? kExitConfiguration : kExitRunTime;
}

struct LabCluster::Runtime {
  explicit Runtime(size_t threads) : callers(threads, 0) {}
  RealClock clock;
  EventLoop loop{clock};
  BackgroundPool callers;
};

LabCluster::LabCluster(const DemoClusterDirectory& files, Tell ended)
    : files_(files),
      ended_(std::move(ended)),
      runtime_(std::make_unique<Runtime>(files.options().lab ? kLabNodesMax + kLabCallsMax : 2)) {
  struct sigaction action {};
  action.sa_handler = set_interrupted_flag;
  ::sigaction(SIGINT, &action, nullptr);
  ::sigaction(SIGTERM, &action, nullptr);
  for (const DemoNode& place : files.nodes()) register_node(place, nodes_.size() + 1);
  poll_node_processes();
}

void LabCluster::register_node(const DemoNode& place, uint64_t number) {
  const size_t i = nodes_.size();
  nodes_.push_back({.place = place, .number = number});
  if (!files_.options().lab) return;
  nodes_[i].relay = std::make_unique<FaultInjectingProxy>(context(), runtime_->clock, [this, i](uint64_t dialler) {
    const uint64_t own = nodes_[i].number;
    return FaultInjectingProxy::Ways{links_.faults_between(dialler, own), links_.faults_between(own, dialler)};
  });
}

LabCluster::~LabCluster() {
  for (RigNode& node : nodes_) node.process.kill();
  for (RigNode& node : nodes_) node.process.wait_for_end();
}

Instant LabCluster::now() const { return runtime_->clock.now(); }
EventLoop& LabCluster::loop() { return runtime_->loop; }
Executor& LabCluster::executor() { return runtime_->loop; }
boost::asio::io_context& LabCluster::context() { return runtime_->loop.context(); }
bool LabCluster::interrupted() { return g_interrupted; }

void LabCluster::poll_node_processes() {
  for (RigNode& node : nodes_) {
    if (!node.process.poll_for_exit()) continue;
    close_proxied_connections(node);
    if (ended_) ended_(node);
  }
  executor().run_after(kWatchEvery, [this] { poll_node_processes(); });
}

void LabCluster::run_ready_handlers() {
  constexpr int kHandlersAtOnce = 64;
  context().run_one();
  for (int i = 1; i < kHandlersAtOnce && context().poll_one() != 0; ++i) {
  }
}

bool LabCluster::run_until(const std::function<bool()>& condition, Duration limit) {
  const Instant end = limit == kNever ? kNever : now() + limit;
  const TimerId alarm = limit == kNever ? 0 : executor().run_after(limit, [] {});
  bool met = false;
  while (!interrupted() && !(met = condition()) && now() < end) run_ready_handlers();
  executor().cancel(alarm);
  return met;
}

bool LabCluster::run_for(Duration time) {
  run_until([] { return false; }, time);
  return !interrupted();
}

// The configuration files do not mention the proxies, so one directory works for both a lab and a plain demo.
Result<void> LabCluster::spawn_node_process(RigNode& node) {
  std::vector<std::string> arguments = {"start", "--config", node.place.file};
  if (&node == nodes_.data()) {
    arguments.insert(arguments.end(), {"--bootstrap", "--initial-nodes", std::to_string(nodes_.size())});
  } else {
    // Any earlier node can admit this one. With only the first, no node could be added while that one is dead.
    std::vector<std::string_view> earlier;
    for (const RigNode* other = nodes_.data(); other != &node; ++other) earlier.emplace_back(other->place.peer);
    arguments.insert(arguments.end(), {"--join", fmt::to_string(fmt::join(earlier, ","))});
  }
  if (node.place.memory_budget != 0) arguments.push_back("--memory.budget=" + std::to_string(node.place.memory_budget));
  if (!node.relay) return node.process.start(arguments, SIGTERM);
  arguments.insert(arguments.end(),
                   {"--peer.listen=" + node.place.behind_relay, "--peer.advertise=" + node.place.peer});
  arguments.push_back(fmt::format("--storage.compaction_scale={}", kLabCompactionScale));
  CAIRN_TRY_VOID(node.relay->start_listening(node.place.peer, node.place.behind_relay));
  return node.process.start(arguments, SIGKILL);  // SIGKILL also ends a paused node.
}

Result<void> LabCluster::start(const Tell& started) {
  for (RigNode& node : nodes_) {
    CAIRN_TRY_VOID(spawn_node_process(node));
    uint64_t number = 0;
    while ((number = stored_node_id(node.place)) == 0 && first_dead() == nullptr && run_for(2 * kMillisecond)) {
    }
    if (number != 0) node.number = number;
    links_.add_node(node.number, node.place.site);
    if (started) started(node);
    if (number == 0 || interrupted()) break;
  }
  return {};
}

void LabCluster::stop() {
  ended_ = {};
  // The nodes need working links to shut down cleanly.
  (void)apply_link_fault_change({.kind = LinkChange::Kind::kHeal});
  for (RigNode& node : nodes_) node.process.terminate();
  const Instant end = now() + kStopLimit;
  while (now() < end && std::ranges::any_of(nodes_, [](const RigNode& node) { return node.process.exists(); }))
    run_ready_handlers();
}

const RigNode* LabCluster::first_dead() const {
  const auto dead = std::ranges::find_if(nodes_, [](const RigNode& node) {
    return node.process.pid() != 0 && node.process.state() == NodeProcess::State::kDead;
  });
  return dead == nodes_.end() ? nullptr : &*dead;
}

void LabCluster::close_proxied_connections(RigNode& node) {
  if (!node.relay) return;
  node.relay->close();
  for (RigNode& other : nodes_) other.relay->close_connections_from(node.number);
}

Result<std::string> LabCluster::apply_node_process_action(NodeSwitch what, uint64_t number) {
  using State = NodeProcess::State;
  const auto node = std::ranges::find(nodes_, number, &RigNode::number);
  if (node == nodes_.end()) {
    std::vector<uint64_t> known;
    for (const RigNode& one : nodes_) known.push_back(one.number);
    return Error{ErrorCode::kNotFound,
                 fmt::format("there is no node {}; the nodes are {}", number, fmt::join(known, ", "))};
  }
  const State state = node->process.state();
  const auto done = [&](std::string_view verb) {
    return fmt::format("{} node {} (pid {})", verb, number, node->process.pid());
  };
  if (what == NodeSwitch::kKill && state != State::kDead) {
    node->process.kill();
    close_proxied_connections(*node);
    return done("killed");
  }
  if (what == NodeSwitch::kPause && state == State::kRunning) {
    node->process.pause();
    return done("paused");
  }
  if (what == NodeSwitch::kResume && state == State::kPaused) {
    node->process.resume();
    return done("resumed");
  }
  if (what == NodeSwitch::kStart && state == State::kDead) {
    CAIRN_TRY_VOID(spawn_node_process(*node));
    return done("started");
  }
  const char* why = state == State::kRunning  ? "is running already"
                    : state == State::kPaused ? "is paused: resume it first"
                                              : "is dead: start it first";
  return Error{ErrorCode::kUnavailable, fmt::format("node {} {}", number, why)};
}

void LabCluster::add_node(DemoClusterDirectory& files, Added done) {
  constexpr Duration kJoinAwaited = 5 * kSecond;
  if (joining_) return done(Error{ErrorCode::kUnavailable, "the node that was added last has not joined yet"});
  const Result<DemoNode> place = files.create_config_for_new_node();
  if (!place) return done(place.error());
  register_node(*place, std::ranges::max_element(nodes_, {}, &RigNode::number)->number + 1);
  const Result<void> spawned = spawn_node_process(nodes_.back());
  joining_ = true;
  if (!spawned) std::exchange(done, {})(spawned.error());
  await_join(now() + kJoinAwaited, std::move(done));
}

// The number of the last node is a guess until the cluster has given it one, for somebody may have added one by hand.
void LabCluster::await_join(Instant answer_by, Added done) {
  RigNode& node = nodes_.back();
  if (const uint64_t number = stored_node_id(node.place); number != 0) {
    node.number = number;
    links_.add_node(number, node.place.site);
    joining_ = false;
    if (done) done(fmt::format("added node {} (pid {})", number, node.process.pid()));
    return;
  }
  if (done && now() >= answer_by)
    std::exchange(done, {})(fmt::format("started a node (pid {}), which has not joined yet", node.process.pid()));
  executor().run_after(kWatchEvery, [this, answer_by, done = std::move(done)] { await_join(answer_by, done); });
}

Result<std::string> LabCluster::apply_link_fault_change(const LinkChange& change) {
  Result<std::string> effect = links_.apply(change);
  for (RigNode& node : nodes_) {
    if (node.relay) node.relay->reapply_link_faults();
  }
  return effect;
}

void LabCluster::call_admin_api_async(const RigNode& node, HttpCall call, std::function<void(HttpAnswer)> done) {
  call.address = node.place.admin;
  call.token = demo_token_for(files_, node.place);
  runtime_->callers.submit(JobPriority::kHigh, [&loop = executor(), call, done = std::move(done)]() mutable {
    loop.post([answer = http_call(call), done = std::move(done)]() mutable { done(std::move(answer)); });
    return false;
  });
}

HttpAnswer LabCluster::ask(const RigNode& node, HttpCall call) {
  const auto answer = std::make_shared<std::optional<HttpAnswer>>();
  call_admin_api_async(node, std::move(call), [answer](HttpAnswer got) { *answer = std::move(got); });
  run_until([&] { return answer->has_value(); });
  return answer->value_or(HttpAnswer{.failure = HttpAnswer::Failure::kSilent, .head = {}, .body = {}});
}

}  // namespace cairn::server
