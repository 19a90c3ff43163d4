#include "server/cli/status_page.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <vector>

namespace cairn::server {
namespace {

using nlohmann::json;

// Text of another process, without what would steer the terminal.
std::string plain(std::string text) {
  std::ranges::replace_if(
      text, [](char c) { return static_cast<unsigned char>(c) < ' ' || c == '\x7f'; }, '?');
  return text;
}
std::string plain(const json& text) { return plain(text.get<std::string>()); }

std::string counted(uint64_t count, std::string_view what) {
  return fmt::format("{} {}{}", count, what, count == 1 ? "" : "s");
}

struct NodeWork {
  uint64_t leads = 0, copies = 0, lag = 0;
  bool snapshot = false;  // it receives one
};

std::map<uint64_t, NodeWork> work_of_nodes(const json& ranges) {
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

// Which node may fail next.
std::string next_failure(const json& cluster) {
  const json& copies = cluster.at("copies");
  const auto leaderless = copies.at("leaderless").get<uint64_t>();
  const auto refusing = copies.at("refusing_writes").get<uint64_t>();
  if (leaderless + refusing > 0) {
    return fmt::format("{} without a leader, {} without writes", counted(leaderless, "range"), refusing);
  }
  if (cluster.at("can_lose_one_more_node").get<bool>()) return "any one node may fail";
  std::string text;
  for (const json& node : copies.at("decisive_nodes")) {
    text += fmt::format("{}node {} ({})", text.empty() ? "" : ", ", node.at("node").get<uint64_t>(),
                        counted(node.at("ranges").get<uint64_t>(), "range"));
  }
  return text.empty() ? "no node may fail yet" : "must not fail: " + text;
}

std::string node_lines(const ClusterAnswers& answers) {
  const bool known = answers.ranges.is_array();
  std::map<uint64_t, NodeWork> work;
  if (known) work = work_of_nodes(answers.ranges);
  std::vector<std::vector<std::string>> rows = {{"NODE", "STATE", "LEADS", "COPIES", "BEHIND", "CLIENTS", "ADMIN"}};
  for (const json& node : answers.nodes) {
    const auto id = node.at("id").get<uint64_t>();
    const NodeWork& own = work[id];
    std::string state = node.value("membership", "up");  // the first version names none
    if (node.at("state") != "reachable") state = state == "up" ? "no answer" : state + ", no answer";
    if (node.at("disk_full").get<bool>()) state += ", disk full";
    rows.push_back({std::to_string(id), state, known ? std::to_string(own.leads) : "-",
                    known ? std::to_string(own.copies) : "-",
                    !known         ? "-"
                    : own.snapshot ? "snapshot"
                                   : std::to_string(own.lag),
                    plain(node.at("client_addr")), plain(node.at("admin_addr"))});
  }
  std::vector<size_t> widths(rows.front().size());
  for (const auto& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  std::string text;
  for (const auto& row : rows) {
    std::string line;
    for (size_t i = 0; i < row.size(); ++i) line += fmt::format("{:<{}}  ", row[i], widths[i]);
    text += line.substr(0, line.find_last_not_of(' ') + 1) + "\n";
  }
  return text;
}

}  // namespace

bool is_well(const ClusterAnswers& answers) { return answers.cluster.at("status") == "ok"; }

std::string status_page(const ClusterAnswers& answers) {
  const json& cluster = answers.cluster;
  std::string text = fmt::format("{}: {}\n", plain(cluster.at("status")), next_failure(cluster));
  text += fmt::format("{} of {} reachable, {}, cluster {}\n\n", cluster.at("nodes").at("reachable").get<uint64_t>(),
                      counted(cluster.at("nodes").at("total").get<uint64_t>(), "node"),
                      counted(cluster.at("copies").at("ranges").get<uint64_t>(), "range"), plain(cluster.at("id")));
  text += node_lines(answers);
  for (const json& message : cluster.at("messages")) {
    text += fmt::format("\n{}: {}\n  {}\n", plain(message.at("severity")), plain(message.at("text")),
                        plain(message.at("hint")));
  }
  return text;
}

std::string problem_text(const std::string& body) {
  const json problem = json::parse(body, nullptr, false);
  if (!problem.is_object()) return {};
  std::string text;
  for (const char* part : {"detail", "hint"}) {
    const auto found = problem.find(part);
    if (found == problem.end() || !found->is_string()) continue;
    text += (text.empty() ? "" : ". ") + plain(*found);
  }
  return text;
}

}  // namespace cairn::server
