// The pure parts of reads without locks: their messages, the order of the nodes, and the record of recent writes.
#include "server/coordination/transactions/read_plan.h"

#include <catch2/catch.hpp>

#include "server/commands/databases.h"
#include "server/replica/waiting/recent_writes.h"
#include "sharding/key_encoding.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {
namespace {

std::string values_of_replies(const std::vector<std::pair<KeyCommand, std::string>>& replies) {
  std::string values;
  for (const auto& [command, reply] : replies) {
    const size_t start = values.size();
    values += reply;
    REQUIRE(convert_reply_to_value(command, values, start));
  }
  return values;
}

// Node 1 has the keys a, b and c, node 2 has d, and node 3 has e and f.
ReadPlan plan_of_three_nodes() {
  ReadPlan plan;
  plan.add_command(KeyCommand::kMget, 4);
  plan.add_key("a", {1}, {1});
  plan.add_key("d", {2}, {2});
  plan.add_key("e", {3}, {3});
  plan.add_key("b", {4}, {1});
  plan.add_command(KeyCommand::kExists, 2);
  plan.add_key("f", {3}, {3});
  plan.add_key("c", {1}, {1});
  return plan;
}

std::string prefix_of_test_key(std::string_view key) {
  std::string prefix;
  sharding::append_key_prefix(prefix, {}, 7, key);
  return prefix;
}

void record_write_of(RecentWrites& writes, std::string_view key) {
  std::string row;
  sharding::append_meta_key(row, {}, 7, key);
  storage::WriteBatch batch;
  batch.put(row, "value");
  writes.record(batch.bytes());
}

TEST_CASE("a request to read keys survives its encoding, and a damaged one is refused") {
  const ReadKeysRequest request{ReadKeysRequest::Step::kValidate,
                                1234,
                                {"a", "", "c"},
                                {KeyCommand::kMget, KeyCommand::kTouch, KeyCommand::kExists},
                                {{{1}, 2, 3, 4, 5, 6}}};
  std::string header;
  std::vector<std::string_view> argv = request.encode(header);
  const ReadKeysRequest decoded = ReadKeysRequest::decode(argv).value_or(ReadKeysRequest());
  CHECK((decoded.step == request.step && decoded.time_ms == request.time_ms && decoded.keys == request.keys));
  CHECK((decoded.commands == request.commands && decoded.marks == request.marks));
  CHECK_FALSE(ReadKeysRequest::decode(Argv(argv).first(argv.size() - 1)));
  CHECK_FALSE(ReadKeysRequest::decode(Argv(argv).first(2)));
  for (size_t size = 0; size < header.size(); ++size) {
    argv[2] = std::string_view(header).substr(0, size);
    CHECK_FALSE(ReadKeysRequest::decode(argv));
  }
  argv[2] = header;
  GENERATE(true, false) ? header.front() = 3 : header.back() = 4;
  CHECK_FALSE(ReadKeysRequest::decode(argv));
}

TEST_CASE("an answer with keys survives its encoding, and any other reply asks for locks") {
  using Status = ReadKeysAnswer::Status;
  const ReadKeysAnswer answer{Status::kDone, 0, 99, {3, 4}, {{{1}, 2, 3, 4, 5, 6}}, "values"};
  const ReadKeysAnswer decoded = ReadKeysAnswer::decode(answer.encode());
  CHECK((decoded.status == Status::kDone && decoded.time_ms == 99 && decoded.marks == answer.marks));
  CHECK((decoded.lookups.hits == 3 && decoded.lookups.misses == 4 && decoded.values == "values"));
  for (const std::string& reply :
       {std::string(), std::string("-CLUSTERDOWN no leader\r\n"), std::string("+OK\r\n"), answer.encode().substr(0, 9)})
    CHECK(ReadKeysAnswer::decode(reply).status == Status::kNeedsLocks);
}

TEST_CASE("the values of several nodes become replies in the order of the keys") {
  ReadPlan plan = plan_of_three_nodes();
  constexpr KeyCommand kMget = KeyCommand::kMget, kExists = KeyCommand::kExists;
  plan.parts()[0].answer.values =
      values_of_replies({{kMget, "*1\r\n$1\r\nA\r\n"}, {kMget, "*1\r\n$-1\r\n"}, {kExists, ":1\r\n"}});
  plan.parts()[1].answer.values = values_of_replies({{kMget, "*1\r\n$0\r\n\r\n"}});
  std::string& third = plan.parts()[2].answer.values;
  third = values_of_replies({{kMget, "*1\r\n$1\r\nE\r\n"}, {kExists, ":0\r\n"}});
  CHECK(plan.make_replies() == std::vector<std::string>{"*4\r\n$1\r\nA\r\n$0\r\n\r\n$1\r\nE\r\n$-1\r\n", ":1\r\n"});
  third.resize(GENERATE_COPY(size_t{0}, size_t{6}, third.size() - 1, third.size() + 4));
  CHECK(plan.make_replies().empty());
  std::string error = "-ERR no\r\n";
  CHECK_FALSE(convert_reply_to_value(GENERATE(KeyCommand::kMget, KeyCommand::kExists), error, 0));
}

TEST_CASE("the node with the most contested key is read last, and hot keys on two nodes need locks") {
  ReadPlan plan = plan_of_three_nodes();
  ContestedKeys contested;
  const auto last_node = [&](Instant now) {
    return plan.choose_last_part({1}, contested, now) ? plan.parts()[plan.last_part()].node.value : 0;
  };
  CHECK(last_node(kSecond) == 3);
  contested.note_conflict("d", kSecond);
  CHECK(last_node(kSecond) == 2);
  for (uint32_t i = 0; i < ContestedKeys::kHotConflicts; ++i) contested.note_conflict("b", kSecond);
  contested.note_conflict("e", kSecond + 1);
  CHECK(last_node(kSecond + 1) == 1);
  for (uint32_t i = 0; i < ContestedKeys::kHotConflicts; ++i) contested.note_conflict("d", kSecond + 2);
  CHECK(last_node(kSecond + 2) == 0);
  CHECK(last_node(kSecond + ContestedKeys::kHotFor) == 2);
}

TEST_CASE("a write is reported for marks taken before it, and not for later ones") {
  RecentWrites writes;
  const std::string a = prefix_of_test_key("a"), b = prefix_of_test_key("b");
  CHECK(writes.was_written_since(a, 1));
  const RecentWrites::Mark before = writes.mark();
  record_write_of(writes, "a");
  const RecentWrites::Mark after = writes.mark();
  CHECK(writes.was_written_since(a, before));
  CHECK_FALSE(writes.was_written_since(b, before));
  CHECK_FALSE(writes.was_written_since(a, after));
  record_write_of(writes, "a");
  CHECK(writes.was_written_since(a, after));
}

TEST_CASE("after a flush, a swap or an overflow, earlier marks report every key as written") {
  RecentWrites writes;
  const RecentWrites::Mark before = writes.mark();
  storage::WriteBatch batch;
  SECTION("a flush") { batch.clear_all(); }
  SECTION("a swap of databases") { batch.put(kDatabasesRow, "ids"); }
  SECTION("many writes without a read") {
    for (size_t i = 0; i <= RecentWrites::kWritesWithoutMarkMax; ++i) record_write_of(writes, "other");
  }
  if (!batch.empty()) writes.record(batch.bytes());
  CHECK_FALSE(writes.is_recording());
  const RecentWrites::Mark after = writes.mark();
  CHECK(writes.was_written_since(prefix_of_test_key("a"), before));
  CHECK_FALSE(writes.was_written_since(prefix_of_test_key("a"), after));
}

}  // namespace
}  // namespace cairn::server
