// The protocol of a range at work: the newest events of its replicas.
#include <fmt/format.h>

#include "server/admin/admin_api.h"
#include "server/admin/node_names.h"
#include "server/cluster/wire/replica_report.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {

using nlohmann::json;

json node_or_null(uint64_t node) { return node != 0 ? json(node) : json(nullptr); }

json replica_report_json(const ReplicaReport& report) {
  json events = json::array();
  for (const ReplicaReport::Event& event : report.events) {
    events.push_back({{"seq", event.seq},
                      {"time_ms", event.time_ms},
                      {"kind", event.kind},
                      {"text", event.text},
                      {"term", event.term},
                      {"index", event.index},
                      {"to", node_or_null(event.to)},
                      {"from", node_or_null(event.from)},
                      {"count", event.count},
                      {"last_ms", event.last_ms}});
  }
  return {{"node", report.node.value}, {"role", report.role},
          {"term", report.term},       {"leader", node_or_null(report.leader)},
          {"first", report.first},     {"last", report.last},
          {"commit", report.commit},   {"applied", report.applied},
          {"terms", report.terms},     {"events", std::move(events)}};
}

void reply_with_range_events(const AdminSources& s, const RouteCall& call, const AdminDone& done) {
  const RangeId id{call.number("id").value_or(0)};
  const sharding::RangeDescriptor* row = s.node->directory().find_range(id);
  const auto missing = [&](std::string detail, std::string hint) {
    done(Problem{.status = 404, .detail = std::move(detail), .hint = std::move(hint), .field = "id"}.reply());
  };
  if (row == nullptr && id != kSystemRange)
    return missing(fmt::format("no range {}", id.value), "/v1/ranges lists them.");
  const auto protocol = row != nullptr ? consensus::protocol_of(row->keyspace_id) : consensus::Protocol::kRaft;
  const json head = {
      {"range", id.value}, {"keyspace", row != nullptr ? row->keyspace : "system"}, {"consensus", to_string(protocol)}};
  const auto answer = [&s, head, done](const RangeReport& found) {
    json out = head;
    out["replicas"] = out["unreachable"] = json::array();
    for (const ReplicaReport& report : found.replicas) {
      out["replicas"].push_back(replica_report_json(report));
      out["replicas"].back()["name"] = node_name(s.node->directory(), report.node);
    }
    for (const NodeId node : found.unreachable) out["unreachable"].push_back(node.value);
    done(json_reply(out));
  };
  const std::string* which = call.text("replicas");
  if (which != nullptr && *which == "all") return s.node->gather_replica_reports(id, answer);
  if (const auto own = s.node->local_replica_report(id)) return answer({{*own}, {}});
  missing(fmt::format("range {} has no replica on this node", id.value), "replicas=all asks the nodes that have one.");
}

}  // namespace

void add_event_routes(RouteTable& table, const AdminSources& s) {
  table.push_back(
      {.method = "GET",
       .path = "/v1/ranges/{id}/events",
       .id = "listRangeEvents",
       .summary = "Recent protocol events of a range, and the progress of its replicas",
       .access = Access::kViewer,
       .parameters = {{.name = "id", .kind = ParameterKind::kNumber, .help = "range id", .example = "1"},
                      {.name = "replicas",
                       .kind = ParameterKind::kChoice,
                       .help = "all: the other nodes are asked too; default: local",
                       .example = "all",
                       .choices = "local|all"}},
       .body = {},
       .answers = {{200, kJson, "RangeEvents", "Replica by replica"},
                   {404, kProblemJson, "Problem", "No such range, or no replica of it is here"}},
       .run = [&s](const CallPointer& call, const AdminDone& done) { reply_with_range_events(s, *call, done); }});
}

}  // namespace cairn::server
