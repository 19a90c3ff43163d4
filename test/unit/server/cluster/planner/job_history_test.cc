// The results of jobs, as a node derives them from the changes of its directory.
#include "server/cluster/status/job_history.h"

#include <catch2/catch.hpp>

#include "sharding/range_orders.h"

using namespace cairn;
using namespace cairn::server;

namespace {

// Two neighbouring ranges on the nodes 1 and 2.
struct ObservedRanges {
  ObservedRanges() {
    const sharding::Members members{{NodeId{1}, ReplicaId{1}}, {NodeId{2}, ReplicaId{2}}};
    apply({sharding::make_slot_range({1}, "default", {}, 0, 8191, members),
           sharding::make_slot_range({2}, "default", {}, 8192, 16383, members)});
  }

  // Applies one entry of the system range.
  void apply(const std::vector<sharding::RangeDescriptor>& rows, const std::vector<RangeId>& removed = {}) {
    for (const sharding::RangeDescriptor& one : rows) {
      std::string bytes;
      sharding::encode(bytes, one);
      REQUIRE(directory.apply(range_row_key(one.id), bytes));
    }
    for (const RangeId range : removed) REQUIRE(directory.apply(range_row_key(range), std::nullopt));
    history.observe(directory);
  }
  void order_move(uint64_t range, const std::vector<NodeId>& nodes, bool by_operator, std::string text) {
    sharding::RangeDescriptor next = sharding::order_move(row(range), nodes);
    next.decision = {1, by_operator, std::move(text)};
    apply({next});
  }
  sharding::RangeDescriptor row(uint64_t range) const { return directory.ranges().at({range}); }
  std::string_view state(std::string_view id) const {
    const std::optional<Job> job = history.find(id);
    return job ? to_string(job->state) : "unknown";
  }

  const std::vector<NodeId> present{NodeId{1}, NodeId{2}}, other{NodeId{1}, NodeId{3}};
  Directory directory;
  JobHistory history;
};

}  // namespace

TEST_CASE("job history: a move is done, cancelled by an operator, or given up by the planner") {
  ObservedRanges c;
  c.order_move(1, c.other, true, "it moves");
  CHECK(c.state("range-1-1") == "running");
  CHECK(c.history.find_by_description("it moves; with a warning", 0).value().id == "range-1-1");
  CHECK_FALSE(c.history.find_by_description("it moves", c.history.orders_seen()));
  c.order_move(1, c.present, true, "it stays" + cancelled_job_suffix("range-1-1"));
  c.order_move(1, c.other, false, "a node is dead" + cancelled_job_suffix("range-1-2"));
  c.apply({sharding::after_move(c.row(1))});
  CHECK(c.state("range-1-1") == "cancelled");
  CHECK(c.state("range-1-2") == "failed");
  CHECK(c.history.find("range-1-2").value().reason.starts_with("a node is dead"));
  CHECK(c.state("range-1-3") == "done");
}

TEST_CASE("job history: all steps of a merge have the result of the whole merge") {
  ObservedRanges c;
  c.apply({sharding::order_prepare_merge(c.row(1), {2}), sharding::order_prepare_merge(c.row(2), {1})});
  c.apply({sharding::order_freeze(c.row(1), {2}), sharding::order_freeze(c.row(2), {1})});
  CHECK(c.state("range-1-1") == "running");
  const bool merges = GENERATE(true, false);  // Otherwise the keyspace is deleted.
  std::vector<sharding::RangeDescriptor> rows;
  if (merges) rows.push_back(sharding::after_merge(c.row(1), c.row(2), {3}, {9}, {1}));
  c.apply(rows, {RangeId{1}, RangeId{2}});
  for (const char* id : {"range-1-1", "range-1-2", "range-2-1", "range-2-2"})
    CHECK(c.state(id) == (merges ? "done" : "failed"));
  CHECK(c.history.ended_jobs().size() == 1);
}

TEST_CASE("job history: a merge fails if it ends with its first move") {
  ObservedRanges c;
  sharding::RangeDescriptor right = sharding::order_move(c.row(2), c.other);
  right.order.other = {1};
  c.apply({right});
  c.apply({sharding::after_move(c.row(2))});
  CHECK(c.state("range-2-1") == "failed");
}

TEST_CASE("job history: a job whose end was skipped by a snapshot has an unknown result") {
  ObservedRanges c;
  c.order_move(1, c.other, true, "it moves");
  c.history.forget_running();
  c.apply({sharding::after_move(c.row(1))});
  CHECK(c.state("range-1-1") == "unknown");
}

TEST_CASE("job history: the planner's jobs do not evict an operator's job") {
  ObservedRanges c;
  for (size_t i = 0; i < JobHistory::kEndedKept + 2; ++i) {
    c.order_move(1, c.present, i == 0, "it stays");
    c.apply({sharding::after_move(c.row(1))});
  }
  CHECK(c.state("range-1-1") == "done");
  CHECK(c.state("range-1-2") == "unknown");
  CHECK(c.state("range-1-3") == "done");
  CHECK(c.history.ended_jobs().size() == JobHistory::kEndedKept + 1);
}
