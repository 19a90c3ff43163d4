#include "test/sim/transactions/list_checker.h"

#include <catch2/catch.hpp>
#include <map>

#include "base/random.h"

namespace cairn::sim::transactions {
namespace {
using Kind = Anomaly::Kind;
using Kinds = std::vector<Kind>;

Step push(std::string key, uint64_t element, std::optional<size_t> length = {}) {
  return {std::move(key), element, {}, length};
}
Step list(std::string key, std::vector<uint64_t> elements) { return {std::move(key), {}, std::move(elements)}; }

// On a connection of its own.
Transaction during(Instant from, Instant to, std::vector<Step> steps, Outcome outcome = Outcome::kOk) {
  static uint64_t connection = 1;
  return {++connection, std::move(steps), outcome, from, to};
}
// Beside all others of its kind.
Transaction early(std::vector<Step> steps, Outcome outcome = Outcome::kOk) {
  return during(1, 9, std::move(steps), outcome);
}
Transaction late(std::vector<Step> steps) { return during(10, 19, std::move(steps)); }
Transaction piped(std::vector<Step> steps, Outcome outcome = Outcome::kOk) {
  return {1, std::move(steps), outcome, 1, 9};
}

Kinds kinds_in(const History& history) {
  Kinds kinds;
  for (const Anomaly& anomaly : check_lists(history)) kinds.push_back(anomaly.kind);
  return kinds;
}

// The first line of the only anomaly.
std::string finding_in(const History& history) {
  const std::vector<Anomaly> anomalies = check_lists(history);
  REQUIRE(anomalies.size() == 1);
  return anomalies[0].text.substr(0, anomalies[0].text.find('\n'));
}

// The transactions run one after another, each at some moment between its request and its reply.
History serial_history(uint64_t seed, size_t length) {
  SeededRandom random(seed);
  std::map<std::string, std::vector<uint64_t>> lists;
  History history;
  for (uint64_t element = 0, now = 100; history.size() < length; now += 10) {
    const bool unknown = random.chance(0.1), applied = random.chance(0.9);
    const Outcome outcome = unknown ? Outcome::kUnknown : applied ? Outcome::kOk : Outcome::kNotApplied;
    Transaction& transaction = history.emplace_back(random.below(5), std::vector<Step>(random.between(1, 4)), outcome);
    transaction.invoked = now - random.below(50);
    transaction.returned = now + random.below(50);
    for (Step& step : transaction.steps) {
      const std::string key = std::to_string(history.size() / 30 + random.below(3));
      step = random.chance(0.5) ? list(key, lists[key]) : push(key, ++element, lists[key].size() + 1);
      if (step.appended && applied) lists[key].push_back(element);
    }
  }
  return history;
}
}  // namespace

TEST_CASE("lists: valid histories have no anomaly") {
  CHECK(kinds_in({}).empty());
  CHECK(kinds_in({early({push("x", 1, 2)}), early({push("x", 2, 1)}), late({list("x", {2, 1})})}).empty());
  CHECK(kinds_in({early({list("x", {1})}), early({push("x", 1)}), early({list("x", {})})}).empty());
  CHECK(kinds_in({early({list("x", {}), push("x", 1), list("x", {1}), push("x", 2)}), late({push("x", 3)})}).empty());
  CHECK(kinds_in({during(1, 5, {push("x", 1)}), during(5, 6, {list("x", {})})}).empty());
  for (uint64_t seed = 1; seed <= 200; ++seed) CHECK(kinds_in(serial_history(seed, 100)).empty());
}

TEST_CASE("lists: a transaction of unknown outcome happens wholly, at any later time, or never") {
  const Transaction unknown = early({push("x", 1), push("y", 2)}, Outcome::kUnknown);
  CHECK(kinds_in({unknown, late({list("x", {}), list("y", {})})}).empty());
  CHECK(kinds_in({unknown, late({list("x", {})}), during(20, 21, {list("x", {1}), list("y", {2})})}).empty());
  CHECK(finding_in({unknown, late({list("x", {1}), list("y", {})})}) ==
        "cycle: T0 -write-read x-> T1 -read-write y-> T0");
  CHECK(finding_in({early({list("x", {1})}), during(10, 0, {push("x", 1)}, Outcome::kUnknown)}) ==
        "cycle: T0 -real time-> T1 -write-read x-> T0");
  CHECK(kinds_in({early({list("x", {7})}, Outcome::kUnknown)}).empty());
}

TEST_CASE("lists: what one key shows") {
  const Transaction one = early({push("x", 1)}), two = early({push("x", 2)});
  CHECK(kinds_in({one, two, late({list("x", {1, 2, 1})})}) == Kinds{Kind::kDouble});
  CHECK(kinds_in({early({push("x", 1)}, Outcome::kNotApplied), late({list("x", {1})})}) == Kinds{Kind::kAbortedRead});
  CHECK(kinds_in({one, late({list("y", {1})})}) == Kinds{Kind::kInvented});
  CHECK(kinds_in({one, two, late({list("x", {2})})}) == Kinds{Kind::kLost});
  CHECK(kinds_in({one, two, early({list("x", {2})}), late({list("x", {1, 2})})}) == Kinds{Kind::kIncompatibleOrder});
  CHECK(kinds_in({one, early({push("x", 2, 1)}), late({list("x", {1, 2})})}) == Kinds{Kind::kWrongLength});
  CHECK(kinds_in({one, early({push("x", 2, 1)}), early({list("x", {1})})}) == Kinds{Kind::kWrongLength});
}

TEST_CASE("lists: a transaction keeps the order of its steps") {
  CHECK(kinds_in({early({push("x", 1), list("x", {})})}) == Kinds{Kind::kInternal});
  CHECK(kinds_in({early({list("x", {1}), push("x", 1)})}) == Kinds{Kind::kInternal});
  CHECK(kinds_in({early({push("x", 1), push("x", 2)}), late({list("x", {2, 1})})}) == Kinds{Kind::kInternal});
}

TEST_CASE("lists: cycles of dependencies") {
  SECTION("writes in two orders") {
    CHECK(finding_in({early({push("x", 1), push("y", 2)}), early({push("x", 3), push("y", 4)}),
                      late({list("x", {1, 3}), list("y", {4, 2})})}) ==
          "cycle: T0 -write-write x-> T1 -write-write y-> T0");
  }
  SECTION("each reads the other") {
    CHECK(finding_in({early({push("x", 1), list("y", {2})}), early({push("y", 2), list("x", {1})})}) ==
          "cycle: T0 -write-read x-> T1 -write-read y-> T0");
  }
  SECTION("a read in the middle of a transaction") {
    CHECK(finding_in({early({push("x", 1), push("x", 2)}), early({list("x", {1})})}) ==
          "cycle: T0 -write-read x-> T1 -read-write x-> T0");
  }
  SECTION("write skew") {
    CHECK(finding_in({early({list("x", {}), push("y", 1)}), early({list("y", {}), push("x", 2)})}) ==
          "cycle: T0 -read-write x-> T1 -read-write y-> T0");
  }
  SECTION("a lost update") {
    CHECK(finding_in({early({list("x", {}), push("x", 1)}), early({list("x", {}), push("x", 2)})}) ==
          "cycle: T0 -read-write x-> T1 -read-write x-> T0");
  }
  SECTION("a long fork") {
    CHECK(finding_in({early({push("x", 1)}), early({push("y", 2)}), early({list("x", {1}), list("y", {})}),
                      early({list("x", {}), list("y", {2})})}) ==
          "cycle: T0 -write-read x-> T2 -read-write y-> T1 -write-read y-> T3 -read-write x-> T0");
  }
  SECTION("a stale read") {
    CHECK(finding_in({early({push("x", 1)}), late({list("x", {})}), late({list("x", {1})})}) ==
          "cycle: T0 -real time-> T1 -read-write x-> T0");
  }
}

TEST_CASE("lists: a pipeline keeps its order on each key") {
  CHECK(finding_in({piped({list("x", {1})}), piped({push("x", 1)}, Outcome::kUnknown)}) ==
        "cycle: T0 -pipeline x-> T1 -write-read x-> T0");
  CHECK(finding_in({piped({push("x", 1)}), piped({list("x", {})})}) == "cycle: T0 -pipeline x-> T1 -read-write x-> T0");
  CHECK(finding_in({piped({push("x", 1)}), piped({push("x", 2)}), late({list("x", {2, 1})})}) ==
        "cycle: T0 -pipeline x-> T1 -write-write x-> T0");
  CHECK(kinds_in({piped({push("x", 1)}, Outcome::kUnknown), piped({list("x", {})}), late({list("x", {1})})}).empty());

  History reads{early({push("x", 1)}), piped({list("x", {1})}), piped({list("x", {})})};
  CHECK(kinds_in(reads) == Kinds{Kind::kCycle});
  reads[2].passes_reads = true;
  CHECK(kinds_in(reads).empty());
}

TEST_CASE("lists: a pipeline keeps its order across keys") {
  const auto second = [](std::vector<Step> steps) { return Transaction{2, std::move(steps), Outcome::kOk, 1, 9}; };
  const Transaction both = late({list("x", {1}), list("y", {2})});
  const History history = GENERATE_COPY(
      History{piped({push("x", 1)}), piped({push("y", 2)}), second({list("y", {2})}), second({list("x", {})}), both},
      History{piped({list("y", {2})}), piped({list("x", {})}), second({push("x", 1)}), second({push("y", 2)}), both},
      History{piped({push("x", 1)}), piped({list("y", {})}), second({push("y", 2)}), second({list("x", {})}), both},
      History{piped({push("x", 1)}), piped({push("y", 2)}), second({push("y", 3)}), second({push("x", 4)}),
              late({list("x", {4, 1}), list("y", {2, 3})})});
  CHECK(kinds_in(history) == Kinds{Kind::kCycle});
}

TEST_CASE("lists: no write happens behind one that the cluster has failed") {
  History history{piped({push("x", 1)}, Outcome::kNotApplied), piped({push("y", 2)}), late({list("x", {})})};
  history[0].pipeline = history[1].pipeline = 1;
  history[0].error = "-CLUSTERDOWN no leader";
  CHECK(kinds_in(history) == Kinds{Kind::kBehindFailure});
  history[0].error = "-MISCONF the disk is full";
  CHECK(kinds_in(history).empty());
  history[0].outcome = Outcome::kUnknown;
  history[0].error = "-INDETERMINATE its leader was lost";
  CHECK(kinds_in(history) == Kinds{Kind::kBehindFailure});
  history[2] = late({list("x", {1})});
  CHECK(kinds_in(history).empty());
}

TEST_CASE("lists: after READONLY a script may be overtaken on a key that it does not declare, but overtakes nothing") {
  History history{piped({push("x", 1)}), piped({push("x", 2)}), late({list("x", {2, 1})})};
  history[0].passes_reads = history[1].passes_reads = true;
  history[1].steps[0].declared = false;
  CHECK(kinds_in(history) == Kinds{Kind::kCycle});
  history[0].steps[0].declared = false;
  CHECK(kinds_in(history).empty());
}

TEST_CASE("lists: a long history gives a short cycle") {
  History history = serial_history(1, 50'000);
  history.push_back(during(1, 2, {push("x", 1)}));
  history.push_back(during(3, 4, {list("x", {1})}));
  REQUIRE(kinds_in(history).empty());
  history.push_back(during(1'000'000, 1'000'001, {list("x", {})}));
  const std::vector<Anomaly> anomalies = check_lists(history);
  REQUIRE(anomalies.size() == 1);
  CHECK(std::ranges::count(anomalies[0].text, '\n') == 2);
  CHECK_THAT(anomalies[0].text, Catch::Contains("0.001000..0.001000, command) read x []"));
}

}  // namespace cairn::sim::transactions
