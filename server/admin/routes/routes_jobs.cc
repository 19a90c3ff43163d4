// What is under way: nodes that leave, orders of ranges, and the snapshots of this node.
#include <fmt/format.h>

#include <algorithm>

#include "server/admin/admin_api.h"
#include "server/cluster/node_admin.h"
#include "server/cluster/planner/recovery.h"
#include "server/cluster/ranges/snapshots.h"

namespace cairn::server {
namespace {

using nlohmann::json;

json job_json(const SnapshotTransfer& transfer) {
  return {{"id", fmt::format("snapshot-{}-{}", transfer.outgoing ? "out" : "in", transfer.id)},
          {"kind", transfer.outgoing ? "snapshot_send" : "snapshot_receive"},
          {"state", transfer.started ? "running" : "queued"},
          {"range", transfer.range.value},
          {"node", transfer.peer.value},
          {"progress", {{"done", transfer.done_bytes}, {"total", transfer.total_bytes}, {"unit", "bytes"}}},
          {"text", fmt::format("a snapshot of range {} {} node {}", transfer.range.value,
                               transfer.outgoing ? "goes to" : "comes from", transfer.peer.value)},
          {"blocked_by", json::array()}};
}

json job_json(const NodeAdmin& node, const sharding::RangeDescriptor& row) {
  using Kind = sharding::RangeOrder::Kind;
  json blocked_by = json::array();
  for (const PeerView& peer : node.peers()) {
    const auto is_peer = [&](const auto& member) { return member.first == peer.record.id; };
    const bool needed = std::ranges::any_of(row.joining, is_peer) && std::ranges::any_of(row.order.members, is_peer);
    if (needed && !peer.reachable) blocked_by.push_back(fmt::format("node {} does not answer", peer.record.id.value));
  }
  return {{"id", fmt::format("range-{}-{}", row.id.value, row.serial)},
          {"kind", row.order.kind == Kind::kSplit ? "split"
                   : row.order.other.value != 0   ? "merge"
                                                  : "move"},
          {"state", blocked_by.empty() ? "running" : "blocked"},
          {"range", row.id.value},
          {"node", row.joining.empty() ? 0 : row.joining.front().first.value},
          {"progress", {{"done", 0}, {"total", 1}, {"unit", "ranges"}}},
          {"text", row.decision.text},
          {"blocked_by", blocked_by}};
}

json job_json(const NodeAdmin& node, const NodeRecord& leaving) {
  const auto held = static_cast<uint64_t>(std::ranges::count_if(
      node.directory().ranges(), [&](const auto& range) { return range.second.replica_on(leaving.id).value != 0; }));
  const uint64_t total = std::max(held, leaving.leaves_with);
  const std::vector<std::string> blocked_by = node.hindrances(leaving.id);
  const bool gone = leaving.membership == Membership::kGone;
  return {{"id", fmt::format("decommission-{}", leaving.id.value)},
          {"kind", "decommission"},
          {"state", gone                 ? "done"
                    : blocked_by.empty() ? "running"
                                         : "blocked"},
          {"range", 0},
          {"node", leaving.id.value},
          {"progress", {{"done", total - held}, {"total", total}, {"unit", "ranges"}}},
          {"text", fmt::format("node {} {} the cluster", leaving.id.value, gone ? "has left" : "leaves")},
          {"blocked_by", blocked_by}};
}

json recovery_json() {
  return {{"id", "recovery"},
          {"kind", "recovery"},
          {"state", "running"},
          {"range", 0},
          {"node", 0},
          {"progress", {{"done", 0}, {"total", 1}, {"unit", "ranges"}}},
          {"text", "this node has given others up; the cluster goes on when every survivor has"},
          {"blocked_by", json::array()}};
}

json all_jobs(const NodeAdmin& node, bool with_done) {
  json list = json::array();
  if (recovery_is_due(node.identity().given_up, node.directory())) list.push_back(recovery_json());
  for (const auto& [id, record] : node.directory().all_nodes()) {
    if (record.leaves() && (with_done || record.membership != Membership::kGone))
      list.push_back(job_json(node, record));
  }
  for (const RangeId range : node.directory().with_orders())
    list.push_back(job_json(node, *node.directory().find_range(range)));
  for (const SnapshotTransfer& transfer : node.transfers()) list.push_back(job_json(transfer));
  return list;
}

void jobs(const AdminSources& s, const std::string* id, const AdminDone& done) {
  const json list = all_jobs(*s.node, id != nullptr);
  if (id == nullptr) return done(json_reply(list));
  for (const json& job : list) {
    if (job.at("id") == *id) return done(json_reply(job));
  }
  done(Problem{.status = 404,
               .detail = "no such job runs on this node",
               .hint = "A job that has ended is gone, but for a decommission.",
               .field = "id"}
           .reply());
}

}  // namespace

void add_job_routes(RouteTable& table, const AdminSources& sources) {
  table.push_back(
      {.method = "GET",
       .path = "/v1/jobs",
       .id = "listJobs",
       .summary = "What is under way: decommissions, moves, splits and merges, and the snapshots of this node",
       .access = Access::kToken,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = {},
       .body = {},
       .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/Job"}})",
                    "Running and queued ones"}},
       .run = [&sources](const CallPointer&, const AdminDone& done) { jobs(sources, nullptr, done); }});
  table.push_back(
      {.method = "GET",
       .path = "/v1/jobs/{id}",
       .id = "getJob",
       .summary = "One job",
       .access = Access::kToken,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = {{.name = "id", .help = "id of the job", .example = "snapshot-out-1"}},
       .body = {},
       .answers = {{200, kJson, "Job", "The job"}, {404, kProblemJson, "Problem", "It has ended, or never was"}},
       .run = [&sources](const CallPointer& call, const AdminDone& done) { jobs(sources, call->text("id"), done); }});
}

}  // namespace cairn::server
