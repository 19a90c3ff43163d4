// Going on after most copies of some ranges are lost for good.
#include <fmt/format.h>

#include <ranges>

#include "base/text.h"
#include "server/admin/admin_api.h"
#include "server/call/internal_commands.h"
#include "server/cluster/planner/quorum_loss_planner.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {

using nlohmann::json;

// Empty: it is no list of node ids.
std::set<NodeId> parse_nodes(std::string_view text) {
  std::set<NodeId> nodes;
  for (const auto& part : std::views::split(text, ',')) {
    NodeId node;
    if (!parse_whole_text(std::string_view(part), node.value)) return {};
    nodes.insert(node);
  }
  return nodes;
}

json loss_json(const NodeAdmin& node, const RangeLoss& loss) {
  const std::optional<RangeStatus> here = node.replica(loss.range);
  json survivors = json::array();
  for (const NodeId id : loss.survivors) survivors.push_back(id.value);
  return {{"range", loss.range.value},
          {"keyspace", loss.keyspace},
          {"bounds", loss.bounds},
          {"survivors", survivors},
          {"applied_here_until_ms", here ? json(here->tablet.applied.time_ms) : json(nullptr)}};
}

// No range needs a recovery.
Problem needless_recovery(const NodeAdmin& node, const std::set<NodeId>& lost) {
  std::vector<uint64_t> staying;
  for (const NodeId id : lost) {
    const auto record = node.directory().nodes().find(id);
    if (record != node.directory().nodes().end() && !record->second.leaves() && !node.identity().given_up.contains(id))
      staying.push_back(id.value);
  }
  if (staying.empty()) {
    return {.status = 409,
            .detail = "these nodes have left the cluster or are leaving it, and every range goes on without them",
            .hint = "There is nothing to recover. `cairnd status` says whether ranges lack copies."};
  }
  return {.status = 409,
          .detail = "every range keeps a majority without these nodes, and enough copies to elect and to write",
          .hint = fmt::format("Run `cairnd node decommission` for node{} {}: that loses nothing.",
                              staying.size() == 1 ? "" : "s", fmt::join(staying, ", "))};
}

AdminReply recover(NodeAdmin& node, const RouteCall& call) {
  const std::set<NodeId> lost = parse_nodes(*call.text("lost"));
  if (lost.empty())
    return Problem{.status = 400, .detail = "name the ids of nodes, as in 2,3", .field = "lost"}.reply();
  const auto losses = node.losses(lost);
  if (!losses) {
    const unsigned status = losses.error().code == ErrorCode::kNotFound ? 404 : 409;
    return Problem{.status = status, .detail = losses.error().message, .hint = "Nothing was changed."}.reply();
  }
  if (losses->ranges.empty()) return needless_recovery(node, lost).reply();
  const bool applies = call.text("apply") != nullptr && *call.text("apply") == "true";
  if (const Result<void> done = applies ? node.give_up(lost) : Result<void>(); !done)
    return Problem{.status = 500, .detail = to_string(done.error()), .hint = "Nothing was changed."}.reply();
  json ranges = json::array();
  for (const RangeLoss& loss : losses->ranges) ranges.push_back(loss_json(node, loss));
  const auto empty = static_cast<size_t>(
      std::ranges::count_if(losses->ranges, [](const auto& loss) { return loss.survivors.empty(); }));
  const std::string effect = fmt::format(
      "{} ranges go on with their surviving copies, and lose the writes that these had not received. {} ranges have no "
      "surviving copy, and lose all their keys",
      losses->ranges.size() - empty, empty);
  return json_reply({{"dry_run", !applies}, {"effect", effect}, {"ranges", ranges}, {"repeat_at", losses->others}},
                    applies ? 202 : 200);
}

}  // namespace

void add_recovery_routes(RouteTable& table, const AdminSources& sources) {
  table.push_back(
      {.method = "POST",
       .path = "/v1/recovery",
       .id = "recover",
       .summary = "Shows what is lost if the cluster goes on without a majority; with `apply` this node goes on",
       .access = Access::kAdmin,
       .parameters =
           {{.name = "lost", .help = "ids of the nodes that never come back", .example = "2,3", .required = true},
            {.name = "apply",
             .kind = ParameterKind::kChoice,
             .help = "true: this node gives them up for good",
             .example = "false",
             .choices = "true|false"}},
       .body = {},
       .answers = {{200, kJson, "Recovery", "What would happen"},
                   {202, kJson, "Recovery", "This node has given them up; the other survivors need the same request"},
                   {404, kProblemJson, "Problem", "No such node"},
                   {409, kProblemJson, "Problem", "It cannot be, or it is not needed"}},
       .run = [&sources](const CallPointer& call, const AdminDone& done) { done(recover(*sources.node, *call)); }});
}

}  // namespace cairn::server
