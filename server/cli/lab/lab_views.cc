#include "server/cli/lab/lab_views.h"

#include <array>
#include <utility>

#include "base/wait_group.h"

namespace cairn::server {
namespace {

using nlohmann::json;

json lab_node_json(const RigNode& node) {
  constexpr std::array kStates = {"running", "paused", "dead"};
  const bool dead = node.process.state() == NodeProcess::State::kDead;
  return {{"id", node.number},
          {"site", node.place.site},
          {"state", kStates.at(static_cast<size_t>(node.process.state()))},
          {"pid", dead ? json() : json(node.process.pid())},
          {"ended", dead ? json(node.process.ending()) : json()},
          {"client_addr", node.place.client},
          {"admin_addr", node.place.admin}};
}

// Returns null if the node has not answered, or its answer is incomplete.
json parse_node_status(const HttpAnswer& answer, uint64_t node) {
  if (answer.status != 200) return {};
  try {
    const json cluster = json::parse(answer.body);
    const json& messages = cluster.at("messages");
    return {{"node", node},
            {"status", cluster.at("status")},
            {"message", messages.empty() ? json("") : messages.at(0).at("text")},
            {"leads", cluster.at("ranges").at("led_here")}};
  } catch (const json::exception&) {
    return {};
  }
}

}  // namespace

json nodes_and_links_json(const LabCluster& rig) {
  json nodes = json::array(), links = json::array();
  for (const RigNode& node : rig.nodes()) {
    nodes.push_back(lab_node_json(node));
    for (const RigNode& other : rig.nodes()) {
      if (other.number <= node.number) continue;
      const LabLink link = rig.links().faults_between(node.number, other.number);
      const LabLink back = rig.links().faults_between(other.number, node.number);
      links.push_back({{"a", node.number},
                       {"b", other.number},
                       {"cut", link.cut && back.cut},
                       {"cut_from", link.cut == back.cut ? json() : json(link.cut ? node.number : other.number)},
                       {"delay_ms", link.delay_ms}});
    }
  }
  return {{"nodes", nodes}, {"links", links}};
}

void LabStatusCache::fetch_node_statuses(Done done) {
  waiting_.push_back(std::move(done));
  if (waiting_.size() > 1) return;
  const auto all = std::make_shared<WaitGroup>([this](bool /*ok*/) { deliver_statuses(); });
  for (const RigNode& node : rig_.nodes()) {
    if (node.process.state() != NodeProcess::State::kRunning) continue;
    all->begin();
    rig_.call_admin_api_async(node, {.address = {}, .path = "/v1/cluster", .timeout_s = 1},
                              [this, all, number = node.number](const HttpAnswer& answer) {
                                views_[number] = parse_node_status(answer, number);
                                all->end(true);
                              });
  }
  all->end(true);
}

void LabStatusCache::deliver_statuses() {
  json all = json::array();
  for (auto& [number, view] : std::exchange(views_, {})) {
    if (!view.is_null()) all.push_back(std::move(view));
  }
  for (const Done& done : std::exchange(waiting_, {})) done(all);
}

}  // namespace cairn::server
