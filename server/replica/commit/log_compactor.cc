#include "server/replica/commit/log_compactor.h"

#include <algorithm>

#include "server/replica/commit/log_driver.h"
#include "server/replica/evaluation/replica_options.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {

void LogCompactor::discard_unneeded_entries(uint64_t bytes_max) {
  const consensus::ReplicatedLog& core = log_.core();
  if (core.log_bytes() > bytes_max) log_.step(consensus::Compact{{}, bytes_max});
  const uint64_t limit =
      sending_snapshot_ ? options_.snapshot_catchup_bytes : std::min(options_.catchup_bytes, bytes_max);
  LogIndex up_to = tablet_.flushed().index;
  if (core.role() != consensus::Role::kLeader) {
    up_to = std::min(up_to, core.held_from().prev());  // The rest is kept in case this replica becomes the leader.
  } else if (core.log_bytes() < limit) {
    const auto status = core.status();
    for (const consensus::PeerStatus& peer : status.peers) up_to = std::min(up_to, peer.match);
  }
  discard_up_to(up_to);
}

void LogCompactor::discard_all_flushed() { discard_up_to(tablet_.flushed().index); }

void LogCompactor::discard_up_to(LogIndex index) {
  if (index >= log_.core().first_index()) log_.step(consensus::Compact{index});
}

}  // namespace cairn::server
