// Tells the sessions of a node which lanes their commands take, by the ranges and leaders that the node knows.
#pragma once

#include "server/call/command_sink.h"
#include "server/routing/range_router.h"

namespace cairn::server {

// Thread safety: on the range loop.
class RangeLanes final : DataPlanePart, public Lanes {
 public:
  RangeLanes(const DataPlanePart& part, Ranges& ranges, RangeRouter& range_router, const SessionHub& hub)
      : DataPlanePart(part), ranges_(ranges), range_router_(range_router), hub_(hub) {}

  Lane lane_of(KeyPlace place, std::string_view key) const override;
  bool try_change_local_range(uint64_t session, RangeId range, bool has_written) override;
  bool has_leader(RangeId range) override { return range_router_.expected_leader(range).value != 0; }
  bool tracks_key_uses(KeyspaceId keyspace) const override;

 private:
  bool has_waiting_command(uint64_t session, RangeId range);

  Ranges& ranges_;
  RangeRouter& range_router_;
  const SessionHub& hub_;
};

}  // namespace cairn::server
