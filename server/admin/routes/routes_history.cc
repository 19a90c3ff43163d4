#include "server/admin/routes/routes_history.h"

#include <algorithm>
#include <cmath>

#include "base/executor.h"

namespace cairn::server {
namespace {

using nlohmann::json;

json history_latency_json(const std::optional<ClusterHistory::Latency>& latency) {
  if (!latency) return nullptr;
  return {{"p50", std::llround(latency->p50_s * 1e6)}, {"p99", std::llround(latency->p99_s * 1e6)}};
}

json history_figures_json(const ClusterHistory::Figures& figures) {
  const auto rounded = [](double value) { return std::round(value * 1000) / 1000; };
  return {{"commands_per_s", rounded(figures.commands_per_s)},
          {"log_syncs_per_s", rounded(figures.log_syncs_per_s)},
          {"busy_share", rounded(figures.busy_share)},
          {"read_us", history_latency_json(figures.reads)},
          {"write_us", history_latency_json(figures.writes)},
          {"connections", figures.connections},
          {"memory_bytes", figures.memory_bytes},
          {"disk_bytes", figures.disk_bytes}};
}

// Points are timed by the steady clock, so a step of the wall clock moves them all alike.
json history_point_json(const HistoryCopy& copy, const ClusterHistory::Point& point, bool with_nodes) {
  const uint64_t age_ms = (copy.now - point.at) / kMillisecond;
  json out = {{"at_ms", copy.wall_ms - std::min(copy.wall_ms, age_ms)},
              {"cluster", history_figures_json(point.cluster)},
              {"missing", json::array()}};
  for (const NodeId node : point.missing) out["missing"].push_back(node.value);
  if (!with_nodes) return out;
  json& nodes = out["nodes"] = json::array();
  for (const auto& [node, figures] : point.nodes)
    nodes.push_back({{"node", node.value}, {"figures", history_figures_json(figures)}});
  return out;
}

json history_json(const HistoryCopy& copy, const ClusterHistory::Span& span, bool with_nodes) {
  const uint64_t step_ms = span.looks_of_point * ClusterHistory::kLookPeriod / kMillisecond;
  json points = json::array();
  for (const ClusterHistory::Point& point : copy.points) points.push_back(history_point_json(copy, point, with_nodes));
  return {{"now_ms", copy.wall_ms},
          {"span_ms", step_ms * span.points},
          {"step_ms", step_ms},
          {"points", std::move(points)},
          {"latest", copy.latest ? history_point_json(copy, *copy.latest, true) : json(nullptr)}};
}

void reply_with_load_history(const AdminSources& s, const MemberStatusHistory& history, const RouteCall& call,
                             const AdminDone& done) {
  const auto& spans = ClusterHistory::kSpans;
  const std::string_view name = call.text("span") != nullptr ? std::string_view(*call.text("span")) : "1h";
  const auto span = static_cast<size_t>(std::ranges::find(spans, name, &ClusterHistory::Span::name) - spans.begin());
  const bool with_nodes = call.text("nodes") != nullptr && *call.text("nodes") == "true";
  s.admin_executor->post([copy = history.snapshot_of_load_history(span), span, with_nodes, done] {
    done(json_reply(history_json(copy, ClusterHistory::kSpans.at(span), with_nodes)));
  });
}

}  // namespace

Route history_route(const AdminSources& sources, std::shared_ptr<const MemberStatusHistory> watch) {
  return {.method = "GET",
          .path = "/v1/cluster/history",
          .id = "getClusterHistory",
          .summary = "The load of all nodes over time, as recorded by this node since it started",
          .access = Access::kViewer,
          .runs_on = RunsOn::kRangeLoop,
          .parameters = {{.name = "span",
                          .kind = ParameterKind::kChoice,
                          .help = "how far back the points go; default: 1h",
                          .example = "5m",
                          .choices = "5m|1h|24h"},
                         {.name = "nodes",
                          .kind = ParameterKind::kChoice,
                          .help = "true: each point also has the figures of each node",
                          .example = "true",
                          .choices = "true|false"}},
          .body = {},
          .answers = {{200, kJson, "ClusterHistory", "At most 181 points"}},
          .run = [&sources, watch = std::move(watch)](const CallPointer& call, const AdminDone& done) {
            reply_with_load_history(sources, *watch, *call, done);
          }};
}

}  // namespace cairn::server
