// The checker of logs accepts what the protocols do, and names what is wrong with a broken update.
#include "consensus/log_invariants.h"

#include <catch2/catch.hpp>

#include "group.h"

namespace cairn::consensus::test {
namespace {

std::string violation_of_log(const Status& status) {
  const char* violation = check_invariants(status);
  return violation != nullptr ? violation : "none";
}

TEST_CASE("a leader that applies too early, lowers a term or resends a matched entry breaks an invariant of its log") {
  Group group(GENERATE(Protocol::kRaft, Protocol::kMultiPaxos, Protocol::kZab));
  group.elect(1);
  group.propose(1, "committed");
  group.settle();
  group.cut = {1};
  group.elect(2);
  group.propose(2, "not committed yet");
  for (const uint64_t node : {1, 2, 3}) CHECK(violation_of_log(group.core(node).status()) == "none");

  Status leader = group.core(2).status();
  REQUIRE(leader.commit < leader.last_index);
  SECTION("the open entry is applied") {
    leader.applied = leader.last_index;
    CHECK(violation_of_log(leader) == "an entry is applied before it is committed");
  }
  SECTION("the open entry has the term of the former leader") {
    leader.last_terms.at(0) = leader.last_terms.at(2);
    CHECK(violation_of_log(leader) == "the terms fall along the log");
  }
  SECTION("a late refusal sets a follower back") {
    leader.peers.at(0).next = leader.peers.at(0).match;
    CHECK(violation_of_log(leader) == "the next entry for a follower is one that it has acknowledged");
  }
}

}  // namespace
}  // namespace cairn::consensus::test
