#include "server/cluster/wire/replica_report.h"

#include <catch2/catch.hpp>

using namespace cairn;
using namespace cairn::server;

TEST_CASE("a replica's report round-trips through its frame, also with unknown bytes at the end") {
  const ReplicaReport report{{2}, "leader", 3, 2, 1, 10, 9, 8, {{7, 1000, 2000, 4, 3, 1, 0, "transfer", "hands over"}}};
  const std::string frame = ReportFrame{5, report}.encode();
  for (const std::string& bytes : {frame, frame + "later"}) {
    const auto read = ReportFrame::decode(bytes);
    REQUIRE(read);
    CHECK((read->request == 5 && read->report == report));
  }
  const std::string without = ReportFrame{5, std::nullopt}.encode();
  CHECK(!ReportFrame::decode(without).value().report);
  for (size_t size = without.size() + 1; size < frame.size(); ++size)
    CHECK(!ReportFrame::decode(std::string_view(frame).substr(0, size)));
  CHECK(!ReportRequestFrame::decode(frame));
  CHECK(ReportRequestFrame::decode(ReportRequestFrame{5, {9}}.encode()).value().range == RangeId{9});
}

TEST_CASE("the steps of a trace come back from their frame, and the frames of a trace refuse the id 0") {
  ReplicaReport part{.node = {2}, .role = "trace", .events = {{.kind = "arrived", .text = "gets the entry"}}};
  part.events[0].index = part.events[0].range = part.events[0].at = part.events[0].message = 7;
  part.terms = {1, 2};
  part.clock = part.dropped = 9;
  part.under_way = true;
  CHECK(ReportFrame::decode(ReportFrame{5, part}.encode() + "later").value().report == part);
  CHECK(ReportRequestFrame::decode(ReportRequestFrame{5, {}, false, 77}.encode()).value().trace == 77);
  CHECK(TracedEntryFrame::decode(TracedEntryFrame{77, {3}, {4}, {5}}.encode()).value().index == LogIndex{5});
  CHECK(!TracedEntryFrame::decode(TracedEntryFrame{0, {3}, {4}, {5}}.encode()));
}
