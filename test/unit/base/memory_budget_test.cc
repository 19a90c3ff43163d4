#include "base/memory_budget.h"

#include <catch2/catch.hpp>
#include <vector>

namespace cairn {
namespace {

constexpr uint64_t kBudgetMiB = 1U << 20;
using enum MemoryConsumer;

TEST_CASE("reservations may take all memory that the block cache holds, and free it when they end") {
  const auto budget = std::make_shared<MemoryBudget>(160 * kBudgetMiB);
  budget->set_measured(kMemtables, 50 * kBudgetMiB);
  budget->set_measured(kBlockCache, 100 * kBudgetMiB);
  CHECK(budget->left() == 100 * kBudgetMiB);
  {
    MemoryReservation query;
    CHECK(budget->try_reserve(query, kQueries, 100 * kBudgetMiB));
    CHECK(budget->left() == 0);
    CHECK(!budget->try_reserve(query, kQueries, 101 * kBudgetMiB));
    const MemoryReservation moved = std::move(query);
    CHECK(budget->used(kQueries) == 100 * kBudgetMiB);
  }
  CHECK(budget->left() == 100 * kBudgetMiB);
}

TEST_CASE("a block cache of a fixed size counts against the others") {
  const auto budget = std::make_shared<MemoryBudget>(160 * kBudgetMiB, false);
  budget->set_measured(kBlockCache, 100 * kBudgetMiB);
  MemoryReservation query;
  CHECK(budget->try_reserve(query, kQueries, 50 * kBudgetMiB));
  CHECK(!budget->try_reserve(query, kQueries, 61 * kBudgetMiB));
}

TEST_CASE("with an exhausted budget, each consumer can still reserve an eighth of it, and any small amount") {
  const auto budget = std::make_shared<MemoryBudget>(160 * kBudgetMiB);
  budget->set_measured(kTableIndexes, 200 * kBudgetMiB);
  MemoryReservation first, second, script;
  CHECK(budget->try_reserve(first, kQueries, 20 * kBudgetMiB));
  CHECK(budget->try_reserve(second, kQueries, kBudgetMiB));
  CHECK(!budget->try_reserve(second, kQueries, 2 * kBudgetMiB));
  CHECK(budget->try_reserve(first, kQueries, 19 * kBudgetMiB));
  CHECK(budget->try_reserve(script, kScripts, 20 * kBudgetMiB));
  CHECK(budget->refuse(kQueries) ==
        "OOM the node's memory.budget of 167772160 bytes has no more room for queries; nothing was changed");
  CHECK(budget->refusals(kQueries) == 1);
}

TEST_CASE("work that waits for memory starts in order, and two tasks run even with an exhausted budget") {
  const auto budget = std::make_shared<MemoryBudget>(64 * kBudgetMiB);
  const bool exhausted = GENERATE(false, true);
  if (exhausted) budget->set_measured(kOther, 64 * kBudgetMiB);
  const size_t at_once = exhausted ? 2 : 4;
  std::vector<MemoryReservation> begun;
  for (size_t i = 0; i < 10; ++i) {
    budget->admit(kCommands, kBudgetMiB, [&, i](MemoryReservation memory) {
      CHECK(begun.size() == i);
      begun.push_back(std::move(memory));
    });
  }
  for (size_t ended = 0; ended + at_once <= 10; begun.at(ended++) = {}) {
    budget->start_queued_work();
    CHECK(begun.size() == ended + at_once);
  }
  CHECK(budget->waits(kCommands) == 10 - at_once);
}

TEST_CASE("large commands wait for each other's memory and for unread replies, but a lone one may exceed the budget") {
  using enum MemoryBudget::Growth;
  const auto budget = std::make_shared<MemoryBudget>(64 * kBudgetMiB);
  MemoryReservation first, second, replies;
  CHECK(budget->grow_command_reservation(first, 90 * kBudgetMiB) == kGranted);
  CHECK(budget->grow_command_reservation(first, MemoryBudget::kLoneTurnBytes + 1) == kTooLarge);
  CHECK(budget->grow_command_reservation(second, 50 * kBudgetMiB) == kMustWait);
  budget->queue_for_command_memory(50 * kBudgetMiB, [&](MemoryReservation turn) { second = std::move(turn); });
  budget->reserve(replies, kConnections, 30 * kBudgetMiB);
  first = {};
  CHECK(budget->grow_command_reservation(first, 10 * kBudgetMiB) == kMustWait);  // It would fit, but came later.
  budget->start_queued_work();
  CHECK(second.bytes() == 0);
  replies = {};
  budget->start_queued_work();
  CHECK((second.bytes() == 50 * kBudgetMiB && !budget->has_waiting_turns()));
}

TEST_CASE("the invariant check finds a turn that was resized like a plain reservation") {
  const auto budget = std::make_shared<MemoryBudget>(64 * kBudgetMiB);
  MemoryReservation turn;
  REQUIRE(budget->grow_command_reservation(turn, 90 * kBudgetMiB) == MemoryBudget::Growth::kGranted);
  budget->queue_for_command_memory(kBudgetMiB, [](MemoryReservation /*turn*/) {});
  REQUIRE(budget->exhausted());
  CHECK(budget->check_invariants() == nullptr);

  budget->reserve(turn, kCommands, kBudgetMiB);  // This is the broken update: it bypasses the sum of all turns.
  REQUIRE(budget->check_invariants() != nullptr);
  CHECK_THAT(budget->check_invariants(), Catch::StartsWith("running commands hold more memory"));
}

TEST_CASE("memory that a command has freed can be reserved again only after the next measurement") {
  using enum MemoryBudget::Growth;
  const auto budget = std::make_shared<MemoryBudget>(64 * kBudgetMiB);
  MemoryReservation other, first, second;
  budget->set_resident(20 * kBudgetMiB);
  CHECK(budget->grow_command_reservation(other, 2 * kBudgetMiB) == kGranted);
  CHECK(budget->grow_command_reservation(first, 30 * kBudgetMiB) == kGranted);
  first = {};
  CHECK(budget->grow_command_reservation(second, 30 * kBudgetMiB) == kMustWait);
  budget->set_resident(22 * kBudgetMiB);
  CHECK(budget->grow_command_reservation(second, 30 * kBudgetMiB) == kGranted);
}

TEST_CASE("commands that wait for memory fail only after none has started for the maximum wait") {
  const auto budget = std::make_shared<MemoryBudget>(64 * kBudgetMiB);
  std::vector<MemoryReservation> turns;
  for (int i = 0; i < 3; ++i)
    budget->queue_for_command_memory(50 * kBudgetMiB,
                                     [&](MemoryReservation turn) { turns.push_back(std::move(turn)); });
  budget->start_queued_work();
  budget->resolve_stalled_memory_waits(60 * kSecond);
  budget->resolve_stalled_memory_waits(60 * kSecond + MemoryBudget::kTurnWaitMax - 1);
  CHECK(turns.size() == 1);
  budget->resolve_stalled_memory_waits(60 * kSecond + MemoryBudget::kTurnWaitMax);
  REQUIRE(turns.size() == 3);
  CHECK(turns.back().bytes() == 0);
}

TEST_CASE("a small command that fits the budget overtakes a large one that has stalled") {
  const auto budget = std::make_shared<MemoryBudget>(64 * kBudgetMiB);
  MemoryReservation replies, large, small;
  budget->reserve(replies, kConnections, 30 * kBudgetMiB);
  budget->resolve_stalled_memory_waits(60 * kSecond);
  budget->queue_for_command_memory(50 * kBudgetMiB, [&](MemoryReservation turn) { large = std::move(turn); });
  budget->queue_for_command_memory(5 * kBudgetMiB, [&](MemoryReservation turn) { small = std::move(turn); });
  budget->start_queued_work();
  CHECK(small.bytes() == 0);
  budget->resolve_stalled_memory_waits(61 * kSecond);
  CHECK((large.bytes() == 0 && small.bytes() == 5 * kBudgetMiB && budget->has_waiting_turns()));
}

}  // namespace
}  // namespace cairn
