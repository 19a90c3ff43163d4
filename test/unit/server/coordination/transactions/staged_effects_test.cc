// A transaction across ranges may create a collection that is larger than a log entry.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"
#include "test/support/row_audit.h"

namespace cairn::server {
namespace {

// The set `a` has far more rows than an entry may, and `b` lies in another range.
struct SetAboveEntry : test::TestCluster {
  SetAboveEntry()
      : TestCluster([](size_t /*node*/, NodeOptions& options) {
          options.balance = false;
          options.ranges = 4;
          options.replica.entry_rows_max = 100;
        }) {
    Session& session = client(*nodes[0]);
    REQUIRE(ask(session, test::QuietRange::numbered({"SADD", "a", "text"}, 3000)) == ":3001\r\n");
    REQUIRE(ask(session, test::QuietRange::numbered({"SADD", "b", "old"}, 1000)) == ":1001\r\n");
  }

  // Returns the number of rows in the range of `b`, after it has checked that each belongs to a key.
  size_t audited_rows() {
    h.run_for(5 * kSecond);
    test::RowAudit audit;
    size_t count = 0;
    storage::Tablet& tablet = leader_of("b").node->replicas().at(range_of("b"))->tablet();
    tablet.pin(std::array{std::string()})->scan({}, [&](std::string_view key, std::string_view value) {
      audit.see(key, value);
      return ++count > 0;
    });
    CHECK(audit.problem().empty());
    return count;
  }
};

TEST_CASE_METHOD(SetAboveEntry, "RENAME and COPY bring a collection of any number of rows into another range") {
  Session& session = client(*nodes.at(GENERATE(0U, 1U, 2U)));
  const bool copies = GENERATE(false, true);
  CHECK(ask(session, copies ? Words{"COPY", "a", "b", "REPLACE"} : Words{"RENAME", "a", "b"}) ==
        (copies ? ":1\r\n" : "+OK\r\n"));
  audited_rows();
  restart(leader_of("b"));
  wait_until_ready();
  Session& reader = client(*nodes[0]);
  CHECK(ask(reader, {"EXISTS", "a"}) == (copies ? ":1\r\n" : ":0\r\n"));
  CHECK(ask(reader, {"SMISMEMBER", "b", "text", "2999", "old"}) == "*3\r\n:1\r\n:1\r\n:0\r\n");
  CHECK(std::ranges::count(ask(reader, {"SMEMBERS", "b"}), '$') == 3001);
}

TEST_CASE_METHOD(SetAboveEntry,
                 "a RENAME that loses a node while its rows are staged is whole or absent, without orphans") {
  test::HarnessNode& target = leader_of("b");
  test::HarnessNode& origin = *nodes[&target == nodes[0] ? 1 : 0];
  const size_t rows_before = audited_rows();
  const Replica& replica = *target.node->replicas().at(range_of("b"));
  const LogIndex before = replica.applied();
  Session& renamer = client(origin);
  send(renamer, {{"RENAME", "a", "b"}});
  wait([&] { return replica.applied().value >= before.value + 5; }, "some pieces");
  const bool loses_origin = GENERATE(false, true);
  restart(loses_origin ? origin : target);
  wait_until_ready();
  if (!loses_origin) CHECK(receive(renamer) == "+OK\r\n");
  const size_t rows_after = audited_rows();
  if (loses_origin) CHECK(rows_after == rows_before);
  Session& reader = client(*nodes[0]);
  CHECK(ask(reader, {"EXISTS", "a"}) == (loses_origin ? ":1\r\n" : ":0\r\n"));
  CHECK(std::ranges::count(ask(reader, {"SMEMBERS", "b"}), '$') == (loses_origin ? 1001 : 3001));
}

}  // namespace
}  // namespace cairn::server
