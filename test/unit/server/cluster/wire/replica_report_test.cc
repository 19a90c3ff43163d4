#include "server/cluster/wire/replica_report.h"

#include <catch2/catch.hpp>

using namespace cairn;
using namespace cairn::server;

TEST_CASE("a replica's report comes back from its frame, also with more behind it") {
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
