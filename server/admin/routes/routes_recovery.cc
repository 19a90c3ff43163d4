// The route that recovers ranges which have permanently lost a majority of their replicas.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <ranges>

#include "base/text.h"
#include "server/admin/admin_api.h"
#include "server/admin/jobs/recovery_effect.h"
#include "server/admin/local_jobs.h"
#include "server/admin/node_names.h"
#include "server/call/internal_commands.h"
#include "server/cluster/planner/quorum_loss_planner.h"
#include "server/node/node_admin.h"
#include "server/replica/range_status.h"

namespace cairn::server {
namespace {

using nlohmann::json;

// Takes a list of numbers and names with commas.
std::expected<std::set<NodeId>, Problem> parse_lost_node_list(const Directory& directory, std::string_view text) {
  const Problem malformed{.status = 400,
                          .detail = "give the ids or names of nodes, as in 2,3",
                          .hint = "/v1/nodes lists them.",
                          .field = "lost"};
  std::set<NodeId> nodes;
  for (const auto& part : std::views::split(text, ',')) {
    // A number may also be that of a node which has left.
    if (NodeId number; parse_whole_text(std::string_view(part), number.value)) {
      nodes.insert(number);
      continue;
    }
    const auto named = node_named(directory, std::string_view(part), "lost");
    if (!named) return std::unexpected(named.error().status == 404 ? malformed : named.error());
    nodes.insert(*named);
  }
  if (nodes.empty()) return std::unexpected(malformed);
  return nodes;
}

json range_loss_json(const NodeAdmin& node, const RangeLoss& loss) {
  const std::optional<RangeStatus> here = node.replica(loss.range);
  json survivors = json::array();
  for (const NodeId id : loss.survivors) survivors.push_back(id.value);
  return {{"range", loss.range.value},
          {"keyspace", loss.keyspace},
          {"bounds", loss.bounds},
          {"survivors", survivors},
          {"outdated", loss.outdated_copy_ms ? json::array({node.identity().node.value}) : json::array()},
          {"outdated_until_ms", loss.outdated_copy_ms.value_or(0)},
          {"load", loss.load == LoadState::kNone      ? "none"
                   : loss.load == LoadState::kPartial ? "partial"
                                                      : "complete"},
          {"applied_here_until_ms", here ? json(here->tablet.applied.time_ms) : json(nullptr)}};
}

// Builds the error for a recovery request when no range has lost its majority.
Problem recovery_not_needed_problem(const NodeAdmin& node, const std::set<NodeId>& lost) {
  std::vector<uint64_t> staying;
  for (const NodeId id : lost) {
    const auto record = node.directory().nodes().find(id);
    if (record != node.directory().nodes().end() && !record->second.leaves() && !node.identity().given_up.contains(id))
      staying.push_back(id.value);
  }
  if (staying.empty()) {
    return {.status = 409,
            .detail = "these nodes have left the cluster or are leaving it, and every range continues without them",
            .hint = "There is nothing to recover. `cairnd status` says whether ranges lack replicas."};
  }
  return {.status = 409,
          .detail = "every range keeps a majority without these nodes, and enough replicas to elect and to write",
          .hint = fmt::format("Run `cairnd node decommission` for node{} {}: that loses nothing.",
                              staying.size() == 1 ? "" : "s", fmt::join(staying, ", "))};
}

AdminReply preview_or_start_recovery(NodeAdmin& node, const RouteCall& call) {
  const std::string zone = call.text("lost_zone") != nullptr ? *call.text("lost_zone") : "";
  if (call.text("lost") == nullptr && zone.empty()) {
    return Problem{.status = 400,
                   .detail = "the parameter lost or lost_zone is required",
                   .hint = "/v1/nodes lists the nodes and their zones.",
                   .field = "lost"}
        .reply();
  }
  std::expected<std::set<NodeId>, Problem> named;
  if (call.text("lost") != nullptr) named = parse_lost_node_list(node.directory(), *call.text("lost"));
  if (!named) return named.error().reply();
  const auto losses = node.assess_loss_of_nodes(*named, zone);
  if (!losses) {
    const unsigned status = losses.error().code == ErrorCode::kNotFound ? 404 : 409;
    return Problem{.status = status, .detail = losses.error().message, .hint = "Nothing was changed."}.reply();
  }
  const std::set<NodeId>& lost = losses->named;
  if (losses->ranges.empty()) return recovery_not_needed_problem(node, lost).reply();
  const bool applies = call.text("apply") != nullptr && *call.text("apply") == "true";
  if (const Result<void> done = applies ? node.declare_nodes_lost(lost) : Result<void>(); !done)
    return Problem{.status = 500, .detail = to_string(done.error()), .hint = "Nothing was changed."}.reply();
  json ranges = json::array();
  for (const RangeLoss& loss : losses->ranges) ranges.push_back(range_loss_json(node, loss));
  const std::string effect = RecoveryEffect(ranges).text();
  json identities = json::array(), others = json::array();
  for (const NodeId id : losses->other_nodes) others.push_back(id.value);
  for (const NodeId id : lost) identities.push_back(node_identity_text(node.directory(), id));
  const json body = {{"dry_run", !applies},         {"effect", effect},   {"lost", identities}, {"ranges", ranges},
                     {"repeat_at", losses->others}, {"repeat_on", others}};
  // The job id names this node, because other survivors may not know of this recovery yet.
  return applies ? accepted_reply(body, fmt::format("recovery@{}", node.identity().node.value)) : json_reply(body);
}

}  // namespace

void add_recovery_routes(RouteTable& table, const AdminSources& sources) {
  table.push_back(
      {.method = "POST",
       .path = "/v1/recovery",
       .id = "recover",
       .summary =
           "Shows what is lost if the cluster continues without a majority; with `apply` this node starts the recovery",
       .access = Access::kAdmin,
       .parameters = {{.name = "lost", .help = "numbers or names of the nodes that never come back", .example = "2,3"},
                      {.name = "lost_zone",
                       .help = "a zone whose nodes never come back; this or `lost` is required",
                       .example = "east"},
                      {.name = "apply",
                       .kind = ParameterKind::kChoice,
                       .help = "true: this node abandons them permanently",
                       .example = "false",
                       .choices = "true|false"}},
       .body = {},
       .answers = {{200, kJson, "Recovery", "What would happen"},
                   {202, kJson, "Recovery", "This node has abandoned them; the other survivors need the same request"},
                   {404, kProblemJson, "Problem", "No such node or zone"},
                   {409, kProblemJson, "Problem", "Recovery is impossible or not needed"}},
       .run = [&sources](const CallPointer& call, const AdminDone& done) {
         done(preview_or_start_recovery(*sources.node, *call));
       }});
}

}  // namespace cairn::server
