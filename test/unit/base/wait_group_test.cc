#include "base/wait_group.h"

#include <catch2/catch.hpp>
#include <vector>

namespace cairn {

TEST_CASE("a wait group tells the first error when its last task has ended", "[wait_group]") {
  std::vector<WaitGroup::Outcome> told;
  WaitGroup group([&](const WaitGroup::Outcome& outcome) { told.push_back(outcome); });
  group.begin();
  group.fail("first");
  group.begin();
  group.end(true);
  CHECK(told.empty());
  group.fail("second");
  group.give_up();
  REQUIRE(told.size() == 1);
  CHECK(!told[0].ok);
  CHECK(told[0].error == "first");
}

TEST_CASE("a wait group that is given up ends once, and ignores its late tasks", "[wait_group]") {
  std::vector<bool> told;
  WaitGroup group([&](bool ok) { told.push_back(ok); });
  group.begin();
  group.end(true);
  group.give_up();
  CHECK(group.is_over());
  group.end(true);
  CHECK(told == std::vector{false});
}

}  // namespace cairn
