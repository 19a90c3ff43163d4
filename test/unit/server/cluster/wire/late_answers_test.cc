// A link is slow only if it is clearly worse than what most nodes suffer.
#include "server/cluster/wire/late_answers.h"

#include <catch2/catch.hpp>

using namespace cairn;
using namespace cairn::server;

namespace {

// Three nodes report their delays.
struct DelayReports {
  void run(Duration time, const std::vector<Duration>& reported) {
    for (const Instant end = now + time; now < end; now += 100 * kMillisecond) usual.update(now, reported, 3);
  }
  uint64_t seconds_until_one_node_stands_out() {
    const Instant began = now;
    while (usual.get() != 0) run(100 * kMillisecond, {kSecond});
    return (now - began) / kSecond;
  }

  Instant now = kSecond;
  UsualDelay usual;
};

}  // namespace

TEST_CASE("a link is slow only if its delays are harmful and more than twice the usual one") {
  const auto [delay_ms, usual_ms, slow] =
      GENERATE(table<uint64_t, uint64_t, bool>({{90, 0, false}, {150, 0, true}, {150, 80, false}, {450, 150, true}}));
  LateAnswers link;
  for (Instant now = kSecond; now < 3 * kSecond; now += 100 * kMillisecond) {
    link.note(now, delay_ms * kMillisecond);
    link.judge(now, usual_ms * kMillisecond);
  }
  CHECK(link.slow() == slow);
}

TEST_CASE("a single delay is expected to recur for four seconds, and a repeated one for twenty") {
  const uint64_t times = GENERATE(1, 3);
  constexpr Duration kDelay = 200 * kMillisecond;
  LateAnswers link;
  for (uint64_t second = 1; second <= times; ++second) link.note(second * kSecond, kDelay);
  link.judge(4 * kSecond, 0);
  CHECK(link.expected() == kDelay);
  link.judge(10 * kSecond, 0);
  CHECK(link.expected() == (times == 1 ? 0 : kDelay));
  link.judge(21 * kSecond, 0);
  CHECK(link.expected() == 0);
}

TEST_CASE("a delay counts as usual only while most nodes report it") {
  DelayReports reports;
  reports.run(60 * kSecond, {kSecond});
  CHECK(reports.usual.get() == 0);
  reports.run(60 * kSecond, {kSecond, 150 * kMillisecond});
  CHECK(reports.usual.get() == 150 * kMillisecond);
  reports.run(kSecond, {});
  reports.run(kSecond, {kSecond});
  CHECK(reports.usual.get() == 0);
}

TEST_CASE("each time a shared delay returns, it takes longer until a single node is blamed for it") {
  DelayReports reports;
  for (const uint64_t expected : {39, 79, 119, 159}) {
    reports.run(20 * kSecond, {kSecond, kSecond});  // The former leader still remembers its delays.
    CHECK(reports.seconds_until_one_node_stands_out() == expected);
  }
}

TEST_CASE("a shared delay is held for ten minutes at most") {
  DelayReports reports;
  reports.run(1000 * kSecond, {kSecond, kSecond});
  CHECK(reports.seconds_until_one_node_stands_out() == 600);
}

TEST_CASE("single pauses of other nodes do not excuse a node that is always slow") {
  DelayReports reports;
  for (int pause = 0; pause < 5; ++pause) {
    reports.run(25 * kSecond, {kSecond});
    reports.run(4 * kSecond, {kSecond, kSecond});
    CHECK(reports.usual.get() == kSecond);
    CHECK(reports.usual.lasting() == 0);
    CHECK(reports.seconds_until_one_node_stands_out() == 0);
  }
}

TEST_CASE("a single long pause does not raise a small lasting delay") {
  constexpr Duration kSmall = 150 * kMillisecond;
  DelayReports reports;
  reports.run(60 * kSecond, {kSecond, kSmall});
  reports.run(4 * kSecond, {kSecond, kSecond});
  CHECK(reports.usual.lasting() == kSmall);
  reports.run(4 * kSecond, {kSecond, kSmall});
  CHECK(reports.usual.get() == kSmall);
}
