// Step 1 of server/node/migration/migration.h: asks the peers of an old data directory for their builds.
#pragma once

#include <set>
#include <string>

#include "base/result.h"

namespace cairn::server {

class EventLoop;
class PeerTransport;
struct Identity;

// Returns what check_peers_before_migration() says, after at most kHandshakeLimit. Requires: `loop` is that of
// `transport`, and runs on another thread.
Result<void> ask_peers_before_migration(const Identity& identity, const std::set<std::string>& addresses,
                                        EventLoop& loop, PeerTransport& transport);

}  // namespace cairn::server
