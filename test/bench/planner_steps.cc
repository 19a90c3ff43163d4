#include "test/bench/planner_steps.h"

#include <chrono>
#include <iostream>
#include <string>

#include "base/assert.h"
#include "server/cluster/planner/cluster_planner.h"
#include "sharding/placement.h"

namespace cairn::bench {
namespace {
using namespace cairn::server;

constexpr uint32_t kKeyspaces = 10, kRangesOfKeyspace = 10'000;  // A keyspace has at most one range for each slot.
constexpr uint32_t kZones = 3, kVoters = 5;

template <class Work>
double milliseconds_of(Work work) {
  const auto began = std::chrono::steady_clock::now();
  work();
  return std::chrono::duration<double, std::milli>(std::chrono::steady_clock::now() - began).count();
}

// What node 1 knows as the leader of group 0. Every range has a copy in each zone.
class LargeDirectory {
 public:
  explicit LargeDirectory(uint32_t nodes) {
    facts_.self = NodeId{1};
    facts_.directory = &directory_;
    facts_.group0 = &group0_;
    facts_.settings = &settings_;
    facts_.ranges = &reports_;
    ClusterRecord cluster;
    cluster.uuid = std::string(16, 'c');
    cluster.initial_nodes = nodes;
    cluster.ranges = kRangesOfKeyspace;
    cluster.level = kBuildLevel;
    cluster.rebalancing = sharding::Rebalancing::kDynamic;
    cluster.last_keyspace = kKeyspaces - 1;
    put(cluster_row_key(), cluster.encode());
    for (uint32_t i = 0; i < nodes; ++i) add_node();
    for (uint32_t i = 0; i < kKeyspaces; ++i) add_keyspace(KeyspaceId{i}, nodes);
    apply(planner_.encode_change_with_slot_maps({}, facts_));  // These are the slot maps.
  }

  void add_node() {
    const NodeId id{facts_.nodes.size() + 1};
    NodeRecord record{id, std::string(16, 'n'), {}};
    record.zone = "zone" + std::to_string((id.value - 1) % kZones);
    put(node_row_key(id), record.encode());
    facts_.nodes[id] = {.reachable = true, .level = kBuildLevel, .zone = record.zone};
    auto& members = id.value <= kVoters ? group0_.configuration.voters : group0_.configuration.learners;
    members.push_back({id, ReplicaId{id.value}});
  }

  // Every `stride`th node has been silent for too long, and the ranges that it led have elected another leader.
  void lose_nodes(uint64_t stride) {
    for (auto& [id, node] : facts_.nodes) {
      if (id.value % stride == 0) node = {.silent_for = settings_.replace_after, .zone = node.zone};
    }
    for (auto& [id, report] : reports_) {
      for (const auto& [node, replica] : directory_.find_range(id)->members) {
        if (!facts_.reaches(report.leader)) report.leader = node;
      }
    }
  }

  void print_step(std::string_view situation) {
    facts_.now += 3600 * kSecond;  // A plan is due.
    for (auto& [id, node] : facts_.nodes) {
      node.hears.clear();
      for (const auto& [other, seen] : facts_.nodes) {
        if (other != id && seen.reachable) node.hears.push_back(other);
      }
    }
    PlannedStep step;
    const double plan_ms = milliseconds_of([&] { step = planner_.plan_next_step(facts_); });
    const SystemRows written = std::holds_alternative<SystemRows>(step) ? std::get<SystemRows>(step) : SystemRows();
    const double apply_ms = milliseconds_of([&] { apply(written); });
    size_t bytes = 0;
    for (const auto& [key, value] : written.rows) bytes += key.size() + value.size();
    std::cout << facts_.nodes.size() << ',' << directory_.ranges().size() << ',' << situation << ','
              << directory_.with_orders().size() << ',' << bytes / 1000 << ',' << plan_ms << ',' << apply_ms << '\n';
  }

 private:
  void put(const std::string& key, const std::string& value) {
    const bool understood = directory_.apply(key, value);
    CAIRN_ASSERT(understood);
  }
  // Every node does this much for a write of group 0, and then looks for replicas to create.
  void apply(const SystemRows& step) {
    for (const auto& [key, value] : step.rows) put(key, value);
    CAIRN_ASSERT(directory_.range_map().covers({}));
  }

  void add_keyspace(KeyspaceId keyspace, uint32_t nodes) {
    KeyspaceRecord record;
    record.name = is_default(keyspace) ? "default" : "keyspace" + std::to_string(keyspace.value);
    record.ranges = kRangesOfKeyspace;
    if (!is_default(keyspace)) put(keyspace_row_key(keyspace), record.encode());
    for (const auto& [first, last] : sharding::equal_slot_ranges(kRangesOfKeyspace)) {
      const RangeId id{reports_.size() + 1};
      const uint64_t zones = kZones, groups = nodes / zones, group = id.value % groups;
      std::vector<std::pair<NodeId, ReplicaId>> members;
      for (uint64_t zone = 0; zone < zones; ++zone)
        members.emplace_back(NodeId{group * zones + zone + 1}, ReplicaId{zone + 1});
      auto range = sharding::make_slot_range(id, record.name, keyspace, first, last, members);
      range.preferred = members.at(id.value / groups % zones).first;
      std::string row;
      sharding::encode(row, range);
      put(range_row_key(id), row);
      reports_[id] = {.generation = range.generation,
                      .bytes = settings_.split_bytes / 2,
                      .healthy = true,
                      .leader = range.preferred};
    }
  }

  Directory directory_;
  consensus::Status group0_;
  config::NodeSettings settings_;
  FactsByRange reports_;
  PlannerFacts facts_;
  Planner planner_;
};
}  // namespace

void measure_planner_steps(uint32_t nodes) {
  CAIRN_ASSERT_MSG(nodes % kZones == 0, "the zones are equal");
  LargeDirectory(nodes).print_step("balanced");
  LargeDirectory joined(nodes);
  joined.add_node();
  joined.print_step("node joins");
  for (const auto& [situation, stride] : {std::pair("node lost", nodes), std::pair("zone lost", kZones)}) {
    LargeDirectory damaged(nodes);
    damaged.lose_nodes(stride);
    damaged.print_step(situation);
  }
}

}  // namespace cairn::bench
