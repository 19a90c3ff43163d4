#include "consensus/convergent/versioned.h"

#include <array>
#include <catch2/catch.hpp>

#include "base/random.h"
#include "consensus/convergent/merkle_tree.h"
#include "consensus/convergent/replica_set.h"

namespace cairn::consensus {
namespace {

// Three actors write and gossip. Their clocks differ widely.
std::vector<Versioned> random_states(SeededRandom& random) {
  std::array<Versioned, 3> replicas;
  std::array<StampClock, 3> clocks;
  std::vector<Versioned> states;
  while (states.size() < 40) {
    const uint64_t actor = random.below(3);
    Versioned& own = replicas.at(actor);
    clocks.at(actor).observe(own.newest_stamp_time());
    const Stamp stamp{clocks.at(actor).next(random.below(3) + states.size() / 8), actor + 1};
    const std::string name = std::to_string(random.below(3));
    switch (random.below(10)) {
      case 0: own.replace_with_string(stamp, name); break;
      case 1: own = {own.replaced, stamp, own.seen, {}}; break;
      case 2: own.add_part({stamp, Part::Kind::kMember, name}); break;
      case 3: own.add_part({.dot = stamp, .kind = Part::Kind::kExpiry, .number = random.next()}); break;
      case 4: own.add_part({.dot = stamp, .value = name}); break;
      case 5: own.increment_counter(stamp, Part::Kind::kFieldCount, name, random.next()); break;
      case 6: std::erase_if(own.parts, [&](const Part& part) { return part.name == name; }); break;
      default: own = merge(own, replicas.at(random.below(3)));
    }
    states.push_back(own);
  }
  return states;
}

std::string bytes_of(const Versioned& state) {
  std::string bytes;
  state.encode(bytes);
  return bytes;
}

TEST_CASE("merging versions is commutative, associative and idempotent") {
  SeededRandom random(7);
  for (int history = 0; history < 200; ++history) {
    const std::vector<Versioned> states = random_states(random);
    for (int triple = 0; triple < 40; ++triple) {
      const Versioned &a = states[random.below(40)], &b = states[random.below(40)], &c = states[random.below(40)];
      REQUIRE(merge(a, b) == merge(b, a));
      REQUIRE(merge(merge(a, b), c) == merge(a, merge(b, c)));
      REQUIRE(merge(a, a) == a);
      REQUIRE(Versioned::decode(bytes_of(merge(a, b))) == merge(a, b));
    }
  }
}

TEST_CASE("corrupt bytes fail to decode, or decode to a version that encodes and decodes unchanged") {
  SeededRandom random(8);
  for (int history = 0; history < 200; ++history) {
    for (const Versioned& state : random_states(random)) {
      std::string bytes = bytes_of(state);
      bytes[random.below(bytes.size())] = static_cast<char>(random.next());
      if (const auto read = Versioned::decode(bytes)) REQUIRE(Versioned::decode(bytes_of(*read)) == read);
    }
  }
}

TEST_CASE("a stored string part that has a field name fails to decode") {
  Versioned state;
  state.replaced = {1, 1};
  state.parts.push_back({state.replaced, Part::Kind::kField, "name", "value"});
  std::string bytes = bytes_of(state);
  REQUIRE(Versioned::decode(bytes) == state);
  bytes.at(2 + 2 * sizeof(Stamp)) = static_cast<char>(Part::Kind::kText);
  CHECK_FALSE(Versioned::decode(bytes));
}

TEST_CASE("an add outlives a concurrent removal, and a removed count does not come back with an increment") {
  Versioned east;
  east.add_part({{1, 1}, Part::Kind::kMember, "m"});
  east.increment_counter({2, 1}, Part::Kind::kCount, {}, 100);
  Versioned west = east;
  west.parts.clear();
  east.increment_counter({3, 1}, Part::Kind::kCount, {}, 1);
  east.add_part({{4, 1}, Part::Kind::kMember, "m"});
  CHECK(merge(east, west).parts == std::vector<Part>{{{4, 1}, Part::Kind::kMember, "m"}});
}

TEST_CASE("a Merkle tree tells where two replicas differ, whatever the order of their writes") {
  MerkleTree a, b;
  a.toggle(70, 5);
  a.toggle(4095, 9);
  b.toggle(4095, 9);
  CHECK(a.root() != b.root());
  CHECK(a.branch(63) == b.branch(63));
  CHECK(a.branch(1) != b.branch(1));
  CHECK(a.leaf(70) != b.leaf(70));
  b.toggle(70, 5);
  CHECK(a.root() == b.root());
}

TEST_CASE("during a move, a quorum needs a majority of both the old and the new replicas") {
  const ReplicaSet replicas{{{1}, {2}, {3}}, {{1}, {2}, {4}}, {{1}, {2}, {3}, {4}}, 2};
  const Quorum majority(replicas, Quorum::kMajority);
  CHECK(majority.is_satisfied_by(0b0011));
  CHECK(majority.is_satisfied_by(0b1101));
  CHECK_FALSE(majority.is_satisfied_by(0b0101));
  CHECK_FALSE(majority.is_satisfied_by(0b1001));
  CHECK_FALSE(Quorum(replicas, Quorum::kAll).is_satisfied_by(0b0111));
  // A site that loses its last replica needs the others.
  const Quorum leaving(replicas, Quorum::kMajority, [](NodeId node) { return node.value == 3; });
  CHECK_FALSE(leaving.is_satisfied_by(0b0100));
  CHECK(leaving.is_satisfied_by(0b0111));
}

}  // namespace
}  // namespace cairn::consensus
