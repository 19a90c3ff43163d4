// The formats of snapshots, keyspaces, transactions, exports, users and functions keep their bytes, and their decoders
// keep accepting the same inputs.
#include <catch2/catch.hpp>

#include "base/codec.h"
#include "server/call/transaction_steps.h"
#include "server/cluster/state/keyspace_record.h"
#include "server/cluster/wire/range_facts.h"
#include "server/cluster/wire/replica_report.h"
#include "server/cluster/wire/snapshot_frames.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/scripting/function_libraries.h"
#include "server/coordination/cut/cut.h"
#include "server/coordination/cut/key_pages.h"
#include "server/ranges/snapshots.h"
#include "server/replica/range_status.h"
#include "storage/compaction/options.h"
#include "storage/rows/compression.h"
#include "test/support/golden_formats.h"

namespace cairn::server {
namespace {

using cairn::test::GoldenFormats;

// For a decoder that refuses nothing, but returns what it could read.
template <class T>
void add_total_format(GoldenFormats& golden, std::string_view name, const T& sample) {
  golden.add(name, sample, std::mem_fn(&T::encode), [](std::string_view row) { return std::optional(T::decode(row)); });
}

TEST_CASE(
    "the frames and the stored head of a snapshot have their golden bytes, and damaged ones are decoded as ever") {
  GoldenFormats golden;
  const storage::AppliedPosition position{{311}, {12}, 313, 14};
  SnapshotBeginFrame first{301, {2}, {3}, {4}, {5}, position, "members", "manifest", {}, {}};
  golden.add("begin/no-files", first);
  first.files = {{"a.b", 321, 322}, {"0", 23, ~uint64_t{0}}};
  golden.add("begin/files", first);
  first.rows = storage::RowSum{331, -2, 33};
  golden.add("begin/rows", first);
  golden.add("chunk", SnapshotChunkFrame{301, 302, 303, 0xfedcba98, "data"});
  golden.add("reply", SnapshotReplyFrame{301, SnapshotReplyFrame::Status::kResumeAt, 302});
  golden.add("resume", SnapshotResumeFrame{301});
  golden.add("request", SnapshotRequestFrame{{301}, {2}});

  const SnapshotMeta meta{{301}, position, "members", "manifest"};
  golden.add("meta", meta);
  // Here the damaged bytes get a matching checksum, so that the decoder reads their fields.
  const auto encode_body = [](const SnapshotMeta& sample) {
    const std::string bytes = sample.encode();
    return bytes.substr(0, bytes.size() - sizeof(uint32_t));
  };
  golden.add("meta/body", meta, encode_body, [](std::string_view body) {
    std::string bytes(body);
    put_u32(bytes, crc32c(body));
    return SnapshotMeta::decode(bytes);
  });
  golden.compare_with("snapshots.txt");
}

TEST_CASE("the reports on ranges have their golden bytes, and damaged ones are decoded as ever") {
  GoldenFormats golden;
  RangeFactsFrame facts{"zone", {{{1}, {2, 303, 4, 5, true}}, {{2}, {6, 7, 8, 309, false}}, {{3}, {}}}};
  golden.add("facts", facts);
  facts.ranges.at({1}).middle = "m";
  facts.ranges.at({3}).middle = "key";
  golden.add("facts/split-keys", facts);
  RangeFactsFrame all = facts;
  const auto add_part = [&](std::string_view name, const auto& set) {
    RangeFactsFrame alone = facts;
    set(alone);
    set(all);
    golden.add(name, alone);
  };
  add_part("facts/mixes", [](RangeFactsFrame& f) { f.ranges.at({2}).mix = {311, 12, true, "prefix"}; });
  add_part("facts/transactions", [](RangeFactsFrame& f) { f.transactions = {{{2}, {321, "a"}}, {{3}, {22, ""}}}; });
  add_part("facts/machine", [](RangeFactsFrame& f) { f.machine = "machine"; });
  add_part("facts/full-loop", [](RangeFactsFrame& f) { f.loop_is_full = true; });
  add_part("facts/clients", [](RangeFactsFrame& f) {
    f.ranges.at({1}).clients = {{331}, ""};
    f.ranges.at({2}).clients = {{}, "east"};
  });
  golden.add("facts/all", all);
  all.outgrown = {KeyspaceId{}, KeyspaceId{341}};
  golden.add("facts/outgrown", all);

  golden.add("report-request", ReportRequestFrame{301, {2}});
  golden.add("report-request/denials", ReportRequestFrame{301, {2}, true});
  golden.add("report-request/trace", ReportRequestFrame{301, {2}, false, 3});
  CHECK_FALSE(ReportRequestFrame::decode(ReportRequestFrame{301, {2}, true, 3}.encode()));

  RangeStatus status;
  status.leading = true;
  status.consensus.role = consensus::Role::kLeader;
  status.consensus.term = {301};
  status.consensus.leader = {2};
  status.consensus.commit = {3};
  status.consensus.first_index = {4};
  status.consensus.last_index = {5};
  status.consensus.configuration.voters = {{{2}, {6}}, {{7}, {8}}};
  status.consensus.peers = {{{{7}, {}}, false, {309}, {}, true}, {{{10}, {}}, false, {11}, {}, false}};
  status.tablet.applied.index = {12};
  status.tablet.flushed.index = {13};
  status.tablet.sstables = 14;
  status.tablet.sstable_bytes = 315;
  status.tablet.memtable_bytes = 16;
  golden.add("status", status);
  status.consensus.suspect = true;
  status.tablet.corrupt = true;
  status.tablet.corruption = "why";
  golden.add("status/corrupt", status);
  CHECK(RangeStatus::decode(status.encode()).value().consensus.applied == status.tablet.applied.index);
  golden.compare_with("range-reports.txt");
}

TEST_CASE("the records of keyspaces have their golden bytes, and damaged ones are decoded as ever") {
  GoldenFormats golden;
  golden.add("empty", KeyspaceRecord{});
  KeyspaceRecord all;
  // Each part is added alone too, because it forces the empty parts in front of it to be written.
  const auto add_part = [&](std::string_view name, const auto& set) {
    KeyspaceRecord alone;
    set(alone);
    set(all);
    golden.add(name, alone);
  };
  add_part("strategy", [](KeyspaceRecord& r) { r.strategy = storage::parse_strategy_kind("twcs"); });
  add_part("compression", [](KeyspaceRecord& r) { r.compression = storage::parse_compression("zstd"); });
  add_part("rebalancing", [](KeyspaceRecord& r) { r.rebalancing = sharding::Rebalancing::kFixed; });
  add_part("factor", [](KeyspaceRecord& r) { r.replication_factor = 5; });
  add_part("name", [](KeyspaceRecord& r) {
    r.name = "name";
    r.number = 301;
    r.sharding = Sharding::kCompound;
    r.ranges = 302;
    r.rules = {{"a:", {303}, PrefixRule::State::kActive}, {"b:"}};
  });
  add_part("quorums", [](KeyspaceRecord& r) { r.replication = {consensus::Protocol::kSites, {}, 2, 3, true, false}; });
  add_part("gate", [](KeyspaceRecord& r) { r.replication.gate = AckGate{Durability::kMemory, 2, 311}; });
  add_part("window", [](KeyspaceRecord& r) { r.window_ms = 321; });
  add_part("retention", [](KeyspaceRecord& r) { r.retention_ms = 322; });
  add_part("ranges-min", [](KeyspaceRecord& r) { r.ranges_min = 323; });
  add_part("limit", [](KeyspaceRecord& r) { r.limit = {331, EvictionPolicy::kVolatileTtl}; });
  add_part("leader-zones", [](KeyspaceRecord& r) { r.leader_zones = {"east", "west"}; });
  golden.add("all", all);
  add_part("confirmed-rule", [](KeyspaceRecord& r) { r.rules = {{"a:", {303}, PrefixRule::State::kActive, true}}; });
  add_part("former-prefixes", [](KeyspaceRecord& r) { r.former_prefixes = {"c:", "d:"}; });
  golden.add("all/level-34", all);

  golden.add("limit-change/none", SizeLimitChange{});
  golden.add("limit-change/bytes", SizeLimitChange{0});
  golden.add("limit-change/policy", SizeLimitChange{{}, EvictionPolicy::kVolatileTtl});
  golden.add("limit-change/both", SizeLimitChange{301, EvictionPolicy::kNoEviction});
  golden.compare_with("keyspaces.txt");
}

TEST_CASE("the steps of transactions have their golden bytes, and damaged ones are decoded as ever") {
  GoldenFormats golden;
  golden.add("rows/none", RowRequest{});
  RowRequest request{LockMode::kExclusive, true, true, "marks", {"a", "", "c"}};
  request.pages = {{"prefix", "after", true, false, 0, 301, 2, nullptr, "bound", 303}, {"", "", false, true}};
  golden.add("rows/pages", request);
  CHECK(request.encode().ends_with(encode_row_page_request(request.pages.back())));
  golden.add("rows/keys", RowRequest{.mode = LockMode::kWholeRange, .keys = KeysRequest{"after", 301, "a*"}});
  golden.add("rows/script-time", RowRequest{.wants_script_time = true});
  golden.add("rows/overwrites", RowRequest{.rows = {"a"}, .overwrites = true});

  using Receipts = std::vector<TransactionReceipt>;
  const auto encode = [](const Receipts& receipts) {
    std::string out;
    for (const TransactionReceipt& receipt : receipts) receipt.append_to(out);
    return out;
  };
  golden.add("receipts", Receipts{{{1}, 302, {3}, {4}, "+OK"}, {{5}, 6, {307}, {8}}}, encode,
             [](std::string_view bytes) { return std::optional(TransactionReceipt::decode_all(bytes)); });
  golden.compare_with("transactions.txt");
}

TEST_CASE("cuts and the pages of exports have their golden bytes, and damaged ones are decoded as ever") {
  GoldenFormats golden;
  sharding::RangeDescriptor range;
  range.id = {7};
  range.last_slot = 300;
  range.members = {{{1}, {2}}};
  golden.add("cut/empty", Cut{301, 302, {}});
  golden.add("cut", Cut{301, 302, {{range, {303}, {{1}, {304}}}, {range, {}, {}}}});
  golden.add("cut/left-out", Cut{301, 302, {{range, {303}, {{1}}, {"a:", "b:"}}, {range, {}, {}}}});

  golden.add("request/survey", ExportPageRequest{"redis", true, 301, 302, 303, "place"});
  golden.add("request/retention", ExportPageRequest{"cairn", false, 1, 2, 3, "", true, false, false, 304});
  const ExportPageRequest census{"", false, 1, 2, 3, "place", false, false, true, 0, {"a:", "b:"}};
  golden.add("request/census", census);
  CHECK(ExportPageRequest::decode(census.encode()).value().counts);
  golden.add("request/all", ExportPageRequest{"cairn", true, 1, 2, 3, "place", true, true, true, 304, {"a:"}});
  using enum KeyPage::Odd::Kind;
  golden.add("page", KeyPage{"bytes", "place", true, 301, 302, {{kBloomFilter, 303, "key"}, {kSeries, 0, ""}}});
  golden.compare_with("exports.txt");
}

TEST_CASE("the rows of users and functions have their golden bytes, and damaged ones are decoded as ever") {
  GoldenFormats golden;
  acl::UserTable users;
  users.next_version();
  add_total_format(golden, "users/default", users);
  acl::User user{"user", 301, true, false, true, {"first", "second"}, "sanitize-payload"};
  user.role = acl::Role::kAdmin;
  user.tokens = {{"token", "hash", 302}, {}};
  users.put(user);
  users.put({"without-password", 3, false, true});
  add_total_format(golden, "users", users);

  FunctionLibraries libraries;
  REQUIRE(
      libraries.add({{"first", {{"a", "text", 0x81}, {"b", std::nullopt, 0}, {"c", "", 1}}}, "code", "sha"}, false));
  REQUIRE(libraries.add({{"second", {{"d", std::nullopt, 2}}}, "other", "hash"}, false));
  add_total_format(golden, "libraries", libraries);
  golden.compare_with("shared-rows.txt");
}

}  // namespace
}  // namespace cairn::server
