#include "server/cli/status_page.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <vector>

#include "server/cli/operator/views.h"
#include "server/cli/parts/terminal_text.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr size_t kJobsShown = 10;

std::string terminal_safe_string(const json& text) { return terminal_text(text.get<std::string>()); }

struct NodeWork {
  uint64_t leads = 0, copies = 0, lag = 0;
  bool snapshot = false;  // The node is receiving a snapshot.
};

std::map<uint64_t, NodeWork> replica_stats_by_node(const json& ranges) {
  std::map<uint64_t, NodeWork> work;
  for (const json& range : ranges) {
    if (const json& leader = range.at("leader"); !leader.is_null()) ++work[leader.at("node").get<uint64_t>()].leads;
    for (const json& replica : range.at("replicas")) {
      NodeWork& node = work[replica.at("node").get<uint64_t>()];
      ++node.copies;
      node.lag = std::max(node.lag, replica.at("lag").get<uint64_t>());
      node.snapshot = node.snapshot || replica.at("snapshotting").get<bool>();
    }
  }
  return work;
}

// Describes which further node failures the cluster can tolerate.
std::string fault_tolerance_text(const json& cluster) {
  const json& copies = cluster.at("copies");
  const auto leaderless = copies.at("leaderless").get<uint64_t>();
  const auto refusing = copies.at("refusing_writes").get<uint64_t>();
  if (leaderless + refusing > 0) {
    return fmt::format("{} without a leader or quorum, {} without writes", count_text(leaderless, "range"), refusing);
  }
  if (copies.at("ranges") == 0) return "no range is known here yet";
  if (cluster.at("can_lose_one_more_node").get<bool>()) return "any one node may fail";
  std::string text;
  for (const json& node : copies.at("decisive_nodes")) {
    text += fmt::format("{}node {} ({})", text.empty() ? "" : ", ", node.at("node").get<uint64_t>(),
                        count_text(node.at("ranges").get<uint64_t>(), "range"));
  }
  return text.empty() ? "no node may fail yet" : "must not fail: " + text;
}

std::string format_node_status_table(const ClusterAnswers& answers) {
  const bool known = answers.ranges.is_array();
  std::map<uint64_t, NodeWork> work;
  if (known) work = replica_stats_by_node(answers.ranges);
  TextRows rows = {{"NODE", "STATE", "LEADS", "REPLICAS", "BEHIND", "CLIENTS", "ADMIN"}};
  for (const json& node : answers.nodes) {
    const auto id = node.at("id").get<uint64_t>();
    const NodeWork& own = work[id];
    std::string state = node.value("membership", "up");        // Nodes of the first release do not send this field.
    const bool answers_now = node.at("state") == "reachable";  // Otherwise a new leader does not know what it has.
    if (!answers_now) state = state == "up" ? "no answer" : state + ", no answer";
    if (node.at("disk_full").get<bool>()) state += ", disk full";
    rows.push_back({std::to_string(id), state, known ? std::to_string(own.leads) : "-",
                    known ? std::to_string(own.copies) : "-",
                    !known || !answers_now ? "-"
                    : own.snapshot         ? "snapshot"
                                           : std::to_string(own.lag),
                    value_cell(node.at("client_addr")), value_cell(node.at("admin_addr"))});
  }
  // These columns appear only if some node has a value for them.
  for (const auto& [head, pointer] :
       {std::pair("TLS-CLIENTS", "/tls_addr"), std::pair("PEER-TLS", "/peer_tls"), std::pair("ZONE", "/zone"),
        std::pair("MACHINE", "/machine"), std::pair("VERSION", "/facts/version"), std::pair("NAME", "/name")}) {
    std::vector<std::string> cells{head};
    const bool is_step = cells.front() == "PEER-TLS";
    for (const json& node : answers.nodes) cells.push_back(value_cell(node.value(json::json_pointer(pointer), json())));
    if (std::all_of(cells.begin() + 1, cells.end(),
                    [&](const std::string& cell) { return cell == "-" || (is_step && cell == "off"); }))
      continue;
    for (size_t i = 0; i < rows.size(); ++i) rows[i].push_back(cells[i]);
  }
  return format_aligned_columns(std::move(rows));
}

// Lists the jobs, with the blocked ones first.
std::string format_job_status_table(const json& all) {
  if (all.empty()) return {};
  auto jobs = all.get<std::vector<json>>();
  std::ranges::stable_partition(jobs, [](const json& job) { return job.at("state") == "blocked"; });
  jobs.resize(std::min(jobs.size(), kJobsShown));
  const size_t more = all.size() - jobs.size();
  return "\n" + jobs_view(jobs) + (more == 0 ? "" : fmt::format("and {} more: cairnd job list\n", more));
}

// Returns a line that names the nodes which a message blames, or nothing if they have no names.
std::string blamed_nodes_line(const json& message) {
  const json names = message.value("node_names", json::array());
  std::string line;
  for (size_t i = 0; i < names.size(); ++i) {
    if (names.at(i) == "") continue;
    line += fmt::format("{}node {} is {}", line.empty() ? "  (" : ", ", message.at("nodes").at(i).get<uint64_t>(),
                        terminal_safe_string(names.at(i)));
  }
  return line.empty() ? "" : line + ")\n";
}

}  // namespace

bool cluster_status_is_ok(const ClusterAnswers& answers) { return answers.cluster.at("status") == "ok"; }

std::string status_page(const ClusterAnswers& answers) {
  const json& cluster = answers.cluster;
  std::string text = fmt::format("{}: {}\n", terminal_safe_string(cluster.at("status")), fault_tolerance_text(cluster));
  text += fmt::format(
      "{} of {} reachable, {}, cluster {}{}\n\n", cluster.at("nodes").at("reachable").get<uint64_t>(),
      count_text(cluster.at("nodes").at("total").get<uint64_t>(), "node"),
      count_text(cluster.at("copies").at("ranges").get<uint64_t>(), "range"), terminal_safe_string(cluster.at("id")),
      cluster.contains("level") ? fmt::format(" at level {}", cluster.at("level").get<uint64_t>()) : "");
  text += format_node_status_table(answers) + format_job_status_table(answers.jobs);
  for (const json& list : {cluster.at("messages"), cluster.value("notes", json::array())}) {
    for (const json& message : list) {
      const std::string name = message.contains("name") ? " [" + terminal_safe_string(message.at("name")) + "]" : "";
      text += fmt::format("\n{}: {}{}\n  {}\n", terminal_safe_string(message.at("severity")),
                          terminal_safe_string(message.at("text")), name, terminal_safe_string(message.at("hint")));
      text += blamed_nodes_line(message);
    }
  }
  return text;
}

}  // namespace cairn::server
