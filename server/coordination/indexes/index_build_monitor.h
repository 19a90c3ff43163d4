// On the leader of the system range, this class polls the indexes that are being built, and records their progress.
#pragma once

#include "server/coordination/indexes/index_status.h"

namespace cairn::server {

class SystemRowStore;

// Thread safety: on the range loop.
class IndexBuildMonitor : DataPlanePart {
 public:
  IndexBuildMonitor(const DataPlanePart& part, Ranges& ranges, RangeRouter& range_router, SystemRowStore& system_rows)
      : DataPlanePart(part), ranges_(ranges), range_router_(range_router), system_rows_(system_rows) {}
  void poll_unfinished_index_builds();

 private:
  void poll_and_store_build_progress(KeyspaceId keyspace, const search::Definition& definition, uint8_t known_percent);

  Ranges& ranges_;
  RangeRouter& range_router_;
  SystemRowStore& system_rows_;
  // When each index is polled next. kNever: a poll is under way.
  std::map<std::pair<KeyspaceId, uint32_t>, Instant> next_look_;
};

}  // namespace cairn::server
