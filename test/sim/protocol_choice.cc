#include "test/sim/protocol_choice.h"

#include <utility>

#include "storage/compaction/options.h"
#include "test/sim/modes.h"

namespace cairn::sim {
namespace {
using consensus::Protocol;
using server::Durability;

void draw_durability(ProtocolChoice& choice, Random& random, const Aim& aim) {
  server::Replication& chosen = choice.keyspace.replication;
  chosen.protocol = static_cast<Protocol>(random.below(3));
  const auto& names = server::kDurabilityNames;
  const auto mode =
      static_cast<Durability>(aim.choose({"durability", {names.begin(), names.end()}}, random.below(names.size())));
  chosen.gate = {mode, static_cast<uint32_t>(random.between(1, 2)), 0};
  // What a follower has in memory survives all that leaves its process alive.
  if (mode == Durability::kSemiSync && random.chance(0.7)) choice.faults = "network";
  choice.loses_disks = choice.faults == "mix";
  choice.keeps_writes = !is_weak(mode) || choice.faults == "network";
}

enum class Quorums : uint8_t { kSingle, kSloppy, kMajorities };  // The order is that of dimensions::kQuorums.

Quorums draw_quorums(Random& random, const Aim& aim) {
  const uint64_t dice = random.below(100);
  return static_cast<Quorums>(aim.choose(dimensions::kQuorums, dice < 15 ? 0 : dice < 35 ? 1 : 2));
}

void draw_convergent(ProtocolChoice& choice, Protocol protocol, uint64_t nodes, Random& random, const Aim& aim) {
  server::Replication& chosen = choice.keyspace.replication;
  chosen.protocol = protocol;
  chosen.siblings = random.chance(0.15);
  // Nothing can notice that such a log has lost its end.
  choice.spared = {"41 log cut short"};
  if (protocol == Protocol::kSites) {
    choice.sites = random.between(2, 3);
    choice.keyspace.replication_factor = static_cast<uint32_t>(random.between(3, nodes));
  } else if (const Quorums quorums = draw_quorums(random, aim); quorums == Quorums::kSingle) {
    chosen.read_quorum = chosen.write_quorum = 1;
  } else if (quorums == Quorums::kSloppy && nodes > 3) {
    chosen.sloppy = true;
  } else {
    choice.quorums_meet = true;
    if (nodes == 5 && random.chance(0.3)) choice.keyspace.replication_factor = 5;
    return;
  }
  // A write may be on one disk only.
  choice.loses_disks = random.chance(0.2);
  choice.keeps_writes = !choice.loses_disks;
  if (!choice.loses_disks)
    choice.spared.insert(choice.spared.end(), {"39 bit flip", "40 damaged log", "43 short read", "44 damaged manifest",
                                               "47 lost segments", "48 damaged last batch"});
}

// `together`: the keys of one request lie in one slot, or in a keyspace that has only one range.
void draw_transactions(ProtocolChoice& choice, bool together, Random& random) {
  // A pause that shortens another one reorders what a client has sent. The workload pauses nodes itself.
  choice.spared = {"19 pause", "20 pause across lease end"};
  server::KeyspaceRecord& keyspace = choice.keyspace;
  if (random.chance(0.25)) keyspace.sharding = together ? server::Sharding::kWhole : server::Sharding::kRange;
  const bool hash = keyspace.sharding == server::Sharding::kHash;
  choice.tagged = together && hash;
  keyspace.ranges = hash ? static_cast<uint32_t>(random.between(1, 6)) : 1;
  keyspace.replication.protocol = random.chance(0.2) ? Protocol::kRaft : static_cast<Protocol>(random.below(3));
}
}  // namespace

void ProtocolChoice::spread_over_keyspaces(Random& random) {
  using server::Sharding;
  constexpr std::array kShardings{Sharding::kHash, Sharding::kWhole, Sharding::kRange, Sharding::kCompound};
  keyspace.rules = {{std::string(kPrefixes[1])}};
  for (uint32_t index = 2; index < kPrefixes.size(); ++index) {
    server::KeyspaceRecord& record = neighbours.emplace_back();
    record.name = "neighbour" + std::to_string(index);
    record.number = kNumber + index;
    record.sharding = kShardings.at(random.below(kShardings.size()));
    const bool has_slots = record.sharding == Sharding::kHash || record.sharding == Sharding::kCompound;
    record.ranges = has_slots ? static_cast<uint32_t>(random.between(1, 2)) : 1;
    record.replication.protocol = static_cast<Protocol>(random.below(3));
    record.rules = {{std::string(kPrefixes.at(index))}};
  }
}

std::optional<ProtocolChoice> ProtocolChoice::draw(const std::string& mode, uint64_t nodes, Random& random,
                                                   const Aim& aim) {
  ProtocolChoice choice;
  server::Replication& chosen = choice.keyspace.replication;
  if (mode == "multipaxos" || mode == "zab") {
    choice.linearizable = true;
    chosen.protocol = mode == "zab" ? Protocol::kZab : Protocol::kMultiPaxos;
    choice.keyspace.rebalancing = static_cast<sharding::Rebalancing>(random.below(sharding::kRebalancingNames.size()));
    if (mode == "multipaxos" && nodes > 3 && random.chance(0.3)) {
      choice.keyspace.replication_factor = static_cast<uint32_t>(nodes);
      chosen.write_quorum = static_cast<uint32_t>(random.between(2, nodes - 1));
    }
  } else if (mode == "durability") {
    draw_durability(choice, random, aim);
  } else if (mode == "quorum" || mode == "sites") {
    draw_convergent(choice, mode == "sites" ? Protocol::kSites : Protocol::kQuorum, nodes, random, aim);
    if (aim.choose("ring", random.chance(0.4))) choice.keyspace.rebalancing = sharding::Rebalancing::kProportional;
  } else if (mode == "series") {
    chosen.protocol = static_cast<Protocol>(random.below(3));
    if (random.chance(0.5)) {
      choice.keyspace.strategy = storage::StrategyKind::kTwcs;
      choice.keyspace.retention_ms = uint64_t{30} * 86'400'000;
    }
  } else if (mode == "transactions" || mode == "one-slot") {
    draw_transactions(choice, mode == "one-slot" || random.chance(0.1), random);
  } else if (mode == "indexes") {
    draw_transactions(choice, false, random);
    if (choice.keyspace.sharding == server::Sharding::kRange) choice.keyspace.sharding = server::Sharding::kCompound;
  } else if (mode == "cuts") {
    if (random.chance(0.4)) draw_durability(choice, random, aim);
    draw_transactions(choice, false, random);
  } else if (mode == "feed") {
    if (random.chance(0.25) || aim.restricts("durability")) draw_durability(choice, random, aim);
    draw_transactions(choice, random.chance(0.05), random);
    if (choice.keyspace.sharding == server::Sharding::kHash && random.chance(0.2))
      choice.keyspace.sharding = server::Sharding::kCompound;
    if (random.chance(0.7)) chosen.protocol = Protocol::kRaft;
  } else {
    return std::nullopt;
  }
  if (aim.restricts("protocol"))
    chosen.protocol =
        static_cast<Protocol>(aim.choose(dimensions::kLeaderProtocol, std::to_underlying(chosen.protocol)));
  choice.keyspace.name = mode;
  choice.keyspace.number = kNumber;
  if (choice.keyspace.ranges == 0) choice.keyspace.ranges = static_cast<uint32_t>(random.between(1, 3));
  return choice;
}

}  // namespace cairn::sim
