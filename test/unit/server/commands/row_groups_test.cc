// Sets and sorted sets whose rows are stored in groups. They are compared with the same collections in single rows.
#include "server/commands/rows/row_groups.h"

#include <fmt/format.h>

#include <catch2/catch.hpp>
#include <set>

#include "test/support/command_lines.h"

namespace cairn::server::row_groups_test {
namespace {

using Words = std::vector<std::string>;
using std::to_string;
using test::run_line;
using test::SessionHarness;

// A few members are too long for any group.
std::string member_numbered(uint64_t number) {
  return number % 499 == 0 ? fmt::format("{:1100}", number)
         : number % 3 == 0 ? to_string(number)
                           : fmt::format("m{}", number);
}

Words add_many(const std::string& key, uint64_t first, uint64_t count) {
  const bool is_sorted = key.contains('z');
  Words words{is_sorted ? "ZADD" : "SADD", key};
  for (uint64_t number = first; number < first + count; ++number) {
    if (is_sorted) words.push_back(to_string(number % 97));
    words.push_back(member_numbered(number));
  }
  return words;
}

Words draw_command(Random& random) {
  const auto member = [&] { return member_numbered(random.below(1500)); };
  const auto number = [&] { return to_string(random.below(700)); };
  const auto set = [&] { return "{k}s" + to_string(random.below(3)); };
  const auto sorted = [&] { return "{k}z" + to_string(random.below(3)); };
  const auto any = [&] { return random.chance(0.5) ? set() : sorted(); };
  switch (random.below(22)) {
    case 0: return {"DEL", any()};
    case 1:
    case 2:
    case 3: return add_many(any(), random.below(1500), random.between(1, 1500));
    case 4: return {"SUNIONSTORE", set(), set(), set()};
    case 5: return {"SDIFFSTORE", set(), set(), set()};
    case 6: return {"SINTER", set(), set()};
    case 7: return {"SREM", set(), member(), member(), member()};
    case 8: return {"SMOVE", set(), set(), member()};
    case 9: return {"SPOP", set(), number()};
    case 10: return {"SRANDMEMBER", set(), "-20"};
    case 11: return {"SMISMEMBER", set(), member(), member()};
    case 12: return {"SSCAN", set(), to_string(random.below(uint64_t{1} << 32U)), "COUNT", "30"};
    case 13: return {"ZUNIONSTORE", sorted(), "2", sorted(), any()};
    case 14: return {"ZRANGESTORE", sorted(), sorted(), number(), "-1"};
    case 15: return {"ZREM", sorted(), member(), member()};
    case 16: return {"ZINCRBY", sorted(), number(), member()};
    case 17: return {"ZREMRANGEBYRANK", sorted(), number(), "-" + number()};
    case 18: return {"ZRANK", sorted(), member()};
    case 19: return {"ZSCAN", sorted(), to_string(random.below(uint64_t{1} << 32U))};
    case 20: return {"COPY", set(), set(), "REPLACE"};
    default: return {"DUMP", any()};
  }
}

TEST_CASE("sets and sorted sets in groups answer as single rows do") {
  SessionHarness grouped, single;
  single.sink.rows.level = kRowGroupsLevel - 1;
  const uint64_t seed = GENERATE(1, 2);
  grouped.sink.rows.packed_bytes_max = single.sink.rows.packed_bytes_max = seed == 1 ? 4096 : 100;
  grouped.sink.rows.cold = true;
  SeededRandom random(seed);
  int steps_with_groups = 0;
  for (int step = 0; step < 600; ++step) {
    const Words command = draw_command(random);
    INFO(step << ": " << command[0] << " " << command[1]);
    grouped.sink.rows.cool();
    REQUIRE(grouped(command) == single(command));
    steps_with_groups += rows_of(grouped) < rows_of(single) ? 1 : 0;
  }
  CHECK(steps_with_groups > 400);
  grouped({"DEL", "{k}s0", "{k}s1", "{k}s2", "{k}z0", "{k}z1", "{k}z2"});
  CHECK(rows_of(grouped) == 0);
}

TEST_CASE("each command that creates a large set or sorted set writes few rows") {
  SessionHarness h;
  h(add_many("{k}s", 1, 2000));
  h(add_many("{k}z", 1, 2000));
  CHECK(rows_of(h) < 1000);
  std::string dump = h({"DUMP", GENERATE("{k}s", "{k}z")});
  dump = dump.substr(dump.find('\n') + 1, dump.size() - dump.find('\n') - 3);
  for (const Words& command :
       {Words{"SUNIONSTORE", "{k}new", "{k}s"}, Words{"ZINTERSTORE", "{k}new", "2", "{k}s", "{k}z"},
        Words{"ZRANGESTORE", "{k}new", "{k}z", "0", "-1"}, Words{"RESTORE", "{k}new", "0", dump}}) {
    const size_t before = rows_of(h);
    CHECK(!h(command).starts_with('-'));
    CHECK(rows_of(h) - before < 500);
    CHECK(h({"DEL", "{k}new"}) == ":1\r\n");
  }
}

TEST_CASE("a set that outgrows its groups ends with single rows, and one that is drained leaves none") {
  SessionHarness h;
  h(add_many("s", 1, 128));
  CHECK(rows_of(h) == 1);
  h({"DEL", "s"});
  h(add_many("s", 1000, 640));
  h(add_many("s", 2000, 20'000));
  size_t member_groups = 0;
  for (const auto& [key, value] : h.sink.rows.rows()) member_groups += key.ends_with(std::string("e\0\0\0", 4)) ? 1 : 0;
  CHECK(member_groups == 0);
  CHECK(run_line(h, "SINTERCARD 2 s s") == ":20640\r\n");
  h({"DEL", "s"});
  h(add_many("s", 1000, 640));
  std::set<std::string> popped;
  for (int i = 0; i < 639; ++i) popped.insert(h({"SPOP", "s"}));
  popped.insert(h({"SRANDMEMBER", "s"}));
  CHECK(popped.size() == 640);
  CHECK(rows_of(h) == 3);
}

TEST_CASE("a command on many members reads and writes each group once") {
  SessionHarness h;
  Words words{"SADD", "s"};
  for (int i = 0; i < 2000; ++i) words.push_back(to_string(i));
  h(words);
  const size_t set_bytes = h.sink.rows.effect_bytes;
  h({"SRANDMEMBER", "s", "-100000"});
  CHECK(h.sink.rows.read_bytes < set_bytes);
  words.front() = "SREM";
  words.resize(1500);
  CHECK(h(words) == ":1498\r\n");
  CHECK(h.sink.rows.effect_bytes < set_bytes);
}

TEST_CASE("MEMORY USAGE of a set in groups is near the size of its rows") {
  SessionHarness h;
  Words add{"SADD", "s"};
  for (int i = 0; i < 20'000; ++i) add.push_back(to_string(100'000 + i));
  h(add);
  double bytes = 0;
  for (const auto& [key, value] : h.sink.rows.rows()) bytes += static_cast<double>(key.size() + value.size());
  CHECK(std::stod(run_line(h, "MEMORY USAGE s").substr(1)) == Approx(bytes).epsilon(0.3));
}

TEST_CASE("groups have the documented bytes, and truncated ones are refused") {
  using namespace std::string_literals;
  RowGroups groups;
  std::vector<std::pair<std::string, std::string>> rows;
  RowGroupWriter writer(groups, {.members = 3, .member_bytes = 3, .group_bytes_max = 64},
                        [&](std::string_view name, std::string_view value) { rows.emplace_back(name, value); });
  writer.add("e\x12\0\0\0a"s, "\0"s);
  writer.add("e\x90\0\0\0b"s, "\1");
  writer.add("e\xff\0\0\0c"s, "\2");
  for (const char member : {'a', 'b', 'c'})
    writer.add(row_name_for_place(static_cast<uint64_t>(member - 'a')), {&member, 1});
  writer.finish();
  CHECK(rows == decltype(rows){{"e\0\0\0"s, "\6e\x12\0\0\0a\1\0"s},
                               {"e\x80\0\0"s, "\6e\x90\0\0\0b\1\1\6e\xff\0\0\0c\1\2"s},
                               {"p\0\0\0\0"s, "\6p\0\0\0\0\0\1a\6p\0\0\0\0\1\1b"s},
                               {"p\0\0\0\1"s, "\6p\0\0\0\0\2\1c"s}});
  std::string state;
  groups.encode(state);
  CHECK(state == "\1\1\2\4");

  SessionHarness h;
  h(add_many("s", 1000, 640));
  const auto stored = h.sink.rows.rows();
  const auto& [key, row] =
      *std::ranges::find_if(stored, [](const auto& one) { return one.first.ends_with("e\0\0\0"s); });
  for (const size_t size : {size_t{0}, size_t{3}, row.size() - 1}) {
    h.sink.rows.put(key, row.substr(0, size));
    CHECK(h({"SMEMBERS", "s"}).starts_with("-ERR the stored row"));
  }
}

}  // namespace
}  // namespace cairn::server::row_groups_test
