// `cairnd status` without a node: the page for given answers, and the variables that a person's shell lacks.
#include <unistd.h>

#include <catch2/catch.hpp>
#include <filesystem>
#include <fstream>

#include "server/cli/operator/admin_client.h"
#include "server/cli/parts/service_environment.h"
#include "server/cli/status_page.h"

using namespace cairn::server;
using nlohmann::json;

namespace {

ClusterAnswers healthy() {
  const auto node = [](int id) {
    return json{{"id", id},
                {"state", "reachable"},
                {"disk_full", false},
                {"client_addr", "10.0.0." + std::to_string(id) + ":6379"},
                {"admin_addr", "10.0.0." + std::to_string(id) + ":8379"}};
  };
  const auto replica = [](int id, int lag) { return json{{"node", id}, {"lag", lag}, {"snapshotting", false}}; };
  const auto range = [&](int leader, int lag) {
    return json{{"leader", {{"node", leader}}}, {"replicas", {replica(1, 0), replica(2, lag)}}};
  };
  return {{{"id", "c0ffee"},
           {"status", "ok"},
           {"messages", json::array()},
           {"nodes", {{"total", 2}, {"reachable", 2}}},
           {"copies", {{"ranges", 2}, {"leaderless", 0}, {"refusing_writes", 0}, {"decisive_nodes", json::array()}}},
           {"can_lose_one_more_node", true}},
          json::array({node(1), node(2)}),
          json::array({range(1, 7), range(1, 3)})};
}

}  // namespace

TEST_CASE("the status page of a healthy cluster has the verdict and a table of nodes") {
  CHECK(cluster_status_is_ok(healthy()));
  CHECK(status_page(healthy()) ==
        "ok: any one node may fail\n"
        "2 of 2 nodes reachable, 2 ranges, cluster c0ffee\n"
        "\n"
        "NODE  STATE  LEADS  REPLICAS  BEHIND  CLIENTS        ADMIN\n"
        "1     up     2      2         0       10.0.0.1:6379  10.0.0.1:8379\n"
        "2     up     0      2         7       10.0.0.2:6379  10.0.0.2:8379\n");
}

TEST_CASE("the status page says what is wrong, what to do, and who must not fail") {
  ClusterAnswers answers = healthy();
  answers.cluster["status"] = "degraded";
  answers.cluster["can_lose_one_more_node"] = false;
  answers.cluster["copies"]["decisive_nodes"] = {{{"node", 1}, {"ranges", 2}}};
  answers.cluster["messages"] = {
      {{"severity", "warning"}, {"text", "node 2 does not answer\x1b[2J"}, {"hint", "Start it again."}}};
  answers.nodes[1]["state"] = "unreachable";
  answers.ranges = nullptr;  // asked in vain
  CHECK_FALSE(cluster_status_is_ok(answers));
  const std::string page = status_page(answers);
  CHECK(page.starts_with("degraded: must not fail: node 1 (2 ranges)\n"));
  CHECK(page.find("2     no answer  -      -         -       10.0.0.2:6379") != std::string::npos);
  CHECK(page.ends_with("\nwarning: node 2 does not answer\\x1b[2J\n  Start it again.\n"));

  answers.cluster["copies"]["leaderless"] = 1;
  CHECK(status_page(answers).starts_with("degraded: 1 range without a leader or quorum, 0 without writes\n"));
  answers.cluster.erase("copies");
  CHECK_THROWS_AS(status_page(answers), json::exception);
}

TEST_CASE("the status page shows zones, versions, jobs and notes") {
  ClusterAnswers answers = healthy();
  answers.nodes[0].update({{"zone", "east\n"}, {"facts", {{"version", "0.2.0"}}}});
  answers.nodes[1].update({{"zone", ""}, {"facts", nullptr}});
  answers.cluster["notes"] = {{{"severity", "note"}, {"text", "builds differ"}, {"hint", "Upgrade."}}};
  answers.jobs = json::parse(R"([{"id": "decommission-2", "state": "blocked", "text": "node 2 leaves",
      "blocked_by": ["no room"], "progress": {"done": 1, "total": 2, "unit": "ranges"}}])");
  const std::string page = status_page(answers);
  CHECK_THAT(page,
             Catch::Contains("10.0.0.1:8379  east\\x0a  0.2.0\n") && Catch::Contains("10.0.0.2:8379  -         -\n"));
  CHECK_THAT(page, Catch::Contains("decommission-2  blocked  1 of 2 ranges  node 2 leaves; no room\n"));
  CHECK(page.ends_with("\nnote: builds differ\n  Upgrade.\n"));
}

TEST_CASE("an error of the admin API is printed as one line, with its hint as a command") {
  CHECK(format_problem_json_for_cli(R"({"detail": "no node 9", "hint": "/v1/nodes lists them."})") ==
        "no node 9. `cairnd node list` lists them.");
  CHECK(format_problem_json_for_cli(R"({"detail": "the token is wrong", "hint": "Ask", "status": 401})") ==
        "the token is wrong. Ask");
  CHECK(format_problem_json_for_cli("<html>").empty());
  CHECK(format_problem_json_for_cli(R"({"detail": 5})").empty());
}

TEST_CASE("the plain lines of an environment file have the values that systemd gives them") {
  const ServiceEnvironment read = read_plain_assignments(
      "# secrets\n; more\n\nCAIRN_REQUIREPASS=a=b\"c \nCAIRN_ADMIN__TOKEN=\"with blank\"\r\nB='x'\n B = "
      "y\nC='a\\b'\nD=\n");
  CHECK(
      read.variables ==
      Variables{
          {"CAIRN_REQUIREPASS", "a=b\"c"}, {"CAIRN_ADMIN__TOKEN", "with blank"}, {"B", "y"}, {"C", "a\\b"}, {"D", ""}});
  CHECK(read.unclear.empty());
  CHECK(read_plain_assignments("# secrets\rA=1\rB=2\r").variables == Variables{{"A", "1"}, {"B", "2"}});
}

TEST_CASE("any other line of an environment file is named without its value, and sets nothing") {
  for (const std::string line : {"A=hush\\9", "A= \"hush\" # prod", "A='hush'#prod", "A=\"hush", "A=\"hush\\\"\"",
                                 "export A=hush", "\uFEFFA=hush", "hush", "# hush\\"}) {
    INFO(line);
    const ServiceEnvironment read = read_plain_assignments("B=1\r\n" + line + "\nC=2\n");
    CHECK(read.variables == Variables{{"B", "1"}, {"C", "2"}});
    CHECK((read.unclear.starts_with("line 2 ") && !read.unclear.contains("hush")));
  }
}

TEST_CASE("the service's variables count where the shell has none") {
  const std::filesystem::path folder =
      std::filesystem::temp_directory_path() / ("cairn-env-" + std::to_string(getpid()));
  std::filesystem::create_directories(folder);
  const std::string file = (folder / "cairn.yaml").string();
  CHECK(service_environment({{"CAIRN_A", "1"}}, file).variables == Variables{{"CAIRN_A", "1"}});
  std::ofstream(folder / "cairn.env") << "CAIRN_A=2\nCAIRN_B=3\nPATH=/\n";
  const ServiceEnvironment both = service_environment({{"CAIRN_A", "1"}}, file);
  CHECK(both.variables == Variables{{"CAIRN_A", "1"}, {"CAIRN_B", "3"}});
  CHECK(both.unreadable.empty());
  std::filesystem::remove_all(folder);
}
