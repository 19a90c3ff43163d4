// The modes whose clients work in a keyspace of their own: multipaxos, zab, durability, quorum, sites, series,
// transactions, one-slot, indexes, cuts and feed. Each life draws the choices of its keyspace, and they say what it
// must keep.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "server/cluster/state/keyspace_record.h"
#include "test/sim/aim.h"

namespace cairn::sim {

struct ProtocolChoice {
  static constexpr uint32_t kNumber = 20;

  server::KeyspaceRecord keyspace;
  uint64_t sites = 0;               // the nodes are in them by turns; 0: they have no zone
  std::string faults = "mix";       // mode of the nemesis
  std::vector<std::string> spared;  // faults
  bool loses_disks = true;          // by damage, and for good
  bool linearizable = false;
  bool keeps_writes = true;   // that were acknowledged
  bool quorums_meet = false;  // a read sees every write that was acknowledged before it
  bool is_converted = false;  // again and again, so a node that misses a pause may answer TRYAGAIN
  bool tagged = false;        // the keys of one request share a tag
  // If there are any, the clients work in database 0, and their keys lie in `default`, `keyspace` and these keyspaces.
  std::vector<server::KeyspaceRecord> neighbours = {};

  bool spans_keyspaces() const { return !neighbours.empty(); }
  // Gives `keyspace` a prefix rule, and draws neighbours with all shardings and protocols. One of their rules is
  // nested.
  void spread_over_keyspaces(Random& random);
  static constexpr auto kPrefixes = std::to_array<std::string_view>({"", "a:", "b:", "b:c:"});

  static std::optional<ProtocolChoice> draw(const std::string& mode, uint64_t nodes, Random& random, const Aim& aim);
};

}  // namespace cairn::sim
