// A Cluster for tests that are written in C++: nodes 1 to n, with links that support nobody, so that any node may
// campaign.
#pragma once

#include <algorithm>
#include <catch2/catch.hpp>
#include <functional>
#include <initializer_list>

#include "cluster.h"

namespace cairn::consensus::test {

inline Configuration group_of(std::initializer_list<uint64_t> voters) {
  Configuration configuration;
  for (const uint64_t id : voters) configuration.voters.push_back({{id}, {id * 10}});
  return configuration;
}

class Group final : public Cluster {
 public:
  using Texts = std::vector<std::string>;

  explicit Group(Protocol protocol, const Configuration& start = group_of({1, 2, 3}), const RaftOptions& chosen = {})
      : Cluster(1, protocol) {
    options = chosen;
    options.commit_notice_delay = 0;
    for (uint64_t id = 1; id <= kNodes; ++id) add({id}, start);
    for (auto& [id, n] : nodes) {
      for (uint64_t other = 1; other <= kNodes; ++other) n->links.peers[{other}].reachable = true;
    }
  }

  const ReplicatedLog& core(uint64_t id) { return *node({id}).core; }
  // Until nothing moves. Packets that `lost` names are dropped.
  void settle(const std::function<bool(const Packet&)>& lost = nullptr) {
    for (bool moved = true; moved;) {
      moved = !network.empty();
      for (const Packet& packet : std::exchange(network, {})) {
        if (!lost || !lost(packet)) deliver(packet);
      }
      for (auto& [id, n] : nodes) {
        if (!slow_disks.contains(id.value)) sync(id);
        apply(id);
      }
      moved = moved || !network.empty();
    }
  }
  void elect(uint64_t id) {
    campaign(id);
    settle();
    REQUIRE(core(id).may_propose());
  }
  // The others have forgotten their leader, as after its death. A first try tells the node the newest term.
  void campaign(uint64_t id) {
    for (int attempt = 0; attempt < 2; ++attempt) {
      for (auto& [other, n] : nodes) {
        if (n->running && n->core->role() == Role::kFollower) step(other, Removed{n->core->leader()});
      }
      const Term before = core(id).term();
      step({id}, Campaign{});
      if (std::ranges::none_of(nodes,
                               [&](const auto& n) { return n.second->running && n.second->core->term() > before; }))
        return;
      settle();
    }
  }
  void propose(uint64_t id, const std::string& text) { step({id}, Propose{{EntryType::kData, 0, SharedBytes(text)}}); }
  // Leaders ask again for what is unanswered.
  void retry() {
    now += options.retry_interval;
    for (auto& [id, n] : nodes) {
      if (n->running && n->core->role() == Role::kLeader) step(id, TimeReached{});
    }
    settle();
  }
  void restart(uint64_t id) {
    if (node({id}).running) stop({id});
    start({id});
    step({id}, TimeReached{});
  }
  Texts data(uint64_t id) {
    Texts texts;
    for (const Entry& entry : node({id}).machine) {
      if (entry.type == EntryType::kData) texts.emplace_back(entry.payload.view());
    }
    return texts;
  }

  bool connected(NodeId a, NodeId b) override { return !cut.contains(a.value) && !cut.contains(b.value); }
  void observe(Node& n, const Output& out) override {
    for (const ProtocolEvent& event : out.protocol_events) shown[n.id.value].push_back(event);
    for (const Event& event : out.events) {
      if (event.kind == Event::Kind::kPhase) phases.push_back(event.detail);
    }
    reads.insert(reads.end(), out.reads.begin(), out.reads.end());
    snapshots_needed += out.need_snapshot.size();
    if (out.proposed) proposed = *out.proposed;
  }

  std::set<uint64_t> cut, slow_disks;
  Texts phases;
  std::map<uint64_t, std::vector<ProtocolEvent>> shown;  // by node
  std::vector<ReadReady> reads;
  size_t snapshots_needed = 0;
  ProposalResult proposed;

 private:
  static constexpr uint64_t kNodes = 5;
};

template <class Kind>
bool is(const Packet& packet) {
  return std::holds_alternative<Kind>(packet.message);
}

}  // namespace cairn::consensus::test
