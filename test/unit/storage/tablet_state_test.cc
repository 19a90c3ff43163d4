// The state that a tablet keeps beside its rows, and the splits and merges that store one.
#include <catch2/catch.hpp>

#include "tablet_fixture.h"

using namespace cairn;
using namespace cairn::storage;
using namespace cairn::storage::test;

namespace {
struct Stateful : TabletFixture {
  Stateful() {
    REQUIRE(open());
    put(tablet(), 1, "a", "1");
    put(tablet(), 2, "z", "2");
  }
  bool reshape(Reshape what) {
    bool good = false;
    store->reshape(std::move(what), [&](const Result<void>& result) { good = result.has_value(); });
    machine.settle();
    return good;
  }
  std::string keys(uint64_t range) {
    std::string all;
    for (const auto& [key, value] : everything(tablet(range))) all += key;
    return all;
  }
};
}  // namespace

TEST_CASE("a tablet's state is durable together with its flushed index, and travels with a snapshot") {
  Stateful f;
  REQUIRE(f.tablet()->apply_state(at(3), "first"));
  f.tablet()->flush();
  REQUIRE(f.tablet()->apply_state(at(4), "second"));
  f.machine.settle();
  CHECK(f.tablet()->state() == "second");
  for (int starts = 0; starts < 2; ++starts) REQUIRE(f.open());
  CHECK(f.tablet()->state() == "first");
  CHECK(f.tablet()->applied().index == LogIndex{3});

  Checkpoint made;
  f.tablet()->checkpoint([&](const Result<Checkpoint>& checkpoint) { made = *checkpoint; });
  f.machine.settle();
  CHECK(state_of_snapshot(made.manifest) == "first");
  REQUIRE(f.store->install_now({9}, made.dir, made.manifest, made.position));
  CHECK(f.tablet(9)->state() == "first");
  REQUIRE(f.open());
  CHECK(f.tablet(9)->state() == "first");
}

TEST_CASE("a split leaves both tablets flushed at its log entry, and reuses the parent for the left one") {
  Stateful f;
  const Tablet* parent = f.tablet();
  REQUIRE(f.reshape({{{1}}, "m", {{{1}, "left"}, {{2}, "right"}}, at(3)}));
  CHECK(f.tablet() == parent);
  REQUIRE(f.open());
  CHECK((f.keys(1) == "a" && f.keys(2) == "z"));
  CHECK((f.tablet(1)->state() == "left" && f.tablet(2)->state() == "right"));
  CHECK((f.tablet(1)->flushed() == at(3) && f.tablet(2)->flushed() == at(3)));

  put(f.tablet(1), 4, "zz", "outside of its bounds");
  f.tablet(1)->flush();
  REQUIRE(f.reshape({{{1}, {2}}, "m", {{{3}, "merged"}}, at(5)}));
  CHECK(f.keys(3) == "az");
  CHECK(f.store->tablets() == std::vector<RangeId>{{3}});
}

TEST_CASE("a split with one child drops the right half and its files") {
  Stateful f;
  f.tablet()->flush();
  put(f.tablet(), 3, "y", "3");
  REQUIRE(f.reshape({{{1}}, "m", {{{1}, "left"}}, at(4)}));
  CHECK(f.keys(1) == "a");
  f.machine.settle();
  CHECK(f.fs.list("/data/sst")->size() == f.tablet()->tables().size());
}
