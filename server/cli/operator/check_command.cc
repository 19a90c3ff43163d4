// cairnd check: asks every node, and prints what production_check.h finds. It changes nothing.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "config/node_config.h"
#include "server/cli/operator/operator_call.h"
#include "server/cli/operator/operator_commands.h"
#include "server/cli/operator/production_check.h"
#include "server/cli/parts/terminal_text.h"

namespace cairn::server {
namespace {

using nlohmann::json;

Result<NodeSurvey> survey_node(const AdminClient& asked, const json& record) {
  const bool is_asked = record.at("self").get<bool>();
  if (!is_asked && record.at("state") != "reachable") return Error{ErrorCode::kUnavailable, "it does not answer"};
  const AdminClient node =
      is_asked ? asked : asked.through(record.at("id").get<uint64_t>(), record.at("admin_addr").get<std::string>());
  CAIRN_TRY(json settings, node.get("/v1/config"));
  CAIRN_TRY(const json cluster, node.get("/v1/cluster"));
  CAIRN_TRY(HttpAnswer metrics, node.send("GET", "/metrics"));
  return NodeSurvey{std::move(settings), cluster.at("messages"), std::move(metrics.body)};
}

Result<ClusterSurvey> survey_cluster(const AdminClient& asked) {
  ClusterSurvey survey;
  CAIRN_TRY(survey.cluster, asked.get("/v1/cluster"));
  CAIRN_TRY(const json nodes, asked.get("/v1/nodes"));
  for (const json& record : nodes) {
    if (record.at("membership") != "lost") survey.members.push_back({record, survey_node(asked, record)});
  }
  if (survey.members.empty())
    return Error{ErrorCode::kUnavailable, asked.address + ": it has not joined a cluster yet"};
  survey.keyspaces = asked.get("/v1/keyspaces");
  survey.users = asked.get("/v1/users");
  survey.backup_schedules = asked.get("/v1/backup-schedules");
  return survey;
}

std::string check_findings_view(const json& answer) {
  TextRows rows{{"CHECK", "RESULT", "FINDING"}};
  for (const json& finding : answer.at("findings")) {
    const std::string result = finding.at("result"), remedy = finding.at("remedy");
    rows.push_back({finding.at("check"), result, finding.at("text")});
    if (!remedy.empty() && result != "ignored") rows.push_back({"", "", "-> " + remedy});
  }
  return format_aligned_columns(std::move(rows));
}

Result<void> check_and_print_findings(const OperatorCall& call) {
  const std::vector<std::string> ignored = config::items_of(call.input.text("--ignore"));
  const std::vector<std::string_view> names = production_check_names();
  for (const std::string& name : ignored) {
    if (std::ranges::count(names, name) != 0) continue;
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("there is no check '{}'; --ignore takes {}", name, fmt::join(names, ", "))};
  }
  CAIRN_TRY(const ClusterSurvey survey, survey_cluster(call.client));
  const std::vector<CheckFinding> findings = check_for_production(survey, ignored);
  const std::string obstacles = production_obstacles(findings);
  json list = json::array();
  for (const CheckFinding& one : findings)
    list.push_back(
        {{"check", one.check}, {"result", to_string(one.verdict)}, {"text", one.text}, {"remedy", one.remedy}});
  call.print_response({{"ready", obstacles.empty()}, {"findings", std::move(list)}}, check_findings_view);
  if (!obstacles.empty()) return Error{ErrorCode::kUnavailable, "not ready for production; " + obstacles};
  call.tell("ready for production, as far as a program can tell; operating/production.md of the manual has the rest");
  return {};
}

}  // namespace

void add_check_command(CliTable& table) {
  table.push_back(operator_command("check", "say what a cluster lacks for production; exit code 0 if nothing",
                                   {{"--ignore", "CHECK,...", "checks whose findings you accept"}},
                                   check_and_print_findings));
}

}  // namespace cairn::server
