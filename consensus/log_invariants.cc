#include "consensus/log_invariants.h"

#include <algorithm>
#include <functional>

namespace cairn::consensus {

const char* check_invariants(const Status& status) {
  if (status.applied > status.commit) return "an entry is applied before it is committed";
  if (status.commit > status.last_index) return "the commit index lies behind the end of the log";
  if (status.first_index > status.applied.next()) return "the log has dropped an entry that is not applied";
  if (!std::ranges::is_sorted(status.last_terms, std::greater())) return "the terms fall along the log";
  // A suspect replica may have lost its term.
  if (!status.suspect && status.last_terms.front() > status.term) return "an entry has a later term than its replica";
  for (const PeerStatus& peer : status.peers) {
    if (peer.match >= peer.next) return "the next entry for a follower is one that it has acknowledged";
    if (peer.next > status.last_index.next()) return "the next entry for a follower lies behind the end of the log";
  }
  return nullptr;
}

}  // namespace cairn::consensus
