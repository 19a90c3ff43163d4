#include "server/cluster/planner_driver.h"

#include <utility>

#include "server/cluster/node.h"
#include "server/replica/replica.h"

namespace cairn::server {

void PlannerDriver::tick() {
  if (!node_.leads_system() || !node_.state_.directory_loaded || writing_ || node_.state_.draining) return;
  Replica* const replica = node_.system_replica();
  const consensus::Status group0 = replica->core().status();
  PlannedStep step = planner_.next(facts(group0));
  if (auto* change = std::get_if<consensus::ChangeConfig>(&step)) replica->step(std::move(*change));
  if (auto* rows = std::get_if<SystemRows>(&step)) write(std::move(*rows));
}

PlannerFacts PlannerDriver::facts(const consensus::Status& group0) const {
  PlannerFacts facts;
  facts.self = node_.state_.identity.node;
  facts.now = node_.now();
  facts.directory = &node_.state_.directory;
  facts.group0 = &group0;
  const NodeOptions& options = node_.state_.options;
  if (options.bootstrap) {
    ClusterRecord cluster;
    cluster.uuid = node_.state_.identity.cluster;
    cluster.initial_nodes = options.initial_nodes;
    cluster.whole = options.whole;
    cluster.ranges = options.whole ? 1 : options.ranges;
    cluster.replication_factor = options.replication_factor;
    cluster.level = kBuildLevel;
    facts.founding = {std::move(cluster), NodeRecord{facts.self, node_.state_.identity.uuid, options.addresses}};
  }
  for (const auto& [id, report] : node_.state_.liveness) {
    facts.nodes[id] = {report.liveness.reachable, node_.state_.leaving.leaving(id), true, report.reachable};
  }
  for (const auto& [id, record] : node_.state_.directory.nodes()) {
    facts.nodes[id].has_room = node_.health_.has_room(id);
    facts.nodes[id].level = node_.health_.level(id);
  }
  facts.upgrade_delay = options.upgrade_delay;
  facts.leaders = node_.leaders();
  return facts;
}

void PlannerDriver::write(SystemRows step) {
  writing_ = true;
  node_.write_system(
      [&](RowView& rows) {
        for (const auto& [key, value] : step.rows) rows.put(key, value);
      },
      [this](bool) { writing_ = false; });
  if (!step.event.empty()) node_.note(LogLevel::kInfo, step.event);
}

}  // namespace cairn::server
