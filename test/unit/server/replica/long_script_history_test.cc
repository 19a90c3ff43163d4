// A script that keeps leaving the event loop gets only a short try there, and returns when it has become short.
#include "server/commands/scripting/long_script_history.h"

#include <catch2/catch.hpp>

#include "server/commands/scripting/script_call.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

constexpr uint64_t kUsualScriptUnits = 16'000;

struct ScriptWords {
  explicit ScriptWords(const std::string& sha) : header(ScriptCall{.program = {"", sha, ""}}.header()) {}

  std::string header;
  std::array<std::string_view, 4> argv{kScriptCommand.name, header, "", "0"};
};

TEST_CASE("a script that is always too long wastes a small share of the loop's budget") {
  LongScriptHistory history;
  const ScriptWords slow("slow"), other("other");
  constexpr uint64_t kCalls = 1000;
  uint64_t wasted = 0;
  for (uint64_t call = 0; call < kCalls; ++call) {
    wasted += history.budget_for(slow.argv, kUsualScriptUnits);
    history.note_run(slow.argv, true);
    REQUIRE(history.budget_for(other.argv, kUsualScriptUnits) == kUsualScriptUnits);
    history.note_run(other.argv, false);
  }
  CHECK(wasted < kCalls * kUsualScriptUnits / 10);
  history.note_run(slow.argv, false);
  CHECK(history.budget_for(slow.argv, kUsualScriptUnits) == kUsualScriptUnits);
}

TEST_CASE("a script that fits the loop again leaves it at most as often as it had to before") {
  const int long_calls = GENERATE(1, 3, 5, 17, 65, 200);
  LongScriptHistory history;
  const ScriptWords script("script");
  for (int call = 0; call < long_calls; ++call) history.note_run(script.argv, true);
  for (int needless = 0; history.budget_for(script.argv, kUsualScriptUnits) < kUsualScriptUnits; ++needless) {
    REQUIRE(needless < std::min(long_calls, 64));
    history.note_run(script.argv, true);
  }
}

TEST_CASE("after long calls of a script, a call with little work stays on the loop, and each takes effect once") {
  test::QuietRange c;
  test::HarnessNode& leader = c.leader();
  int calls = 0;
  const auto leaves_loop = [&](const std::string& steps) {
    const Counter& runs = leader.node->data_plane().counters().replica.script_runs;
    const uint64_t before = runs.get();
    const std::string text = "local n = redis.call('INCR', KEYS[1]) for i = 1, ARGV[1] do end return n";
    REQUIRE(c.ask(leader, {"EVAL", text, "1", "k", steps}) == ":" + std::to_string(++calls) + "\r\n");
    return runs.get() > before;
  };
  for (int call = 0; call < 3; ++call) REQUIRE(leaves_loop("400000"));
  if (GENERATE(false, true)) {
    CHECK(leaves_loop("100000"));
  } else {
    CHECK(!leaves_loop("100"));
  }
  CHECK(!leaves_loop("100000"));
  CHECK(!leaves_loop("100000"));
}

}  // namespace
}  // namespace cairn::server
