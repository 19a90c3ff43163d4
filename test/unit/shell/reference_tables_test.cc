// The tables of docs/ that the code knows.
#include "server/cli/reference_tables.h"

#include <catch2/catch.hpp>
#include <fstream>
#include <sstream>

#include "server/admin/admin_api.h"
#include "server/cli/cli.h"
#include "server/cli/command_pages.h"
#include "server/net/client_server.h"
#include "server/net/peer_transport.h"
#include "test/support/source_tree.h"
#include "test/support/test_cluster.h"
#include "test/support/tls_files.h"

using namespace cairn;
using namespace cairn::server;

namespace {

// What stands between the two marks.
std::string documented(const std::string& page, const std::string& name) {
  std::stringstream text;
  text << std::ifstream(cairn::test::in_source_tree("docs/reference/") + page).rdbuf();
  const std::string all = text.str(), begin = "<!-- cairnd dump " + name + " -->\n";
  const size_t at = all.find(begin);
  REQUIRE(at != std::string::npos);
  const size_t end = all.find("<!-- end -->\n", at);
  REQUIRE(end != std::string::npos);
  return all.substr(at + begin.size(), end - at - begin.size());
}

// A command that puts `name` into its place.
std::string mends(const std::string& page, const std::string& name) {
  const std::string mark = "/^<!-- cairnd dump " + name + "/";
  return "cairnd dump " + name + " | sed -i -e '" + mark + ",/^<!-- end/{//!d}' -e '" + mark +
         "r /dev/stdin' docs/reference/" + page + " mends it";
}

}  // namespace

TEST_CASE("docs/reference/configuration.md has the keys, docs/reference/admin-api.md the operations") {
  {
    INFO(mends("configuration.md", "keys"));
    CHECK(documented("configuration.md", "keys") == key_table());
  }
  INFO(mends("admin-api.md", "routes"));
  CHECK(documented("admin-api.md", "routes") == route_table());
}

TEST_CASE("docs/reference/levels.md has the features of each level") {
  INFO(mends("levels.md", "levels"));
  CHECK(documented("levels.md", "levels") == level_table());
}

TEST_CASE("docs/using/systems.md has the combinations of protocol, sharding and rebalancing") {
  INFO(mends("../using/systems.md", "combinations"));
  CHECK(documented("../using/systems.md", "combinations") == combination_table());
}

TEST_CASE("docs/reference/command-line.md has the commands") {
  INFO(mends("command-line.md", "command-line"));
  CHECK(documented("command-line.md", "command-line") == command_line_table(all_commands()));
}

TEST_CASE("docs/reference/metrics.md has the metrics of a node in a cluster") {
  test::TestCluster cluster({.nodes = 2, .settle = 0});
  Node& node = *cluster.nodes[0]->node;
  REQUIRE(
      cluster.h.run_until([&] { return node.ready(nullptr) && node.health().clock_offset_ms(NodeId{2}).has_value(); }));

  RealClock clock;
  EventLoop loop(clock);
  CommandStats stats;
  stats.of(*find_command("GET")).calls.add();
  const auto log = [](LogLevel, std::string_view) {};
  PeerTransport data(loop, "", log), link(loop, "", log);
  ClientServer::Options with_thread;
  with_thread.socket_threads = 1;
  ClientServer clients(loop, node.data_plane().router(), &stats, with_thread);
  REQUIRE(clients.listen(""));
  const HttpMetrics http;
  const GuardMetrics guard;
  AdminSources sources;
  sources.node = &node.admin();
  sources.clients = &clients;
  sources.data_net = &data;
  sources.link_net = &link;
  sources.loop = &loop;
  sources.loops = {{"range", &loop}};
  sources.stats = &stats;
  sources.http = &http;
  sources.guard = &guard;
  PrometheusMetrics prometheus;
  sources.prometheus = &prometheus;
  const test::TestCertsFolder certificates(test::TestAuthority().node());
  NodeTls tls(clock);
  REQUIRE(tls.configure(certificates.settings(), true));
  sources.tls = &tls;
  INFO(
      "curl -s http://127.0.0.1:8379/metrics, of a demo with --tls and a socket thread that has served a "
      "command, | "
      << mends("metrics.md", "metrics"));
  CHECK(documented("metrics.md", "metrics") == metric_table(metrics_page(sources, host_facts("/"))));
}
