// Three whole nodes that are ready, and clients of them.
#pragma once

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "server/replica/replica.h"
#include "sharding/slot.h"
#include "test/support/node_harness.h"

namespace cairn::test {

struct NodeCluster {
  NodeHarness h;
  std::vector<HarnessNode*> nodes;
  std::vector<std::pair<HarnessNode*, std::unique_ptr<server::Session>>> clients;

  // `change`: of the options of a node, by its number from 0 on.
  explicit NodeCluster(const std::function<void(size_t, server::NodeOptions&)>& change = nullptr,
                       Duration (*processor_time)() = nullptr) {
    h.processor_time = processor_time;
    const std::vector<std::string> names{"one", "two", "three"};
    for (size_t i = 0; i < names.size(); ++i) {
      server::NodeOptions options = NodeHarness::options(names[i]);
      options.bootstrap = i == 0;
      options.initial_nodes = 3;
      options.ranges = 6;
      if (i != 0) options.join = {"one:7379"};
      if (change) change(i, options);
      nodes.push_back(&h.start(options));
    }
    const bool ready = h.run_until(
        [&] { return std::ranges::all_of(nodes, [](const HarnessNode* n) { return n->node->ready(nullptr); }); });
    if (!ready) throw std::runtime_error("the cluster does not become ready");
    h.run_for(3 * kSecond);  // leaderships are handed to their owners
  }
  ~NodeCluster() {
    for (auto& [n, session] : clients) {
      if (n->node) n->node->data_plane().router().remove_session(session->id());
    }
  }
  // One more connection to a node.
  server::Session& client(HarnessNode& n, const std::string& address = "10.0.0.9:50000", bool cluster_port = false) {
    server::SessionOptions options;
    options.peer_address = address;
    options.cluster_port = cluster_port;
    clients.emplace_back(&n, std::make_unique<server::Session>(n.node->data_plane().router().new_session_id(),
                                                               n.node->data_plane().router(), options));
    n.node->data_plane().router().add_session(*clients.back().second);
    return *clients.back().second;
  }
  static std::string take(server::Session& session) {
    std::string out = session.output().take();
    session.on_output_sent();
    return out;
  }
  // Short replies, which come at once.
  std::string ask(server::Session& session, const std::vector<std::string>& argv, Duration limit = 20 * kSecond) {
    session.on_input(request(argv));
    std::string got;
    h.run_until([&] { return !(got += take(session)).empty(); }, limit);
    return got;
  }
  HarnessNode& leader_of(const std::string& key) {
    const RangeId range = nodes[0]->node->directory().range_map().find({{}, sharding::key_slot(key)});
    return **std::ranges::find_if(nodes, [&](HarnessNode* n) { return n->node->replicas().at(range)->leads(); });
  }
};

}  // namespace cairn::test
