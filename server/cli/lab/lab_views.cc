#include "server/cli/lab/lab_views.h"

#include <fmt/format.h>

namespace cairn::server {
namespace {

using nlohmann::json;

json switched_node(const RigNode& node) {
  constexpr const char* kStates[] = {"running", "paused", "dead"};
  const bool dead = node.process.state() == NodeProcess::State::kDead;
  return {{"id", node.number},
          {"site", node.place.site},
          {"state", kStates[static_cast<size_t>(node.process.state())]},
          {"pid", dead ? json() : json(node.process.pid())},
          {"ended", dead ? json(node.process.ending()) : json()},
          {"client_addr", node.place.client},
          {"admin_addr", node.place.admin}};
}

void take_cluster(const json& cluster, json& view) {
  view["leads"] = cluster.at("ranges").at("led_here");
  view["message"] = cluster.at("messages").empty() ? json("") : cluster.at("messages").at(0).at("text");
  view["status"] = cluster.at("status");
}

void take_led_ranges(const json& ranges, json& view) {
  view["ranges"] = json::array();
  for (const json& range : ranges) view["ranges"].push_back({{"id", range.at("id")}, {"keyspace", range.at("keyspace")}});
}

}  // namespace

json lab_switches(const Rig& rig) {
  json nodes = json::array(), links = json::array();
  for (const RigNode& node : rig.nodes()) {
    nodes.push_back(switched_node(node));
    for (const RigNode& other : rig.nodes()) {
      if (other.number <= node.number) continue;
      const LabLink link = rig.links().between(node.number, other.number);
      links.push_back({{"a", node.number}, {"b", other.number}, {"cut", link.cut}, {"delay_ms", link.delay_ms}});
    }
  }
  return {{"nodes", nodes}, {"links", links}};
}

void NodeViews::gather(Done done) {
  waiting_.push_back(std::move(done));
  if (open_ > 0) return;
  open_ = 1;
  for (const RigNode& node : rig_.nodes()) {
    if (node.process.state() != NodeProcess::State::kRunning) continue;
    ask(node, "/v1/cluster", take_cluster);
    ask(node, fmt::format("/v1/ranges?leader={}", node.number), take_led_ranges);  // may be slow behind a cut
  }
  answered();
}

void NodeViews::ask(const RigNode& node, const std::string& path, void (*take)(const json&, json&)) {
  ++open_;
  rig_.ask(node, {.address = {}, .path = path, .timeout_s = 1},
           [this, take, number = node.number](const HttpAnswer& answer) {
             try {
               if (answer.status == 200) take(json::parse(answer.body), views_[number]);
             } catch (const json::exception&) {
               views_.erase(number);  // it has died in the middle of its answer
             }
             answered();
           });
}

void NodeViews::answered() {
  if (--open_ > 0) return;
  json all = json::array();
  for (auto& [number, view] : std::exchange(views_, {})) {
    if (!view.contains("status")) continue;
    view["node"] = number;
    all.push_back(std::move(view));
  }
  for (const Done& done : std::exchange(waiting_, {})) done(all);
}

}  // namespace cairn::server
