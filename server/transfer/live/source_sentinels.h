// Checks that keep a failover by Redis Sentinel from hiding writes of the source.
//
// CLIENT PAUSE WRITE blocks the PUBLISH with which each sentinel announces itself, and its PINGs wait behind that. So
// the sentinels take a paused master for dead and promote a replica, of which the old master learns nothing. Pausing
// the replicas too would not be enough, because the master does not list one that is down or disconnected.
#pragma once

#include "server/transfer/live/source_client.h"

namespace cairn::server::transfer {

// Fails if a pause of this master could make Sentinel promote a replica. Requires: the master is not in a cluster.
Result<void> check_pause_causes_no_failover(SourceClient& master);

// Fails if the server at `address` may lack writes that the source has acknowledged: it is a replica without a link to
// its master, or a master that Sentinel may have replaced. It waits up to 6 s for a message of Sentinel.
Result<void> check_server_is_current(const SourceAccess& access, const std::string& address, const Clock& clock);

}  // namespace cairn::server::transfer
