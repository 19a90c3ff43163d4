#include "server/cluster/state/key_move.h"

#include <catch2/catch.hpp>

#include "base/random.h"
#include "server/cluster/planner/cluster_planner.h"
#include "server/cluster/planner/grants.h"
#include "server/cluster/wire/requests.h"
#include "sharding/range_orders.h"

using namespace cairn;
using namespace cairn::server;

namespace {

// One node with two ranges of `default`, from which the prefix page: moves. What is granted is applied at once.
struct MovingCluster {
  using Stage = KeyMove::Stage;
  using Event = KeyMoveReport::Event;

  MovingCluster() {
    facts.self = NodeId{1};
    facts.directory = &directory;
    facts.group0 = &group0;
    facts.settings = &settings;
    facts.ranges = &reports;
    group0.configuration.voters = {{NodeId{1}, ReplicaId{1}}};
    const ClusterRecord cluster{
        .uuid = std::string(16, 'c'), .ranges = 2, .replication_factor = 1, .level = kBuildLevel};
    facts.bootstrap_check = {cluster, {NodeId{1}, std::string(16, 'n'), {}}};
    while (directory.ranges().empty()) apply(std::get<SystemRows>(planner.plan_next_step(facts)));
    const KeyspaceRecord pages{.strategy = {}, .name = "pages", .ranges = 1, .rules = {{"page:"}}};
    REQUIRE(
        ask({.kind = Request::Kind::kBeginKeyMove, .serial = 1, .text = KeyMoveOrder{false, pages.encode()}.encode()}));
  }

  void apply(const SystemRows& step) {
    for (const auto& [key, value] : step.rows) REQUIRE(directory.apply(key, value));
    for (const std::string& key : step.removed) REQUIRE(directory.apply(key, std::nullopt));
  }
  bool ask(const Request& request) {
    Result<DirectoryChange> change = plan_operator_request(request, facts);
    if (change) apply(planner.encode_change_with_slot_maps(std::move(*change), facts));
    return change.has_value();
  }
  KeyMove move() const { return directory.key_moves().running.value_or(KeyMove()); }
  const sharding::RangeDescriptor& row(uint64_t id) const { return *directory.find_range(RangeId{id}); }

  // The report of a copy that has got as far as the present orders of the source.
  KeyMoveReport report(Event event) const {
    KeyMoveReport made{event, move().epoch, move().stage};
    for (const auto& span : directory.range_map().spans(move().source)) {
      made.progress.parts.push_back(
          {.range = span.range, .generation = span.generation, .fenced_serial = row(span.range.value).serial});
    }
    return made;
  }
  bool send(const KeyMoveReport& made) {
    return ask(
        {.kind = Request::Kind::kAdvanceKeyMove, .node = facts.self, .serial = move().serial, .text = made.encode()});
  }
  void go_to(Stage stage) {
    while (move().stage != stage) {
      carry_out_orders();
      REQUIRE(send(report(Event::kStageDone)));
    }
  }
  void carry_out_orders() {
    for (const RangeId id : std::set(directory.with_orders())) {
      std::string bytes;
      sharding::encode(bytes, sharding::after_move(row(id.value)));
      REQUIRE(directory.apply(range_row_key(id), bytes));
    }
  }
  void begin_conversion() {
    go_to(Stage::kCleaning);
    REQUIRE(send(report(Event::kStageDone)));
    const KeyspaceRecord wanted{.strategy = {}, .name = "pages", .ranges = 2};
    REQUIRE(
        ask({.kind = Request::Kind::kBeginKeyMove, .serial = 2, .text = KeyMoveOrder{true, wanted.encode()}.encode()}));
  }
  bool has_rule() const { return !directory.keyspace(move().target).rules.empty(); }

  Directory directory;
  consensus::Status group0;
  config::NodeSettings settings;
  FactsByRange reports;
  PlannerFacts facts;
  Planner planner;
};

}  // namespace

TEST_CASE_METHOD(MovingCluster, "a key move switches only with the last changes from behind the newest fence",
                 "[key-move-skips-check][key-move-trusts-old-fence]") {
  go_to(Stage::kFencing);
  CHECK(row(1).fenced == std::vector<std::string>{"page:"});
  KeyMoveReport of_first_pause = report(Event::kStageDone);
  REQUIRE(send(report(Event::kPauseExceeded)));
  CHECK(row(1).fenced.empty());
  go_to(Stage::kFencing);
  CHECK_FALSE(send(of_first_pause));
  of_first_pause.epoch = move().epoch;
  CHECK_FALSE(send(of_first_pause));
  CHECK_FALSE(has_rule());
  CHECK(directory.import_of(move().target) != 0);
  REQUIRE(send(report(Event::kStageDone)));
  CHECK(has_rule());
  CHECK(directory.import_of(move().target) == 0);
  CHECK_FALSE(ask({.kind = Request::Kind::kCancelKeyMove, .serial = 1}));
}

