// Sends cuts as RDB files to the connections that ask with SYNC (docs/internals/decisions/cut.md#exports).
#pragma once

#include <map>
#include <memory>

#include "server/call/exporter.h"
#include "server/cluster/state/shard_part.h"

namespace cairn::server {

class CutCoordinator;
class SessionHub;

// Invariant: the SYNC of an export is answered once, and its cut is released then. Thread safety: on the range loop.
class Exports final : ShardPart, public Exporter {
 public:
  Exports(const ShardPart& part, CutCoordinator& cuts, SessionHub& hub);

  void begin(uint64_t session, ReplyDone done) override;
  void output_sent(uint64_t session) override;
  void tick();
  void stop();

 private:
  class Export;

  CutCoordinator& cuts_;
  SessionHub& hub_;
  std::map<uint64_t, std::shared_ptr<Export>> running_;  // The map's key is the session.
};

}  // namespace cairn::server
