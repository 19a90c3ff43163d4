// Sends snapshots of the cluster (cuts) as RDB files to the connections that ask with SYNC
// (docs/design/backups.md#exports).
#pragma once

#include <map>
#include <memory>

#include "server/call/exporter.h"
#include "server/cluster/state/data_plane_part.h"

namespace cairn::server {

class ConsistentCutCoordinator;
class SessionHub;

// Invariant: the SYNC of an export is answered once, and its cut is released then. Thread safety: on the range loop.
class RdbExports final : DataPlanePart, public Exporter {
 public:
  RdbExports(const DataPlanePart& part, ConsistentCutCoordinator& cuts, SessionHub& hub);

  void start_export(uint64_t session, ReplyDone done) override;
  void output_sent(uint64_t session) override;
  void tick_running_exports();
  void fail_all_for_shutdown();

 private:
  class Export;

  ConsistentCutCoordinator& cuts_;
  SessionHub& hub_;
  std::map<uint64_t, std::shared_ptr<Export>> running_;  // The map's key is the session.
};

}  // namespace cairn::server
