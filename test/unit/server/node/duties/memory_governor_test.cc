// Whole nodes with a small memory budget.
#include "server/node/duties/memory_governor.h"

#include <catch2/catch.hpp>

#include "base/memory_budget.h"
#include "storage/tablet/tablet_store.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct SmallBudget : test::QuietRange {
  static constexpr uint64_t kBudget = 4U << 20;
  SmallBudget()
      : QuietRange([](size_t /*node*/, NodeOptions& options) {
          options.balance = false;
          options.memory_budget_bytes = kBudget;
          options.cache_follows_budget = true;
          options.store.memtable_budget_bytes = kBudget / 8;
        }) {}

  Session& session = client(*nodes[0]);

  // Writes 300 hashes of 20 kB.
  void write_documents() {
    for (int i = 0; i < 300; ++i)
      REQUIRE(ask(session, {"HSET", "d" + std::to_string(i), "at", std::to_string(i), "body",
                            std::string(20'000, 'x')}) == ":2\r\n");
  }
  void check_refused(const Words& command, MemoryConsumer consumer) {
    CHECK_THAT(last_reply(session, {command}),
               Catch::StartsWith("-OOM the node's memory.budget") &&
                   Catch::Contains(std::string(kMemoryConsumerNames.at(static_cast<size_t>(consumer)))));
    h.run_for(kSecond);
    for (const test::HarnessNode* node : nodes) CHECK(node->node->memory_budget().used(consumer) == 0);
  }
};

TEST_CASE("a max-min fair cap reduces the largest sizes first") {
  CHECK(max_min_fair_cap({10, 20, 30}, 60) == UINT64_MAX);
  CHECK(max_min_fair_cap({30, 10, 100}, 90) == 50);
  CHECK(max_min_fair_cap({30, 10, 100}, 50) == 20);
  CHECK(max_min_fair_cap({}, 0) == UINT64_MAX);
}

TEST_CASE_METHOD(SmallBudget, "a late page of a search needs no memory for the documents before it") {
  REQUIRE(ask(session, {"FT.CREATE", "i", "PREFIX", "1", "d", "SCHEMA", "at", "NUMERIC", "SORTABLE"}) == "+OK\r\n");
  h.run_for(3 * kSecond);
  write_documents();
  check_refused({"FT.SEARCH", "i", "*", "LIMIT", "0", "300"}, MemoryConsumer::kQueries);
  const std::string page = last_reply(session, {{"FT.SEARCH", "i", "*", "SORTBY", "at", "LIMIT", "295", "10"}});
  const std::string same = last_reply(session, {{"FT.SEARCH", "i", "@at:[295 299]", "SORTBY", "at"}});
  CHECK(page == "*11\r\n:300" + same.substr(same.find("\r\n$")));
  check_refused({"FT.AGGREGATE", "i", "*", "LOAD", "*"}, MemoryConsumer::kQueries);
}

TEST_CASE_METHOD(SmallBudget, "a late page of a search is whole and sorted while its hits change their ranks") {
  REQUIRE(ask(session, {"FT.CREATE", "i", "PREFIX", "1", "d", "SCHEMA", "at", "NUMERIC", "SORTABLE"}) == "+OK\r\n");
  h.run_for(3 * kSecond);
  for (int i = 0; i < 60; ++i) ask(session, {"HSET", "d" + std::to_string(i), "at", std::to_string(100 + i)});
  Session& writer = client(*nodes[1]);
  send(session, {{"FT.SEARCH", "i", "*", "SORTBY", "at", "RETURN", "1", "at", "LIMIT", "57", "3"}});
  const size_t changes = GENERATE(1U, 5U, 40U);
  for (size_t i = 0; i < changes; ++i) ask(writer, {"HSET", "d" + std::to_string(59 - i), "at", "1"});
  const std::string reply = replies(session, 1).at(0);
  CHECK_THAT(reply, Catch::StartsWith("*7\r\n:60\r\n") && !Catch::Contains("at\r\n$1\r\n1\r\n"));
}

TEST_CASE_METHOD(SmallBudget, "a script or a transaction that outgrows the memory budget changes nothing") {
  check_refused({"EVAL", "redis.call('SET', KEYS[1], 1) return #string.rep('x', 8e6)", "1", "k"},
                MemoryConsumer::kScripts);
  CHECK(ask(session, {"EXISTS", "k"}) == ":0\r\n");
  write_documents();
  Words script{"EVAL",
               "for _, key in ipairs(KEYS) do redis.call('HSET', key, 'at', redis.call('HSTRLEN', key, 'body')) end",
               "300"};
  for (int i = 0; i < 300; ++i) script.push_back("d" + std::to_string(i));
  check_refused(script, MemoryConsumer::kTransactions);
  CHECK(ask(session, {"HGET", "d0", "at"}) == "$1\r\n0\r\n");
}

TEST_CASE_METHOD(SmallBudget, "the samples of many series take from the memory budget") {
  for (int series = 0; series < 40; ++series) {
    const std::string key = "s" + std::to_string(series);
    REQUIRE(ask(session, {"TS.CREATE", key, "LABELS", "kind", "load"}) == "+OK\r\n");
    Words add{"TS.MADD"};
    for (int sample = 1; sample <= 3000; ++sample) add.insert(add.end(), {key, std::to_string(sample), "0.123456789"});
    last_reply(session, {add});
  }
  check_refused({"TS.MRANGE", "-", "+", "FILTER", "kind=load"}, MemoryConsumer::kQueries);
}

TEST_CASE_METHOD(SmallBudget, "the commands behind MULTI take from the memory budget") {
  std::vector<Words> commands(1, Words{"MULTI"});
  commands.resize(30, Words{"SET", "k", std::string(200'000, 'x')});
  commands.push_back({"EXEC"});
  send(session, commands);
  const auto answers = replies(session, commands.size());
  CHECK_THAT(answers.at(29), Catch::StartsWith("-OOM") && Catch::Contains("transactions"));
  CHECK_THAT(answers.at(30), Catch::StartsWith("-EXECABORT"));
  CHECK(nodes[0]->node->memory_budget().used(MemoryConsumer::kTransactions) == 0);
}

TEST_CASE("many open transactions leave memory for one large command, and a single one may take all that is left") {
  constexpr uint64_t kMiB = 1U << 20;
  const uint64_t total = GENERATE(192U, 1600U) * kMiB;
  const auto budget = std::make_shared<MemoryBudget>(total);
  budget->set_measured(MemoryConsumer::kOther, 50 * kMiB);
  const uint64_t left = budget->left();
  CHECK(Transaction().reserve(*budget, left));
  std::vector<Transaction> open(1);
  while (open.back().reserve(*budget, kMiB)) open.emplace_back();
  CHECK(budget->used(MemoryConsumer::kTransactions) == (total == 192 * kMiB ? 54 * kMiB : left));
  CHECK(budget->unreclaimable_bytes() + MemoryBudget::kLoneTurnBytes <= total + total / 16);
  CHECK(open.back().reserve(*budget, 1000));
}

TEST_CASE_METHOD(SmallBudget, "an abandoned cursor frees its memory for new ones, and FT.DROPINDEX frees the rest") {
  REQUIRE(ask(session, {"FT.CREATE", "i", "PREFIX", "1", "d", "SCHEMA", "at", "NUMERIC"}) == "+OK\r\n");
  h.run_for(3 * kSecond);
  write_documents();
  const Words open{"FT.AGGREGATE", "i", "@at:[0 59]", "LOAD", "*", "WITHCURSOR", "COUNT", "1"};
  size_t opened = 0;
  while (opened < 10 && !last_reply(session, {open}).starts_with("-OOM")) ++opened;
  REQUIRE(opened < 10);
  h.run_for(6 * kSecond);
  CHECK_THAT(last_reply(session, {open}), Catch::StartsWith("*2\r\n"));
  CHECK(nodes[0]->node->memory_budget().used(MemoryConsumer::kQueries) > 0);
  REQUIRE(last_reply(client(*nodes[1]), {{"FT.DROPINDEX", "i"}}) == "+OK\r\n");
  h.run_for(kSecond);
  CHECK(nodes[0]->node->memory_budget().used(MemoryConsumer::kQueries) == 0);
}

TEST_CASE_METHOD(SmallBudget,
                 "the in-memory logs of all ranges stay within their share, and an absent follower still catches up") {
  const bool away = GENERATE(false, true);
  if (away) cut_off(*nodes[2]);
  h.run_for(5 * kSecond);
  write_documents();
  h.run_for(kSecond);
  uint64_t payloads = 0;
  for (const auto& [id, replica] : nodes[0]->node->replicas()) payloads += replica->core().log_bytes();
  CHECK(payloads <= kBudget / 2);
  h.cut.clear();
  const auto caught_up = [&](const auto& one) {
    return one.second->applied() == nodes[0]->node->replicas().at(one.first)->applied();
  };
  CHECK(h.run_until([&] { return std::ranges::all_of(nodes[2]->node->replicas(), caught_up); }, 60 * kSecond));
}

TEST_CASE_METHOD(SmallBudget, "the block cache shrinks when the process uses more other memory, and grows again") {
  const auto capacity = [&] {
    h.run_for(20 * kSecond);
    return nodes[0]->node->data_plane().store().resources().cache_capacity;
  };
  uint64_t resident = kBudget / 2;
  nodes[0]->node->memory().process_bytes = [&] { return resident; };
  CHECK(capacity() == Approx(kBudget / 16.0 * 7).epsilon(0.02));
  resident = 2 * kBudget;
  CHECK(capacity() == kBudget / 64);
  resident = kBudget / 4;
  CHECK(capacity() == Approx(kBudget / 16.0 * 11).epsilon(0.02));
  nodes[0]->node->memory().process_bytes = nullptr;
}

}  // namespace
}  // namespace cairn::server
