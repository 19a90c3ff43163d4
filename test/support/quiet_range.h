// Three whole nodes with one range that a test uses, and nobody else: nothing wakes a reply that is stuck.
#pragma once

#include <catch2/catch.hpp>
#include <string>
#include <vector>

#include "server/cluster/state/keyspace_record.h"
#include "server/cluster/wire/requests.h"
#include "storage/tablet/reads/pinned_rows.h"
#include "storage/tablet/tablet.h"
#include "test/support/test_cluster.h"

namespace cairn::test {

// `default` is whole, and small data takes the long paths.
struct QuietRange : TestCluster {
  static void small_limits(size_t /*node*/, server::NodeOptions& options) {
    options.whole = true;
    options.balance = false;
    options.replica.whole_bytes_max = 2000;
    options.replica.packed_bytes_max = 64;
    options.replica.chunk_bytes = 500;
    options.replica.bulk_piece_bytes = 1000;
    options.replica.arguments_here_max = 64;
    options.replica.applied_whole_max = 4000;
    options.replica.operations_at_once = 16;
  }
  explicit QuietRange(const Configure& configure = small_limits)
      : TestCluster(configure), range(nodes[0]->node->directory().range_map().locate({{}, 0}).value()) {}

  static Words numbered(Words words, int count) {
    for (int i = 0; i < count; ++i) words.push_back(std::to_string(i));
    return words;
  }
  static Words long_script(const std::string& text, const std::string& key) {
    return {"EVAL", "for i = 1, 4e5 do end " + text, "1", key};
  }

  server::Replica& replica(HarnessNode& node) const { return *node.node->replicas().at(range); }
  HarnessNode& leader() {
    const auto leads = [&](HarnessNode* node) { return replica(*node).leads(); };
    REQUIRE(h.run_until([&] { return std::ranges::any_of(nodes, leads); }));
    return **std::ranges::find_if(nodes, leads);
  }
  HarnessNode& follower(size_t number = 0) {
    std::vector<HarnessNode*> others = nodes;
    std::erase(others, &leader());
    return *others.at(number);
  }

  void order(const server::Request& wanted) { REQUIRE_THAT(submit(wanted), Catch::StartsWith("+")); }
  // It gets the number 16, and its one range becomes `range`.
  void create_keyspace(server::KeyspaceRecord record) {
    record.name = "other";
    record.ranges = 1;
    order({.kind = server::Request::Kind::kCreateKeyspace, .text = record.encode()});
    h.run_for(3 * kSecond);
    const server::Directory& directory = nodes[0]->node->directory();
    range = directory.range_map().locate({directory.keyspace_named("other").value(), 0}).value();
  }

  size_t rows() {
    size_t count = 0;
    replica(leader()).tablet().pin(std::array{std::string()})->scan({}, [&](std::string_view, std::string_view) {
      return ++count > 0;
    });
    return count;
  }

  RangeId range;
};

}  // namespace cairn::test
