// The state of a rolling upgrade, and the requests that hold and finish it.
#include "server/admin/admin_api.h"
#include "server/cluster/planner/level_upgrade.h"
#include "server/node/node_admin.h"
#include "server/resp/messages.h"

namespace cairn::server {
namespace {

using nlohmann::json;

json upgrade_status_json(const UpgradeStatus& status) {
  json obstacles = json::array();
  for (const auto& [node, text] : status.obstacles) obstacles.push_back({{"node", node.value}, {"text", text}});
  const bool waits = status.state == UpgradeStatus::State::kWaiting;
  return {
      {"state", status.state_name()},      {"level", status.level},
      {"highest_level", kBuildLevel},      {"rises_in_ms", waits ? json(status.left / kMillisecond) : json(nullptr)},
      {"obstacles", std::move(obstacles)}, {"text", status.text()},
      {"hint", status.next_step()}};
}

UpgradeControl::Done upgrade_order_answer(const AdminDone& done) {
  return [done](std::string_view reply) {
    done(reply.starts_with('+') ? json_reply({{"dry_run", false}, {"effect", first_line_of(reply)}})
                                : refusal_of(reply, "/v1/upgrade"));
  };
}

}  // namespace

void add_upgrade_routes(RouteTable& table, const AdminSources& s) {
  table.push_back(
      {.method = "GET",
       .path = "/v1/upgrade",
       .id = "getUpgrade",
       .summary = "The state of a rolling upgrade: mixed, waiting, held or finished",
       .access = Access::kViewer,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = {},
       .body = {},
       .answers = {{200, kJson, "Upgrade", "The state, as this node sees it"},
                   {503, kProblemJson, "Problem", "The node has not loaded the metadata"}},
       .run = [&s](const CallPointer&, const AdminDone& done) {
         const UpgradeStatus status = s.node->upgrade().status();
         if (status.state == UpgradeStatus::State::kFinished || s.node->directory().is_loaded())
           return done(json_reply(upgrade_status_json(status)));
         done(Problem{.status = 503, .detail = "this node has not loaded the cluster's metadata yet"}.reply());
       }});
  table.push_back(
      {.method = "POST",
       .path = "/v1/upgrade/hold",
       .id = "holdUpgrade",
       .summary = "Keeps the cluster level from rising, so that nodes can be rolled back",
       .access = Access::kAdmin,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = {},
       .body = {},
       .answers = {{200, kJson, "Grant", "The hold is stored"},
                   {409, kProblemJson, "Problem", "The level has risen already"}},
       .run = [&s](const CallPointer&, const AdminDone& done) { s.node->upgrade().hold(upgrade_order_answer(done)); }});
  table.push_back({.method = "POST",
                   .path = "/v1/upgrade/finish",
                   .id = "finishUpgrade",
                   .summary = "Raises the cluster level now, after which no node can be rolled back",
                   .access = Access::kAdmin,
                   .runs_on = RunsOn::kRangeLoop,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, "Grant", "The cluster has the highest level"},
                               {409, kProblemJson, "Problem", "The nodes that are in the way; a hold stays"}},
                   .run = [&s](const CallPointer&, const AdminDone& done) {
                     s.node->upgrade().finish(upgrade_order_answer(done));
                   }});
}

}  // namespace cairn::server
