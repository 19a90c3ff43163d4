#include "server/replica/waiting/write_receipts.h"

#include <catch2/catch.hpp>

#include "server/replica/waiting/stored_receipts.h"

namespace cairn::server {
namespace {

struct ReceiptsOfTwo {
  static constexpr NodeId kOrigin{2};

  std::string propose() {
    std::string bytes = leader.take_unproposed(term);
    index = index.next();
    leader.record_proposed_receipts(index, bytes);
    return bytes;
  }
  void commit(const std::string& bytes) {
    leader.store_applied_receipts(index, time_ms, bytes);
    follower.store_applied_receipts(index, time_ms, bytes);
  }
  void write(uint64_t request, std::string_view reply, uint64_t floor = 0) {
    REQUIRE(leader.admit(kOrigin, request, floor));
    leader.add_to_next_entry(kOrigin, request, reply);
    commit(propose());
  }
  void restart_follower() {
    auto stored = receipts_of_state(state_with_receipts("", RangeId{1}, index, follower, BlockingReceipts(index)),
                                    RangeId{1}, index);
    REQUIRE(stored);
    follower = std::move(stored->writes);
  }
  WriteReceipts::Answer ask(uint64_t request) { return follower.settle(kOrigin, {term, LogIndex{10}, request}); }

  Term term{3};
  LogIndex index{10};
  uint64_t time_ms = 1000;
  WriteReceipts leader{index};
  WriteReceipts follower{index};
};

TEST_CASE_METHOD(ReceiptsOfTwo,
                 "a follower finds the stored reply of each forwarded write, in whatever order they were recorded") {
  leader.add_to_next_entry(kOrigin, 900, ":5\r\n");
  leader.add_to_next_entry(NodeId{3}, 7, ":6\r\n");
  leader.add_to_next_entry(kOrigin, 5, "+OK\r\n");
  leader.add_to_next_entry(kOrigin, 6, std::string(WriteReceipts::kReplyMax + 1, 'x'));
  commit(propose());
  CHECK(ask(900).reply == ":5\r\n");
  CHECK(ask(5).reply == "+OK\r\n");
  CHECK(ask(6).reply.starts_with("-INDETERMINATE the command was applied"));
  CHECK(ask(7).finding == WriteStatus::kNotApplied);
}

TEST_CASE_METHOD(ReceiptsOfTwo,
                 "a leader gives no verdict on an uncommitted write, and refuses a write after an inquiry about it") {
  const auto finding = [&](uint64_t request) { return leader.settle(kOrigin, {term, LogIndex{10}, request}).finding; };
  leader.add_to_next_entry(kOrigin, 5, ":1\r\n");
  CHECK(finding(5) == WriteStatus::kNotYet);
  const std::string bytes = propose();
  CHECK(finding(5) == WriteStatus::kNotYet);
  commit(bytes);
  CHECK(finding(5) == WriteStatus::kApplied);
  CHECK(finding(6) == WriteStatus::kNotApplied);
  CHECK_FALSE(leader.admit(kOrigin, 6, 0));
  CHECK(leader.admit(kOrigin, 7, 0));
  CHECK(leader.admit(NodeId{3}, 6, 0));
  // So does the floor of a later write, if the origin could ask nobody.
  CHECK(leader.admit(NodeId{3}, 9, 9));
  CHECK_FALSE(leader.admit(NodeId{3}, 8, 7));
}

TEST_CASE_METHOD(ReceiptsOfTwo,
                 "a write whose receipt was dropped has an unknown outcome, and never counts as not applied") {
  write(5, ":1\r\n");
  SECTION("below the floor") { write(6, ":2\r\n", 6); }
  SECTION("by age") {
    time_ms += WriteReceipts::kKeptMs + 1;
    write(6, ":2\r\n");
  }
  SECTION("by size") {
    for (uint64_t request = 6; request < 30; ++request) write(request, std::string(WriteReceipts::kReplyMax, 'x'));
    CHECK(follower.bytes() <= WriteReceipts::kBytesMax);
  }
  SECTION("after a restart") { follower = WriteReceipts(index); }
  CHECK(ask(5).finding == WriteStatus::kCannotTell);
}

TEST_CASE_METHOD(ReceiptsOfTwo, "a former leader learns which of its entries have committed") {
  const auto finding = [&](uint64_t entry) {
    return follower.settle(NodeId{1}, {Term{3}, LogIndex{entry - 1}}).finding;
  };
  commit(propose());
  term = Term{4};
  commit(propose());
  CHECK(finding(11) == WriteStatus::kApplied);
  CHECK(finding(12) == WriteStatus::kNotApplied);
  for (size_t more = 0; more < WriteReceipts::kTermsMax; ++more) {
    ++term.value;
    commit(propose());
  }
  CHECK(finding(11) == WriteStatus::kCannotTell);
}

TEST_CASE_METHOD(ReceiptsOfTwo, "receipts of writes that change nothing take bounded memory") {
  for (uint64_t request = 1; request < 100'000; ++request)
    leader.add_for_noop_write(kOrigin, request, "$-1\r\n", false);
  CHECK(leader.open_bytes() < 70'000);
}

TEST_CASE_METHOD(ReceiptsOfTwo, "a receipt that is too large to be stored is not taken for a write that never ran") {
  write(1, std::string(kStoredReceiptBytesMax, 'x'));
  write(2, ":2\r\n");
  restart_follower();
  CHECK(ask(1).finding == WriteStatus::kCannotTell);
  CHECK(ask(2).reply == ":2\r\n");
  CHECK(ask(3).finding == WriteStatus::kNotApplied);
}

TEST_CASE_METHOD(ReceiptsOfTwo, "a merged range tells the entries of its parents apart, until their receipts expire") {
  write(1, ":1\r\n");
  WriteReceipts merged(LogIndex{50});
  merged.inherit_from_merged(RangeId{1}, follower, time_ms);
  merged.inherit_from_merged(RangeId{2}, WriteReceipts(LogIndex{10}), time_ms);
  const auto own_entry_in = [&](uint64_t range) {
    return merged.settle(kOrigin, {term, LogIndex{10}, 0, RangeId{range}}).finding;
  };
  CHECK(own_entry_in(1) == WriteStatus::kApplied);
  CHECK(own_entry_in(2) == WriteStatus::kNotApplied);
  CHECK(own_entry_in(3) == WriteStatus::kCannotTell);
  merged.store_applied_receipts(LogIndex{51}, time_ms + WriteReceipts::kKeptMs + 1, {});
  CHECK(own_entry_in(2) == WriteStatus::kCannotTell);
}

TEST_CASE_METHOD(ReceiptsOfTwo, "stored receipts have the documented bytes, and count only for their range and entry") {
  time_ms = 100;
  write(1, ":1\r\n");
  const std::string state = state_with_receipts("descriptor", RangeId{1}, index, follower, BlockingReceipts(index));
  using namespace std::string_literals;
  CHECK(state == "\x80\x01\x0b\x11\x0a\x01\x03\x0b\x01\x02\x00\x01\x01\x64\x06\x02\x04:1\r\n\x01\x0b"s + "descriptor");
  CHECK(descriptor_of_state(state) == "descriptor");
  CHECK_FALSE(receipts_of_state(state, RangeId{2}, index));
  CHECK_FALSE(receipts_of_state(state, RangeId{1}, index.next()));
}

}  // namespace
}  // namespace cairn::server
