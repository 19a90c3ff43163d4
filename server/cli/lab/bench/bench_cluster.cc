#include "server/cli/lab/bench/bench_cluster.h"

#include <fmt/format.h>

#include <algorithm>
#include <csignal>
#include <nlohmann/json.hpp>
#include <random>
#include <set>

#include "server/daemon/daemon.h"

namespace cairn::server {
namespace {

constexpr unsigned kBenchPortsFrom = 10000, kBenchPorts = 18000;  // These ports lie below the kernel's ephemeral range.
constexpr unsigned kBenchStartsMax = 20;
constexpr int kBenchCallSeconds = 10;

// Blocks the signals that end the process for as long as this object exists.
class HeldSignals {
 public:
  HeldSignals() {
    sigset_t held;
    ::sigemptyset(&held);
    for (const int signal : {SIGINT, SIGTERM, SIGHUP}) ::sigaddset(&held, signal);
    ::pthread_sigmask(SIG_BLOCK, &held, &before_);
  }
  ~HeldSignals() { ::pthread_sigmask(SIG_SETMASK, &before_, nullptr); }
  HeldSignals(const HeldSignals&) = delete;
  HeldSignals& operator=(const HeldSignals&) = delete;

 private:
  sigset_t before_{};
};

HttpCall make_bench_http_request(std::string method, std::string path, std::string body = {}) {
  return {.address = {},
          .method = std::move(method),
          .path = std::move(path),
          .body = std::move(body),
          .timeout_s = kBenchCallSeconds};
}

}  // namespace

Result<void> BenchCluster::start(const BenchLayout& layout) {
  layout_ = layout;
  Result<void> started = start_nodes();
  for (unsigned i = 1; i < kBenchStartsMax && !started && started.error().code == ErrorCode::kInUse; ++i)
    started = start_nodes();
  CAIRN_TRY_VOID(started);
  const RigNode& first = rig_->nodes().front();
  CAIRN_TRY_VOID(poll_until([&] { return rig_->ask(first, make_bench_http_request("GET", "/readyz")).status == 200; },
                            "the cluster"));
  for (const BenchKeyspace& keyspace : layout_.keyspaces) CAIRN_TRY_VOID(create_keyspace(keyspace));
  return heal_links_and_wait();
}

// Fails with kInUse if a port is taken. The caller may then try other ports.
Result<void> BenchCluster::start_nodes() {
  DemoOptions options;
  options.nodes = layout_.nodes;
  options.port = kBenchPortsFrom + std::random_device()() % kBenchPorts;
  options.sites = {"east", "west", "north"};
  options.ephemeral = true;
  // The fault-injecting proxies cost CPU time, so they run only if needed.
  options.lab = layout_.cuts || layout_.delay_ms > 0;
  options.settings = {{"cluster.balance", "false"}, {"client.cluster_listen", "off"}};
  rig_.reset();
  {
    const HeldSignals held;  // The directory is created before LabCluster handles signals, and must not be left behind.
    files_ = std::make_unique<DemoClusterDirectory>(std::move(options));
    CAIRN_TRY_VOID(files_->prepare());
    rig_ = std::make_unique<LabCluster>(*files_);
  }
  CAIRN_TRY_VOID(rig_->start());
  const RigNode* dead = rig_->first_dead();
  if (dead == nullptr && !LabCluster::interrupted()) return {};
  Error error = timeout_error("the nodes");
  if (dead != nullptr && dead->process.exit_code() == kExitInUse) error.code = ErrorCode::kInUse;
  return error;
}

unsigned BenchCluster::database_number_of(std::string_view keyspace) const {
  const auto found = std::ranges::find(layout_.keyspaces, keyspace, &BenchKeyspace::name);
  return found == layout_.keyspaces.end() ? 0 : static_cast<unsigned>(found - layout_.keyspaces.begin()) + 1;
}

Result<void> BenchCluster::create_keyspace(const BenchKeyspace& keyspace) {
  nlohmann::json body = nlohmann::json::parse(keyspace.choices);
  body.update({{"name", keyspace.name},
               {"number", database_number_of(keyspace.name)},
               {"replication_factor", 3},
               {"rebalancing", "fixed"}});
  const RigNode& node = rig_->nodes().front();
  const auto exists = [&] {
    const HttpAnswer answer = rig_->ask(node, make_bench_http_request("POST", "/v1/keyspaces", body.dump()));
    last_answer_ = answer.body;
    // An earlier request whose answer was lost may have created the keyspace already.
    return answer.status == 201 ||
           rig_->ask(node, make_bench_http_request("GET", fmt::format("/v1/keyspaces/{}", keyspace.name))).status ==
               200;
  };
  CAIRN_TRY_VOID(poll_until(exists, fmt::format("the keyspace {}", keyspace.name)));
  last_answer_.clear();
  return {};
}

Result<void> BenchCluster::heal_links_and_wait() {
  if (files_->options().lab) {
    CAIRN_TRY_VOID(rig_->apply_link_fault_change({.kind = LinkChange::Kind::kHeal}));
    CAIRN_TRY_VOID(rig_->apply_link_fault_change({.kind = LinkChange::Kind::kDelay, .delay_ms = layout_.delay_ms}));
  }
  return poll_until([this] { return all_ranges_are_stable(); }, "all ranges to be healthy and led by their owners");
}

bool BenchCluster::all_ranges_are_stable() {
  const auto is_known = [this](const BenchKeyspace& keyspace) {
    return std::ranges::count(ranges_, keyspace.name, &BenchRange::keyspace) > 0;
  };
  return std::ranges::all_of(rig_->nodes(), [&](const RigNode& node) {
    ranges_ = parse_bench_ranges(rig_->ask(node, make_bench_http_request("GET", "/v1/ranges?limit=1000")).body);
    return std::ranges::all_of(layout_.keyspaces, is_known) && std::ranges::all_of(ranges_, &BenchRange::at_rest);
  });
}

Result<BenchRange> BenchCluster::find_multi_site_range_owned_by(std::string_view keyspace, const RigNode& node) const {
  for (const BenchRange& range : ranges_) {
    std::set<std::string> sites;
    for (const RigNode& one : rig_->nodes()) {
      if (std::ranges::count(range.nodes, one.number) > 0) sites.insert(one.place.site);
    }
    if (range.keyspace == keyspace && range.owner == node.number && sites.size() == range.nodes.size()) return range;
  }
  return Error{ErrorCode::kUnavailable,
               fmt::format("node {} owns no range of {} with a replica in each site", node.number, keyspace)};
}

Result<std::string> BenchCluster::fetch_metrics_of_all_nodes() {
  std::string pages;
  for (const RigNode& node : rig_->nodes()) {
    const HttpAnswer answer = rig_->ask(node, make_bench_http_request("GET", "/metrics"));
    if (answer.status != 200) return timeout_error(fmt::format("the metrics of node {}", node.number));
    pages += answer.body;
  }
  return pages;
}

Result<void> BenchCluster::wait_for(const std::function<bool()>& condition, std::string_view what, Duration limit) {
  if (rig_->run_until(condition, limit)) return {};
  return timeout_error(what);
}

// Repeats a check that itself takes time, such as an HTTP request. Use it only while all nodes should be running.
Result<void> BenchCluster::poll_until(const std::function<bool()>& condition, std::string_view what) {
  const Instant end = rig_->now() + kBenchPatience;
  while (!condition()) {
    if (rig_->now() > end || rig_->first_dead() != nullptr || !rig_->run_for(50 * kMillisecond))
      return timeout_error(what);
  }
  return {};
}

Error BenchCluster::timeout_error(std::string_view what) const {
  std::string text = fmt::format("waited in vain for {}", what);
  if (const RigNode* dead = rig_->first_dead())
    text += fmt::format("; node {} has ended with {}", dead->number, dead->process.ending());
  if (!last_answer_.empty()) text += "; the last answer was " + last_answer_;
  return {ErrorCode::kUnavailable, text};
}

}  // namespace cairn::server
