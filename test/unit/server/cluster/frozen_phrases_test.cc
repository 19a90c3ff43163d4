// Phrases that stored records or released builds depend on. Each is spelled out here, so that rewording one fails.
#include <catch2/catch.hpp>

#include "base/fields.h"
#include "server/call/outcome.h"
#include "server/cluster/backups/retention.h"
#include "server/cluster/planner/cluster_planner.h"
#include "server/cluster/planner/grants.h"
#include "server/cluster/status/job_history.h"
#include "server/coordination/cut/export_gaps.h"
#include "server/node/membership/join_refusal.h"
#include "server/tls/peer_steps.h"
#include "sharding/range_orders.h"

using namespace cairn;
using namespace cairn::server;

namespace {

// The planner of one node with two ranges, whose leaders have not reported yet.
struct UnreportedRanges {
  UnreportedRanges() {
    facts.self = NodeId{1};
    facts.directory = &directory;
    facts.group0 = &group0;
    facts.settings = &settings;
    facts.ranges = &reports;
    group0.configuration.voters = {{NodeId{1}, ReplicaId{1}}};
    const ClusterRecord cluster{
        .uuid = std::string(16, 'c'), .ranges = 2, .replication_factor = 1, .level = kBuildLevel};
    facts.bootstrap_check = {cluster, {NodeId{1}, std::string(16, 'n'), {}}};
    while (directory.ranges().empty()) {
      const auto step = std::get<SystemRows>(planner.plan_next_step(facts));
      for (const auto& [key, value] : step.rows) REQUIRE(directory.apply(key, value));
    }
  }

  const sharding::RangeDescriptor& first_range() const { return *directory.find_range(RangeId{1}); }
  void put(sharding::RangeDescriptor row, std::string text) {
    row.decision = {1, true, std::move(text)};
    std::string bytes;
    sharding::encode(bytes, row);
    REQUIRE(directory.apply(range_row_key(row.id), bytes));
    history.observe(directory);
  }
  std::string reply_to(Request::Kind kind, uint64_t serial = 0) const {
    return plan_result_to_resp_reply(
        plan_operator_request({.kind = kind, .range = RangeId{1}, .serial = serial}, facts));
  }

  Directory directory;
  consensus::Status group0;
  config::NodeSettings settings;
  FactsByRange reports;
  PlannerFacts facts;
  Planner planner;
  JobHistory history;
};

// Returns the catalog that a node reads after a backup to the store "main" has ended with this text.
BackupCatalog catalog_with_stored_result(bool good, const std::string& text) {
  BackupCatalog catalog;
  catalog.stores["main"].failure = good ? "" : text;
  catalog.ended.emplace_back().good = good;
  catalog.ended.back().text = text;
  return BackupCatalog::decode(catalog.encode());
}

RetentionNotes notes_with_stored_event(std::string before) {
  RetentionNotes notes;
  notes.before = std::move(before);
  return decode_fields<RetentionNotes>(1, encode_fields(1, notes)).value();
}

}  // namespace

TEST_CASE("frozen phrases: a stored backup job is cancelled if its failure says 'it was cancelled'") {
  CHECK(kBackupCancelled == "it was cancelled");
  const BackupCatalog cancelled = catalog_with_stored_result(false, "it was cancelled");
  CHECK(cancelled.ended.at(0).was_cancelled);
  CHECK(cancelled.stores.at("main").was_cancelled);
  CHECK(catalog_with_stored_result(false, "nothing was replaced: it was cancelled").ended.at(0).was_cancelled);
  CHECK_FALSE(catalog_with_stored_result(true, "it was cancelled").ended.at(0).was_cancelled);
  const BackupCatalog failed = catalog_with_stored_result(false, "no room");
  CHECK_FALSE(failed.ended.at(0).was_cancelled);
  CHECK_FALSE(failed.stores.at("main").was_cancelled);
}

TEST_CASE("frozen phrases: the end of a backup job is known before the catalog is encoded") {
  BackupCatalog catalog;
  for (const bool is_cancelled : {true, false}) {
    REQUIRE(catalog.start_job({.store = "main"}, 1));
    catalog.finish_job_and_start_next(Error{ErrorCode::kInUse, is_cancelled ? "it was cancelled" : "no room"}, 2);
    CHECK(catalog.ended.back().was_cancelled == is_cancelled);
    CHECK(catalog.stores.at("main").was_cancelled == is_cancelled);
  }
}

TEST_CASE("frozen phrases: a stored backup job names the failure of its retention after 'were not cleared'") {
  const BackupCatalog catalog = catalog_with_stored_result(true, "done; but old ones were not cleared: denied");
  CHECK(catalog.ended.at(0).retention_failure == "denied");
  CHECK(catalog_with_stored_result(true, "done; 2 older ones are deleted").ended.at(0).retention_failure.empty());
}

TEST_CASE("frozen phrases: `latest` skips a backup before 'a restore of', and an empty one before 'FLUSH'") {
  CHECK(is_skipped_by_latest(notes_with_stored_event("a restore of 20270101-000000-1"), 5));
  for (const char* flush : {"FLUSHALL", "FLUSHDB"}) {
    CHECK(is_skipped_by_latest(notes_with_stored_event(flush), 0));
    CHECK_FALSE(is_skipped_by_latest(notes_with_stored_event(flush), 5));
  }
  CHECK(kBeforeRestore == "a restore of ");
  CHECK(notes_with_stored_event("the deletion of FLUSH").trigger == BackupTrigger::kDeletion);
  CHECK(notes_with_stored_event("").trigger == BackupTrigger::kNone);
}

