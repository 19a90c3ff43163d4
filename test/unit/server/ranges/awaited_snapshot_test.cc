// Which snapshots the writes of a range wait for.
#include "server/ranges/awaited_snapshot.h"

#include <catch2/catch.hpp>

namespace cairn::server {

TEST_CASE("writes count as waiting for a snapshot only if its receiver is needed for a majority") {
  const auto all_follow = [](NodeId) { return true; };
  const auto second_is_down = [](NodeId node) { return node != NodeId{2}; };
  consensus::Configuration members;
  members.voters = {{{1}, {1}}, {{2}, {2}}, {{3}, {3}}};
  CHECK_FALSE(majority_awaits_snapshot(members, {3}, all_follow));
  CHECK(majority_awaits_snapshot(members, {3}, second_is_down));
  CHECK_FALSE(majority_awaits_snapshot(members, {4}, second_is_down));  // The target of a move does not vote yet.
  members.outgoing = {{{1}, {1}}, {{3}, {3}}};
  CHECK(majority_awaits_snapshot(members, {3}, all_follow));
}

}  // namespace cairn::server
