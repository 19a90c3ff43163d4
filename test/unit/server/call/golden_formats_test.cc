// Frames, replies between nodes and stored records keep their bytes, and their decoders keep accepting the same inputs.
#include "test/support/golden_formats.h"

#include <catch2/catch.hpp>

#include "server/call/read_index.h"
#include "server/cluster/state/index_record.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/wire/health_report.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/cluster/wire/probe_frames.h"
#include "server/cluster/wire/range_sizes.h"
#include "server/cluster/wire/replica_report.h"
#include "server/commands/index/maintenance_step.h"
#include "server/commands/index/query_pages.h"
#include "server/commands/index/status_page.h"
#include "server/commands/key_move/key_move_commands.h"
#include "server/commands/series/search/delivery.h"
#include "server/commands/series/search/key_page.h"
#include "server/commands/series/search/plot.h"
#include "server/commands/series/search/search.h"
#include "server/node/data_plane/witness_frames.h"
#include "server/ranges/convergent/values/notes.h"

namespace cairn::server {
namespace {

using cairn::test::GoldenFormats;

void add_link_frames(GoldenFormats& golden) {
  golden.add("heartbeat/timed", HeartbeatFrame{301, 302, {3}, true, {{4}, {305}}, 6, 307});
  golden.add("heartbeat-reply/timed", HeartbeatReplyFrame{301, 302, {3}, {4}, 305});
  golden.add("findings", Findings{true, false, {true, false, true, false, true}, {{1}, {2}}, {{3}}, {{4}}, {{305}}});
  golden.add("findings/delay", Findings{true, true, {false, true, true, false, false}, {}, {}, {}, {}, 301});
  golden.add("findings/flushes", Findings{false, true, {false, false, true, true, true}});
  golden.add("findings/commands", Findings{false, false, {true, true, false, true, false}});
  golden.add("probe", ProbeFrame{Channel::kLarge, 301, 302});
  golden.add("probe/padded", ProbeFrame{Channel::kData, 301, 302, true});
  golden.add("probe-answer", ProbeAnswerFrame{Channel::kBulk, 301, true});
}

void add_membership_frames(GoldenFormats& golden) {
  const std::string uuid(16, 'u'), cluster(16, 'c');
  JoinFrame join{uuid, "", {"peer", "client", "admin"}};
  golden.add("join", join);
  join.cluster = cluster;
  join.level = 33;
  golden.add("join/level", join);
  join.cluster_address = "port";
  golden.add("join/cluster-port", join);
  join.addresses.tls = "tls";
  golden.add("join/tls", join);
  join.cluster_address.reset();
  golden.add("join/tls-without-cluster-port", join);
  join.name = "name";
  join.internal = {"inner-client", "inner-cluster"};
  join.addresses.tls.clear();
  golden.add("join/name", join);
  using enum JoinReplyFrame::Status;
  golden.add("join-reply/accepted", JoinReplyFrame{kAccepted, "", cluster, {1}, {302}, {{{3}, "a"}, {{304}, "b"}}});
  golden.add("join-reply/refused", JoinReplyFrame{kRefused, "why", "", {}, {}, {}});
  golden.add("life", LifeFrame{uuid, cluster, {1}, {302}, 303, true, "address"});
  golden.add("life-reply", LifeReplyFrame{{1}, uuid, cluster, {302}, 303});
  golden.add("leaving", LeavingFrame{LeavingFrame::Stage::kClosing});
  golden.add("understands", GreetingFrame{301});
}

void add_health_reports(GoldenFormats& golden) {
  HealthReport report;
  golden.add("health/empty", report);
  report.has_room = false;
  report.log_full = true;
  report.disk = DiskPace{2};
  report.tls = {config::PeerTls{1}, true};
  report.wall_ms = 301;
  report.led = {{{{{1}, ReplicaCondition::kWhole}, {{2}, ReplicaCondition::kHalted}}, {{0}, {3}, {6}, {7}}}};
  report.lags = {{{2}, 302, 303}};
  report.unhealthy = {{ReplicaCondition::kFull, {{9}}}};
  golden.add("health/ranges", report);
  report = {};
  report.draining = true;
  report.feeds = {{"keyspace", 301, 302, true, false, "trouble"}};
  report.waits = {{{3}, {4}}};
  report.standby = {{{5}, {6}}, 307};
  NodeFacts& facts = report.facts.emplace(NodeFacts{"1.2.3", 11, 12, 13, 14, 15, 316, 17});
  golden.add("health/marked-parts", report);
  report.feeds = {};
  report.standby = {};
  facts.transactions = {21, 22, 23, 24, 25, 26, 27, 28, 29, 330, {31, 332}, {{"keyspace", "key", 33}}};
  golden.add("health/transactions", report);
  facts.transactions->hot_locks.resize(TransactionFacts::kHotLocksMax);
  facts.users = {41, true};
  golden.add("health/users", report);
  facts.transactions.reset();
  facts.users = {};
  facts.load = {51, 52, 53, 54, 55, 356, {57}, {58, 359}};
  golden.add("health/load", report);
  facts.disk = {61, 362, DiskFacts::Part::kHeldFiles, 63};
  golden.add("health/disk", report);
  facts.compactions_lag = true;
  golden.add("health/compactions", report);
  facts.compactions_lag = false;
  report.tls.client_certificate_expired = true;
  golden.add("health/certificate", report);
  report.tls.client_certificate_expired = false;
  facts.table_indexes = {71, 72, 373};
  golden.add("health/table-indexes", report);
}

void add_range_frames(GoldenFormats& golden) {
  golden.add("known-log", KnownLogFrame{{1}, {2}, {303}});
  golden.add("withdraw", WithdrawFrame{301, true});
  golden.add("cluster-client", ClusterClientFrame{"host", "library"});
  golden.add("cluster-client/map", ClusterClientFrame{"host", "library", 301});
  golden.add("witness-request", WitnessRequestFrame{301, {{{2}, {3}, 404}, {{5}, {6}, 7}}});
  golden.add("witness-reply", WitnessReplyFrame{301, {{{{2}, {3}, 404}, {8}}, {{{5}, {6}, 7}, {}}}});
  golden.add("range-sizes", RangeSizesFrame{{301}, {{{2}, {3, 304, 5, 6, true}}, {{3}, {7, 8, 9, 10, false}}}});
  golden.add("eviction-ranks", EvictionRanksFrame{{301}, 202, {303, {4, 305}}});
  golden.add("traced-entry", TracedEntryFrame{1, {2}, {303}, {4}});
  golden.add("report/none", ReportFrame{301, {}});
  golden.add("report/denials",
             ReportFrame{301, {}, {{2, 3, 304, "reason", "context", "object", "user", "client"}, {}}});
  ReplicaReport report{{1}, "leader", 2, 3, 4, 305, 6, 7, {{11, 12, 13, 14, 15, 16, 317, "kind", "text"}}};
  golden.add("report/events", ReportFrame{301, report});
  report.events.push_back({21, 22, 23, 24, 25, 26, 27, "", "", 28, 29, 30, 331});
  report.terms = {41, 342};
  report.clock = 43;
  report.dropped = 44;
  report.under_way = true;
  golden.add("report/details", ReportFrame{301, report});
}

TEST_CASE("the frames between nodes have their golden bytes, and damaged ones are decoded as ever") {
  GoldenFormats golden;
  add_link_frames(golden);
  add_membership_frames(golden);
  add_health_reports(golden);
  add_range_frames(golden);
  golden.compare_with("frames.txt");
}

TEST_CASE(
    "the requests and replies of internal commands have their golden bytes, and damaged ones are decoded as ever") {
  GoldenFormats golden;
  golden.add("read-index", ReadIndex{{301}, 302});
  golden.add("marks", Marks{{{1}, {{2}, 303}}, {{2}, {{4}, 5}}}, encode_node_sequence_marks,
             decode_node_sequence_marks);
  golden.add("key-rows", KeyRows{{"key", "row"}, {"", "other"}}, encode_key_rows, decode_key_rows);
  golden.add("query-page", indexing::QueryPage{"next", 1, 2, 303, true, "result"});
  golden.add("status-page", indexing::StatusPage{"next", 1, 2, 3, 4, 305, "key", "failure"});
  golden.add("maintenance-step", indexing::MaintenanceStep{"next", {"a", "", "c"}});
  golden.add("series-refusals", series::Refusals{301, "why"});
  golden.add("series-keys", series::KeyPage{"next", {"a", "", "c"}});
  golden.add("series-plot", series::Plot{{{"name", "value"}}, 301, {{1, 2, 3, 4, 5, 306, -0.5, 7.25, 1e9}, {}}});
  using enum series::Reading::Kind;
  golden.add("series-reading/samples", series::Reading{kSamples, {"-", "+"}, true, true, false, false, {"label"}});
  golden.add("series-reading/newest", series::Reading{kNewest, {}, true, false, true, false});
  golden.compare_with("internal-commands.txt");
}

TEST_CASE("the stored definitions of indexes have their golden bytes, and damaged ones are decoded as ever") {
  using enum search::FieldType;
  GoldenFormats golden;
  search::Definition first{301, "first", search::Scope::kGlobal, {"a:", "b:"}};
  first.fields = {{"tag", "t", kTag, ';', true, false, true, false, true, false, true, false},
                  {"text", "x", kText, ',', true, true, false, false, true, true, false, false},
                  {"vector", "v", kVector, ',', true, true, true, true}};
  first.fields.back().vector = {302, sizeof(double), search::Metric::kCosine, true};
  golden.add("definition/first", first);
  search::Definition json{2, "json", search::Scope::kLocal, {}, {{"a", "the"}}, {{"$.n", "n", kNumeric}}, true};
  json.fields.front().whole_tags = true;
  json.filter_text = "@n > 1";
  golden.add("definition/documents", json);
  search::Definition options = json;
  options.folding = search::CaseFolding::kUnicode;
  options.inert = {{"A", "1"}, {"B", ""}};
  options.fields.front().compares_several = true;
  options.fields.front().inert = {{"WEIGHT", "2"}};
  golden.add("definition/options", options);

  IndexRecord record{301, 302, {{first, 100}, {json, 3, "failure"}}};
  golden.add("index-record/first", record);
  record.indexes = {{json, 50, "", {"alias", "other"}, search::Definition{1, "json"}, 303}};
  golden.add("index-record/aliases", record);
  record.indexes = {{json, 50, "", {}, {}, 1, "undone"}};
  golden.add("index-record/undone-change", record);
  golden.compare_with("indexes.txt");
}

TEST_CASE("the state and the commands of a key move have their golden bytes, and damaged ones are decoded as ever") {
  using enum KeyMove::Outcome;
  GoldenFormats golden;
  const ChangePosition position{{301}, 2, {3}};
  const KeyMove::Progress progress{{1}, {{{2}, 3, position, "cursor", true, 4}}, 5, 6, 7, "waits"};
  const KeyMove move{1, {2}, {3}, {"a:", "b:"}, "text",   "settings", 304, 5, KeyMove::Stage::kReopening, {6},
                     7, 8,   9,   progress,     kRestart, "why"};
  golden.add("key-moves", KeyMoves{1, move, {{2, kFailed, "text", "why"}}, 3, 304, {{{5}, {6}}}});
  golden.add("order", KeyMoveOrder{true, "keyspace", 301});
  golden.add("report", KeyMoveReport{KeyMoveReport::Event::kFailed, 1, KeyMove::Stage::kCopying, progress, "why"});
  golden.add("read", KeyMoveRead{KeyMoveRead::Kind::kRows, 1, {"a:"}, 2, 303, position, {4}, true, {5}, "cursor"});
  golden.add("reply", KeyMoveReply{true, position, "cursor", false, "operations", 301, 2, true, {3}});
  KeyMove back = move;
  back.settings.clear();
  back.stage = KeyMove::Stage::kUndoing;
  back.first_epoch = 305;
  golden.add("key-moves/live-target", KeyMoves{1, back});
  golden.compare_with("key-moves.txt");
}

}  // namespace
}  // namespace cairn::server
