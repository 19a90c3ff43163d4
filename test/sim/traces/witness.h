// The simulator's own record of one command. It knows nothing of traces: it reads the frames on the network and the
// state of the replicas, and recognizes the command by a mark in its keys.
#pragma once

#include <map>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "consensus/message.h"
#include "test/sim/harness/cluster.h"

namespace cairn::sim::traces {

struct Fact {
  std::string kind;  // A trace has this kind for the step.
  uint64_t node = 0, to = 0;
  uint64_t range = 0, index = 0;  // Both are 0 unless the step is about an entry.
  friend auto operator<=>(const Fact&, const Fact&) = default;
};
using Facts = std::multimap<Fact, Instant>;  // Each has the time at which it has happened.

class Witness {
 public:
  Witness(Cluster& cluster, std::string mark);
  ~Witness() { cluster_.network().on_data = nullptr; }
  Witness(const Witness&) = delete;
  Witness& operator=(const Witness&) = delete;

  static bool sees(std::string_view kind);  // Whether it records steps of this kind.
  void look_at_replicas();                  // Call this after each event of the world.
  const Facts& facts() const { return facts_; }

 private:
  using Request = std::tuple<NodeId, NodeId, uint64_t>;  // The sender, the receiver and the number of a request.
  void see_frame(NodeId from, NodeId to, std::string_view frame);
  void see_consensus(NodeId from, NodeId to, RangeId range, const consensus::Message& message);
  void note_once(const Fact& fact);

  Cluster& cluster_;
  const std::string mark_;
  Facts facts_;
  std::set<Request> commands_, notes_;
  std::set<std::pair<RangeId, LogIndex>> entries_;
};

}  // namespace cairn::sim::traces