TEST_CASE_METHOD(UnreportedRanges, "frozen phrases: a temporary refusal says 'just now'") {
  const std::string reply = reply_to(Request::Kind::kSplit);
  CHECK(reply == "-CONFLICT no leader of range 1 is known just now\r\n");
  CHECK(parse_request_refusal(reply) == RequestRefusal::kTemporary);
  CHECK(parse_request_refusal("-CONFLICT range 1 has only one slot\r\n") == RequestRefusal::kOther);
  CHECK(parse_request_refusal("-CONFLICT range ") == RequestRefusal::kOther);
  CHECK(parse_request_refusal("-NOTFOUND no range 9\r\n") == RequestRefusal::kNotFound);
  CHECK(parse_request_refusal("-CLUSTERDOWN no leader just now\r\n") == RequestRefusal::kNone);
  CHECK(parse_request_refusal("+range 1 is busy: just now\r\n") == RequestRefusal::kNone);
}

TEST_CASE_METHOD(UnreportedRanges, "frozen phrases: the refusal for a range with an order says 'is busy'") {
  put(sharding::order_prepare_merge(first_range(), RangeId{2}), "it merges just now");
  const std::string reply = reply_to(Request::Kind::kSplit);
  CHECK(reply == "-CONFLICT range 1 is busy: it merges just now\r\n");
  CHECK(parse_request_refusal(reply) == RequestRefusal::kRangeBusy);
  CHECK(parse_request_refusal("-CONFLICT range 1 keeps its nodes already: x is busy: y") == RequestRefusal::kOther);
}

TEST_CASE_METHOD(UnreportedRanges, "frozen phrases: the decision that cancels a job ends with 'is taken back'") {
  put(sharding::order_prepare_merge(first_range(), RangeId{2}), "it merges");
  CHECK_THAT(reply_to(Request::Kind::kMove, 1), Catch::EndsWith(" (range-1-1 is taken back)\r\n"));
}

TEST_CASE_METHOD(UnreportedRanges, "a job is cancelled by the move that replaces it, whatever the decision says") {
  put(sharding::order_move(first_range(), std::vector{NodeId{2}}), "one text");
  put(sharding::order_move(first_range(), std::vector{NodeId{1}}), "another text");
  put(sharding::after_move(first_range()), "a third text (range-1-2 is taken back)");
  CHECK(history.find("range-1-1").value().state == Job::State::kCancelled);
  CHECK(history.find("range-1-2").value().state == Job::State::kDone);
}

TEST_CASE_METHOD(UnreportedRanges, "an update of prefix rules is done when a newer one replaces it") {
  put(sharding::order_fences(first_range(), {"page:"}), "one text");
  put(sharding::order_fences(first_range(), {}), "another text");
  CHECK(history.find("range-1-1").value().state == Job::State::kDone);
}

TEST_CASE("frozen phrases: an unknown outcome is due to silence if the error says that nodes have not answered") {
  const auto [error, cause] = GENERATE(table<std::string_view, std::string_view>({
      {kNoAnswer, "CLUSTERDOWN the leader of the key's range has not answered in time"},
      {kNoQuorum, "CLUSTERDOWN too few replicas of the key have answered in time"},
      {kNoOutcome, "INDETERMINATE the request may have been applied: the leader of its range has not answered in time"},
      {kNoWriteQuorum,
       "INDETERMINATE the request may have been applied: too few replicas of the key have confirmed it"},
      {kNoFlushQuorum, "INDETERMINATE too few replicas have answered, and only some keys may be deleted"},
  }));
  CHECK(cause_of(error) == cause);
  CHECK(indeterminacy_of(error_of_parts(error, true)) == Indeterminacy::kTooFewAnswers);
}

TEST_CASE("frozen phrases: other replies are not put down to silence") {
  CHECK(indeterminacy_of("-INDETERMINATE the durability was not reached\r\n") == Indeterminacy::kShortOfCopies);
  CHECK(indeterminacy_of(kNobodyTells) == Indeterminacy::kNoLeaderCanTell);
  CHECK(indeterminacy_of(kNoQuorum) == Indeterminacy::kNone);
  CHECK(indeterminacy_of("+OK\r\n") == Indeterminacy::kNone);
}

TEST_CASE("frozen phrases: an export names an unreadable key with 'the key', and absent ranges with 'the file'") {
  CHECK(kAboutKey == "the key ");
  CHECK(kAboutFile == "the file ");
  CHECK(parse_export_gap("missing the key 'a' cannot be read, and is left out") == ExportGap::kUnreadableKey);
  CHECK(parse_export_gap("missing the file lacks range 3") == ExportGap::kUnavailableRanges);
  CHECK(parse_export_gap("missing something that a later release names") == ExportGap::kUnavailableRanges);
  CHECK(parse_export_gap("note the file may lack recent writes") == ExportGap::kNone);
}

TEST_CASE("frozen phrases: a step of peer.tls that comes too early says that the cluster is not ready") {
  CHECK(kStepTooEarly == "the cluster is not ready for it");
}

TEST_CASE("frozen phrases: each refusal of a join has its own phrase") {
  CHECK(kNotServed == "not a request this node serves");
  CHECK(kLevelTooLow == "the cluster needs a newer version of Cairn");
  CHECK(parse_join_refusal("the cluster asks for a cluster port") == JoinRefusal::kNeedsClusterPort);
  CHECK(parse_join_refusal("has been removed from the cluster") == JoinRefusal::kRemoved);
  CHECK(parse_join_refusal("and nobody answers at its new address") == JoinRefusal::kStillAtOldAddress);
  CHECK(parse_join_refusal("peer.advertise must name where the other nodes reach this one") ==
        JoinRefusal::kWrongAddress);
}
