// The page of /metrics against the rules of the Prometheus text format.
#include <catch2/catch.hpp>
#include <cmath>
#include <filesystem>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <sstream>

#include "server/admin/admin_api.h"
#include "server/net/client_server.h"
#include "server/net/peer_transport.h"
#include "server/runtime/event_loop.h"
#include "test/support/node_harness.h"
#include "test/support/source_tree.h"
#include "test/support/tls_files.h"

using namespace cairn;
using namespace cairn::server;

namespace {

// Families that the documents name in their text, and those of the storage engine in the table.
std::set<std::string> documented_metrics() {
  std::set<std::string> names;
  const std::regex name("(?:`|^\\| (?=cairn_lsm_))(cairn_[a-z0-9_]+[a-z0-9])(?:\\{[^`]*)?[`, ]");
  const std::filesystem::path docs = cairn::test::in_source_tree("docs");
  for (const auto& page : std::filesystem::recursive_directory_iterator(docs)) {
    if (page.path().extension() != ".md") continue;
    std::ifstream in(page.path());
    for (std::string line; std::getline(in, line);) {
      for (std::sregex_iterator m(line.begin(), line.end(), name), end; m != end; ++m) names.insert((*m)[1].str());
    }
  }
  names.erase("cairn_library");                         // of CMake
  names.erase("cairn_consensus_follower_lag_entries");  // of leaders with followers; this node is alone
  names.erase("cairn_standby_lag_seconds");             // of a cluster with two zones
  std::erase_if(names,
                [](const std::string& one) { return one.starts_with("cairn_feed_"); });  // This node has no feed.
  REQUIRE(names.size() > 50);
  return names;
}

}  // namespace

TEST_CASE("every family of /metrics stands once, with its samples together") {
  test::NodeHarness nodes;
  NodeOptions options = test::NodeHarness::options("one");
  options.bootstrap = true;
  test::HarnessNode& node = nodes.start(options);
  REQUIRE(nodes.run_until([&] { return node.node->ready(nullptr); }));

  RealClock clock;
  EventLoop loop(clock);
  CommandStats stats;
  const auto log = [](LogLevel, std::string_view) {};
  PeerTransport data(loop, "", log), link(loop, "", log);
  ClientServer::Options with_thread;
  with_thread.socket_threads = 1;
  ClientServer clients(loop, node.node->data_plane().router(), &stats, with_thread);
  REQUIRE(clients.listen(""));
  PrometheusMetrics prometheus;
  AdminSources sources;
  sources.prometheus = &prometheus;
  sources.node = &node.node->admin();
  sources.clients = &clients;
  sources.data_net = &data;
  sources.link_net = &link;
  sources.loop = &loop;
  sources.stats = &stats;
  const test::TestCertsFolder certificates(test::TestAuthority().node());
  NodeTls tls(clock);
  REQUIRE(tls.configure(certificates.settings(), true));
  sources.tls = &tls;
  const std::string page = metrics_page(sources, host_facts("/"));

  const std::regex help("# HELP (cairn_[a-z0-9_]+) (.+)");
  const std::regex type("# TYPE (cairn_[a-z0-9_]+) (counter|gauge|histogram)");
  const std::regex sample("(cairn_[a-z0-9_]+)(\\{[a-z]+=\"[^\"\\\\]*\"(?:,[a-z]+=\"[^\"\\\\]*\")*\\})? (\\S+)");
  std::set<std::string> families, series;
  std::map<std::string, double> last_bucket;
  std::string family, kind;
  bool typed = false;
  REQUIRE(page.ends_with('\n'));
  std::istringstream lines(page);
  for (std::string line; std::getline(lines, line);) {
    INFO(line);
    std::smatch m;
    if (std::regex_match(line, m, help)) {
      family = m[1];
      REQUIRE(families.insert(family).second);  // HELP once, and nothing of it before or elsewhere
      typed = false;
    } else if (std::regex_match(line, m, type)) {
      REQUIRE(m[1] == family);
      REQUIRE_FALSE(typed);
      typed = true;
      kind = m[2];
    } else {
      REQUIRE(std::regex_match(line, m, sample));
      REQUIRE(typed);
      const std::string name = m[1];
      if (kind == "histogram") {
        REQUIRE((name == family + "_bucket" || name == family + "_sum" || name == family + "_count"));
      } else {
        REQUIRE(name == family);
      }
      REQUIRE(series.insert(name + m[2].str()).second);
      const std::string number = m[3];
      size_t used = 0;
      const double value = std::stod(number, &used);
      REQUIRE(used == number.size());
      REQUIRE(std::isfinite(value));
      if (name == family + "_bucket") {
        REQUIRE(value >= last_bucket[family]);
        last_bucket[family] = value;
      }
      if (name == family + "_count") {
        REQUIRE(value == last_bucket[family]);
        last_bucket.erase(family);  // a histogram with other labels may follow
      }
    }
  }
  CHECK(series.contains("cairn_peer_frames_sent_total{transport=\"data\"}"));
  CHECK(series.contains("cairn_peer_frames_sent_total{transport=\"link\"}"));
  CHECK(series.contains("cairn_node_ready"));
  CHECK(series.contains("cairn_lsm_cache_bytes{form=\"packed\"}"));
  CHECK(series.contains("cairn_lsm_cache_bytes{form=\"unpacked\"}"));
  CHECK(families.size() > 40);
  for (const std::string& name : documented_metrics()) {
    INFO(name << " stands in docs/");
    CHECK(families.contains(name));
  }
}
