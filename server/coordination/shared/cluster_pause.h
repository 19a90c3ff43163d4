// CLIENT PAUSE as a row of the system range, so that it also holds on a node that restarts or joins meanwhile.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "server/coordination/shared/system_row_store.h"
#include "server/session/hub.h"

namespace cairn::server {

// Thread safety: on the range loop.
class ClusterPause final : DataPlanePart, public ClusterPauses {
 public:
  ClusterPause(const DataPlanePart& part, SystemRowStore& shared, Peers& peers, SessionHub& hub);

  void set_pause(PauseMode mode, Duration time, ReplyDone done) override;
  std::string answer_peer(std::string_view serial) override;

 private:
  void follow_row();
  bool has_settled(uint64_t serial);
  void reply_when_settled(uint64_t serial, Instant deadline, const ReplyDone& done);

  SystemRowStore& shared_;
  Peers& peers_;
  SessionHub& hub_;
  uint64_t row_hash_ = 0, serial_ = 0;  // Of the row that this node follows.
  // For each session that had commands under way when the pause began, the sequence behind the last of them.
  std::map<uint64_t, uint64_t> under_way_;
};

}  // namespace cairn::server
