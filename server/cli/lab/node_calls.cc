#include "server/cli/lab/node_calls.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr int kNodeCallSeconds = 12;  // A node gives up on a request after 10 s.
constexpr std::string_view kNodeCallSchema = R"({
  "type": "object", "required": ["method", "path"], "additionalProperties": false,
  "properties": {
    "method": {"type": "string", "enum": ["GET", "POST", "PATCH", "DELETE"], "example": "GET"},
    "path": {"type": "string", "maxLength": 4096, "description": "with its query", "example": "/v1/version"},
    "body": {"type": "string", "description": "JSON text", "example": ""},
    "cut_off": {"type": "boolean", "description": "cuts all links of the node first, too late for it to notice", "example": false},
    "deafen": {"type": "boolean", "description": "as cut_off, but only for what the others send to the node", "example": false},
    "seconds": {"type": "integer", "minimum": 1, "maximum": 12, "description": "how long to wait", "example": 12}}})";

bool is_admin_path(std::string_view path) {
  return path.starts_with("/v1/") &&
         std::ranges::all_of(path, [](char letter) { return letter > ' ' && letter <= '~'; });
}

void cut_inbound_links(LabCluster& rig, uint64_t number) {
  LinkChange cut{.kind = LinkChange::Kind::kCut, .b = std::to_string(number), .one_way = true};
  for (const RigNode& other : rig.nodes()) {
    cut.a = std::to_string(other.number);
    if (other.number != number) (void)rig.apply_link_fault_change(cut);
  }
}

// `in_flight_count` counts the calls that have no answer yet.
void proxy_admin_request_to_node(LabCluster& rig, const std::shared_ptr<size_t>& in_flight_count, const RouteCall& call,
                                 const AdminDone& done) {
  const uint64_t number = call.number("node").value_or(0);
  const auto node = std::ranges::find(rig.nodes(), number, &RigNode::number);
  if (node == rig.nodes().end())
    return done(Problem{.status = 404, .detail = fmt::format("there is no node {}", number), .field = "node"}.reply());
  const std::string path = call.body.at("path");
  if (!is_admin_path(path))
    return done(
        Problem{.status = 400, .detail = "a path begins with /v1/, and is percent-encoded", .field = "path"}.reply());
  if (*in_flight_count == kLabCallsMax)
    return done(Problem{.status = 503, .detail = fmt::format("{} calls are under way already", kLabCallsMax)}.reply());
  if (node->process.state() != NodeProcess::State::kRunning)
    return done(json_reply({{"status", 0}, {"body", nullptr}}));
  // The lease of a leader ends within a tenth of a second, which a second request of a browser could miss.
  if (call.body.value("cut_off", false))
    (void)rig.apply_link_fault_change({LinkChange::Kind::kCut, std::to_string(number)});
  if (call.body.value("deafen", false)) cut_inbound_links(rig, number);
  ++*in_flight_count;
  const HttpCall passed{.address = {},
                        .method = call.body.at("method"),
                        .path = path,
                        .body = call.body.value("body", ""),
                        .timeout_s = call.body.value("seconds", kNodeCallSeconds)};
  rig.call_admin_api_async(*node, passed, [in_flight_count, done](const HttpAnswer& answer) {
    --*in_flight_count;
    const json body = json::parse(answer.body, nullptr, false);
    done(json_reply({{"status", answer.status}, {"body", body.is_discarded() ? json() : body}}));
  });
}

}  // namespace

void add_node_call_route(RouteTable& table, LabCluster& rig) {
  table.push_back(
      {.method = "POST",
       .path = "/v1/lab/nodes/{node}/call",
       .id = "callNode",
       .summary = "Passes a request on to the admin API of a node",
       .access = Access::kAdmin,
       .runs_on = RunsOn::kAdminThread,
       .parameters = {{.name = "node", .kind = ParameterKind::kNumber, .help = "number of a node", .example = "1"}},
       .body = kNodeCallSchema,
       .answers = {{200, kJson, R"({"type": "object"})", "The node's `status` and `body`; status 0 means no answer"}},
       .run = [&rig, under_way = std::make_shared<size_t>(0)](const CallPointer& call, const AdminDone& done) {
         proxy_admin_request_to_node(rig, under_way, *call, done);
       }});
}

}  // namespace cairn::server
