// The rule of expiry (consensus/convergent/expiry.h), on the rows that real commands leave in three replicas.
#include <algorithm>
#include <array>
#include <catch2/catch.hpp>
#include <map>
#include <set>

#include "base/random.h"
#include "server/ranges/convergent/values/key_commands.h"
#include "server/ranges/convergent/values/versioned_row.h"
#include "test/support/old_rows.h"

namespace cairn::server {
namespace {

std::string merged_row(const std::string& own, const std::string& other) {
  const MergedRow merged = merge_rows(own, other);
  if (merged.malformed) FAIL("a row is malformed");
  return merged.changed ? merged.row : own;
}

// Each file has 40 random histories by their numbers, of which the odd ones keep siblings, and a few named ones.
test::MemoryRows::Rows old_rows(bool is_first_format) {
  return test::read_old_rows(is_first_format ? "convergent-first-format" : "convergent-untyped-expiries");
}
constexpr int kOldHistories = 40;

// One key.
struct KeyReplicas {
  std::array<std::string, 3> rows = {};
  std::array<uint64_t, 3> ahead_ms = {};
  uint64_t now_ms = 1'000'000;
  uint64_t purged = 0;
  bool siblings = false;

  void load(const test::MemoryRows::Rows& file, const std::string& name) {
    for (size_t i = 0; i < rows.size(); ++i) rows.at(i) = file.at(name + "/" + std::to_string(i));
  }
  std::string run(size_t at, const std::vector<std::string>& words) {
    const std::vector<std::string_view> argv(words.begin(), words.end());
    std::string text;
    RespWriter reply(text, 2);
    const KeyContext context{purged, 2 * at + 1, now_ms + ahead_ms.at(at), siblings, 1, kBuildLevel};
    std::string next = run_command_on_versioned_row(*find_command(argv.front()), argv, rows.at(at), context, reply);
    if (!next.empty()) rows.at(at) = std::move(next);
    return text;
  }
  void tell(size_t from, size_t to) { rows.at(to) = merged_row(rows.at(to), rows.at(from)); }
  void meet() {
    for (size_t i = 0; i < 2 * rows.size(); ++i) tell(i % rows.size(), (i + 1) % rows.size());
  }
  // As tombstone_purge.h has it. The last round reaches only the replicas in the bits of `reached`.
  void purge(uint64_t reached) {
    const uint64_t from_ms = purgeable_from_ms(rows[0]);
    if (from_ms == 0 || from_ms > now_ms || rows[1] != rows[0] || rows[2] != rows[0]) return;
    const std::string deletion = row_with_stamps_only(rows[0]);
    purged = std::max(purged, decode_row(deletion).value_or(consensus::Versioned()).newest_stamp_time());
    for (size_t i = 0; i < rows.size(); ++i)
      rows.at(i) = (reached >> i & 1) != 0 ? std::string() : merged_row(rows.at(i), deletion);
  }
  std::string shown(size_t at) {
    return run(at, {"GET", "k"}) + run(at, {"SMEMBERS", "k"}) + run(at, {"HGETALL", "k"}) + run(at, {"PTTL", "k"});
  }
};

std::vector<std::string> draw_key_command(SeededRandom& random) {
  const std::string small = std::to_string(random.below(3));
  const std::string life = std::to_string(random.between(1, 12));
  const std::vector<std::vector<std::string>> commands{{"SET", "k", small},
                                                       {"SET", "k", small, "PX", life},
                                                       {"INCR", "k"},
                                                       {"SADD", "k", small},
                                                       {"SREM", "k", small},
                                                       {"HSET", "k", small, life},
                                                       {"HINCRBY", "k", "0", "1"},
                                                       {"DEL", "k"},
                                                       {"PERSIST", "k"},
                                                       {"PEXPIRE", "k", life},
                                                       {"PEXPIRE", "k", life}};
  return commands[random.below(commands.size())];
}

TEST_CASE("merging rows is commutative, associative and idempotent, also with expiries, purges and older forms") {
  SeededRandom random(13);
  const std::array files{old_rows(true), old_rows(false)};
  for (int history = 0; history < 300; ++history) {
    KeyReplicas key{.ahead_ms = {0, random.below(8), random.below(2) * 1000}, .siblings = history % 2 == 1};
    if (history < 6 * kOldHistories)
      key.load(files.at(history / kOldHistories % 2), std::to_string(history % kOldHistories));
    std::vector<std::string> rows(key.rows.begin(), key.rows.end());
    for (int step = 0; step < 50; ++step) {
      key.now_ms += random.below(3);
      const size_t at = random.below(3);
      const uint64_t dice = random.below(10);
      if (dice < 6) key.run(at, draw_key_command(random));
      if (dice >= 6) key.tell(random.below(3), at);
      if (dice == 9) {
        key.meet();
        key.purge(random.below(8));
      }
      rows.push_back(key.rows.at(at));
    }
    for (int triple = 0; triple < 40; ++triple) {
      const std::string& a = rows[random.below(rows.size())];
      const std::string& b = rows[random.below(rows.size())];
      const std::string& c = rows[random.below(rows.size())];
      const std::string both = merged_row(a, b);
      REQUIRE(both == merged_row(b, a));
      REQUIRE(merged_row(both, c) == merged_row(a, merged_row(b, c)));
      REQUIRE(merged_row(both, b) == both);
    }
  }
}

TEST_CASE("a purge changes no answer") {
  SeededRandom random(14);
  size_t purges = 0;
  for (int history = 0; history < 300; ++history) {
    KeyReplicas with{.siblings = history % 2 == 1};
    KeyReplicas without = with;
    for (int step = 0; step < 50; ++step) {
      with.now_ms = without.now_ms += random.between(1, 4);
      const size_t at = random.below(3);
      const size_t other = random.below(3);
      const uint64_t dice = random.below(10);
      const std::vector<std::string> words = draw_key_command(random);
      if (dice < 6) REQUIRE(with.run(at, words) == without.run(at, words));
      for (KeyReplicas* key : {&with, &without}) {
        if (dice >= 6) dice < 8 ? key->tell(other, at) : key->meet();
      }
      if (dice >= 8) with.purge(random.below(8));
      purges += dice >= 8 && with.rows != without.rows ? 1 : 0;
      REQUIRE(with.shown(at) == without.shown(at));
    }
  }
  CHECK(purges > 300);
}

TEST_CASE("replicas that meet after every write answer as one key with one deadline does") {
  SeededRandom random(15);
  for (int history = 0; history < 200; ++history) {
    KeyReplicas key{.siblings = history % 2 == 1};
    std::optional<int64_t> value;
    uint64_t deadline = 0;
    for (int step = 0; step < 50; ++step) {
      key.now_ms += random.below(4);
      if (deadline != 0 && deadline <= key.now_ms) value.reset();
      if (!value) deadline = 0;
      const size_t at = random.below(3);
      REQUIRE(key.run(at, {"GET", "k"}) == (value ? test::bulk(std::to_string(*value)) : "$-1\r\n"));
      const int64_t left = deadline != 0 ? static_cast<int64_t>(deadline - key.now_ms) : -1;
      REQUIRE(key.run(at, {"PTTL", "k"}) == ":" + std::to_string(value ? left : -2) + "\r\n");
      key.purge(random.below(8));
      const std::vector<std::string> words = draw_key_command(random);
      if (words[0] == "SADD" || words[0].starts_with('H')) continue;
      key.run(at, words);
      key.meet();
      if (words[0] == "SET") value = std::stoll(words[2]);
      if (words[0] == "INCR") value = value.value_or(0) + 1;
      if (words[0] == "DEL") value.reset();
      if (words[0] == "SET" || words[0] == "PERSIST") deadline = 0;
      if (words[0] == "PEXPIRE" || words.size() == 5) deadline = key.now_ms + std::stoull(words.back());
    }
  }
}

TEST_CASE("an expired member never returns, and an expiry removes no write made after its deadline") {
  SeededRandom random(16);
  for (int history = 0; history < 500; ++history) {
    KeyReplicas key;
    const uint64_t deadline = key.now_ms + 12;
    key.run(0, {"SADD", "k", "first"});
    if (history % 2 == 0) key.meet();
    key.run(0, {"PEXPIREAT", "k", std::to_string(deadline)});
    const bool deletes = history % 3 == 0;
    std::map<std::string, bool> members{{"first", false}};  // and whether it was added after the deadline
    for (int step = 0; step < 24; ++step) {
      const bool late = ++key.now_ms >= deadline;
      const size_t at = random.below(3);
      const uint64_t dice = random.below(12);
      if (dice < 4) key.run(at, {"SADD", "k", members.emplace(std::to_string(step), late).first->first});
      if (dice == 4 || dice == 5) key.tell(random.below(3), at);
      if (dice == 6) key.purge(random.below(8));
      if (dice == 7 && late) key.run(at, {"PEXPIRE", "k", "100000"});
      if (dice == 8 && late) key.run(at, {"PERSIST", "k"});
      if (dice == 9 && late && deletes) key.run(at, {"DEL", "k"});
    }
    key.meet();
    for (const auto& [member, late] : members) {
      if (!late || !deletes) REQUIRE(key.run(1, {"SISMEMBER", "k", member}) == (late ? ":1\r\n" : ":0\r\n"));
    }
  }
}

TEST_CASE("of two SETs in one millisecond, one wins with its value and its expiry") {
  KeyReplicas key;
  const size_t temporary = GENERATE(0U, 2U);
  key.run(temporary, {"SET", "k", "temp", "PX", "1000"});
  key.run(1, {"SET", "k", "kept"});
  if (GENERATE(false, true)) key.load(old_rows(true), "tie-" + std::to_string(temporary));  // It has the same writes.
  key.meet();
  CHECK(key.run(0, {"GET", "k"}) == test::bulk(temporary == 2 ? "temp" : "kept"));
  CHECK(key.run(0, {"PTTL", "k"}) == (temporary == 2 ? ":1000\r\n" : ":-1\r\n"));
}

TEST_CASE("an expiry does not remove a concurrent value of another type, whenever the replicas merge") {
  using Commands = std::vector<std::vector<std::string>>;
  const Commands temporary =
      GENERATE(Commands{{"PSETEX", "k", "100", "v"}}, Commands{{"INCR", "k"}, {"PEXPIRE", "k", "100"}},
               Commands{{"HSET", "k", "f", "v"}, {"PEXPIRE", "k", "100"}});
  const bool meet_early = GENERATE(false, true);
  KeyReplicas key{.siblings = GENERATE(false, true)};
  for (const auto& words : temporary) key.run(0, words);
  key.now_ms += 10;
  key.run(1, {"SADD", "k", "kept"});
  if (meet_early) key.meet();
  CHECK(key.run(1, {"PTTL", "k"}) == ":-1\r\n");
  key.now_ms += 200;
  key.run(0, {"SADD", "k", "later"});  // This write settles the expiry, perhaps before the other member has come.
  key.meet();
  key.purge(7);
  CHECK(key.run(2, {"SCARD", "k"}) == ":2\r\n");
  CHECK(deletion_or_expiry_time_ms(key.rows[2]) == 0);
}

TEST_CASE("an expiry is not replaced by one that was set for another type") {
  KeyReplicas key;
  key.run(0, {"HSET", "k", "f", "v"});
  key.now_ms += 1;
  key.run(1, {"SADD", "k", "m"});
  key.run(1, {"PEXPIRE", "k", "100"});
  key.now_ms += 1;
  key.run(0, {"PEXPIRE", "k", "50"});
  key.meet();
  CHECK(key.run(2, {"PTTL", "k"}) == ":99\r\n");
}

TEST_CASE("a stored expiry without a type covers a concurrent value of another type") {
  KeyReplicas key;
  key.load(old_rows(GENERATE(false, true)), "two-types");  // PSETEX k 100 v, and 10 ms later SADD k m.
  key.now_ms += 10;
  key.meet();
  CHECK(key.run(2, {"PTTL", "k"}) == ":90\r\n");
}

TEST_CASE("each sibling has the expiry of its own SET") {
  KeyReplicas key{.ahead_ms = {GENERATE(0U, 9U), 5, 0}, .siblings = true};
  key.run(0, {"SET", "k", "draft", "PX", "100"});
  key.run(1, {"SET", "k", "final"});
  key.meet();
  CHECK(key.run(2, {"GET", "k"}).starts_with("-SIBLINGS"));
  CHECK(deletion_or_expiry_time_ms(key.rows[2]) == 0);
  key.now_ms += 200;
  CHECK(key.run(2, {"GET", "k"}) == test::bulk("final"));
  CHECK(key.run(2, {"PTTL", "k"}) == ":-1\r\n");
}

TEST_CASE("CAIRN.RESOLVE keeps the increments behind its context, and the expiry") {
  KeyReplicas key{.siblings = true};
  key.run(0, {"SET", "k", "1", "PX", "1000"});
  key.run(0, {"INCR", "k"});
  if (GENERATE(false, true)) key.load(old_rows(true), "counter");  // It has the same writes.
  key.meet();
  const std::string shown = key.run(0, {"CAIRN.SIBLINGS", "k"});
  const size_t start = shown.find('\n', shown.find('$')) + 1;
  const std::string context = shown.substr(start, shown.find('\r', start) - start);
  key.run(GENERATE(0U, 1U), {"INCRBY", "k", "10"});
  key.meet();
  REQUIRE(key.run(2, {"CAIRN.RESOLVE", "k", context, "100"}) == "+OK\r\n");
  key.meet();
  CHECK(key.run(0, {"GET", "k"}) == test::bulk("110"));
  CHECK(key.run(0, {"PTTL", "k"}) == ":1000\r\n");
}

TEST_CASE("a write stamped a day ahead is still removed by an expiry, but its row is not purged yet") {
  KeyReplicas key{.ahead_ms = {86'400'000, 0, 0}};
  key.run(0, {"SADD", "k", "early"});
  key.meet();
  key.run(1, {"PEXPIRE", "k", "100"});
  key.run(1, {"SADD", "k", "late"});
  key.meet();
  key.now_ms += 100;
  CHECK(key.run(2, {"EXISTS", "k"}) == ":0\r\n");
  key.purge(7);
  CHECK(key.purged == 0);
}

TEST_CASE("rows in an older form merge and expire as they did in version 0.33") {
  const test::MemoryRows::Rows file = old_rows(GENERATE(false, true));
  for (int history = 0; history < kOldHistories; ++history) {
    KeyReplicas key{.siblings = history % 2 == 1};
    key.load(file, std::to_string(history));
    key.meet();
    std::string shown;
    for (int look = 0; look < 3; ++look, key.now_ms += 6) shown += key.shown(0);
    CHECK(shown == file.at(std::to_string(history) + "/shown"));
  }
}

}  // namespace
}  // namespace cairn::server