TEST_CASE_METHOD(MovingCluster, "a key move that is cancelled in its pause opens the source and deletes the target") {
  go_to(Stage::kFencing);
  const uint64_t import = directory.import_of(move().target);
  REQUIRE(ask({.kind = Request::Kind::kCancelKeyMove, .serial = 1}));
  CHECK(row(2).fenced.empty());
  CHECK(move().holds_clients());
  CHECK(directory.import_of(move().target) != import);
  REQUIRE(send(report(Event::kStageDone)));
  CHECK(directory.key_moves().ended.back().outcome == KeyMove::Outcome::kCancelled);
  CHECK(directory.keyspaces().size() == 1);
  CHECK(directory.ranges().size() == 2);
}

TEST_CASE_METHOD(MovingCluster, "a key move fails when its copy keeps beginning again") {
  for (uint64_t attempt = 1; attempt <= KeyMove::kAttemptsMax; ++attempt) {
    REQUIRE(move().attempt == attempt);
    go_to(Stage::kCopying);
    REQUIRE(send(report(Event::kChangesLost)));
  }
  CHECK(directory.key_moves().ended.back().outcome == KeyMove::Outcome::kFailed);
  CHECK_FALSE(directory.keyspace_named("pages"));
}

TEST_CASE_METHOD(MovingCluster, "the target of a key move cannot be deleted before the old rows are") {
  const Request deletion{.kind = Request::Kind::kDeleteKeyspace,
                         .text = KeyspaceRecord{.strategy = {}, .name = "pages"}.encode()};
  CHECK_FALSE(ask(deletion));
  go_to(Stage::kCleaning);
  CHECK_FALSE(ask(deletion));
  REQUIRE(send(report(Event::kStageDone)));
  CHECK(ask(deletion));
}

TEST_CASE_METHOD(MovingCluster, "a conversion deletes its source with the switch", "[key-move-deletes-source-early]") {
  begin_conversion();
  const KeyspaceId source = move().source, target = move().target;
  go_to(Stage::kFencing);
  CHECK(directory.keyspace_named("pages") == source);
  go_to(Stage::kOpening);
  CHECK_FALSE(directory.keyspaces().contains(source));
  CHECK(directory.keyspace_named("pages") == target);
}

TEST_CASE_METHOD(MovingCluster, "a key move refuses to switch while a range of the source has no fence") {
  go_to(Stage::kFencing);
  std::string bytes;
  sharding::encode(bytes, sharding::order_fences(row(2), {}));
  REQUIRE(directory.apply(range_row_key(RangeId{2}), bytes));
  CHECK_FALSE(send(report(Event::kStageDone)));
  CHECK_FALSE(has_rule());
}

// The planner asserts its invariants at every step, so this also shows that no report can stop a node.
TEST_CASE("after any sequence of reports, the keys of a move are in exactly one keyspace") {
  using Event = KeyMoveReport::Event;
  std::set<KeyMove::Outcome> outcomes;
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    CAPTURE(seed);
    SeededRandom random(seed);
    MovingCluster cluster;
    if (seed % 2 == 0) cluster.begin_conversion();
    const KeyMove begun = cluster.move();
    while (cluster.directory.key_moves().running) {
      if (random.chance(0.7)) cluster.carry_out_orders();
      if (random.chance(0.02)) {
        cluster.ask({.kind = Request::Kind::kCancelKeyMove, .serial = begun.serial});
        continue;
      }
      const auto any = static_cast<Event>(random.below(static_cast<uint64_t>(Event::kFailed) + 1));
      KeyMoveReport report = cluster.report(random.chance(0.6) ? Event::kStageDone : any);
      if (random.chance(0.1)) --report.epoch;
      if (!report.progress.parts.empty() && random.chance(0.1)) --report.progress.parts.back().fenced_serial;
      if (!report.progress.parts.empty() && random.chance(0.1)) report.progress.parts.pop_back();
      cluster.send(report);
    }
    const KeyMove::Outcome outcome = cluster.directory.key_moves().ended.back().outcome;
    outcomes.insert(outcome);
    const bool has_moved = outcome == KeyMove::Outcome::kDone;
    CHECK(cluster.directory.keyspaces().contains(begun.target) == has_moved);
    CHECK(cluster.directory.keyspaces().contains(begun.source) == !(has_moved && begun.is_conversion()));
  }
  CHECK(outcomes.size() == 3);
}
