// The migration of a data directory whose level is below kOldestLevel (docs/internals/formats/identity.md). Pure.
//
//   1. The process asks the node's peers for their builds, and exits if one is old: check_peers_before_migration().
//   2. Node::start() writes the build's level to IDENTITY before it opens the log: migrated().
//   3. The leader of the system range records that level, by majority: Planner::plan_next_step().
//
// Rows and log entries stay as they are, because every build reads all older ones.
// Invariant: after step 2 no old build opens the directory or exchanges frames with the node. So the data is safe even
// if step 1 has missed an old node, which then is like a node behind a network partition.
#pragma once

#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/result.h"
#include "server/cluster/state/identity.h"

namespace cairn::server {

// What a handshake has shown about the process at a peer's address.
enum class PeerBuild : uint8_t {
  kNobody,
  kUnknown,  // A process has begun the handshake, and broken it off. It may have another secret or certificate.
  kOld,      // It understands only the hello of 0.33 and earlier.
  kCurrent,
};

struct PeerSighting {
  std::string address;
  PeerBuild build = PeerBuild::kNobody;
  Result<std::string> answer = std::string();  // to migration_question()
};

bool needs_migration(const Identity& identity);
Identity migrated(Identity identity);  // Returns any other identity unchanged.

// The addresses at which an old build of this cluster may run. `join` are those of the configuration, which count
// because the file PEERS may be missing.
std::set<std::string> addresses_to_ask_before_migration(const Identity& identity, const std::vector<PeerHint>& peers,
                                                        const std::vector<std::string>& join,
                                                        const std::string& own_address);
// A call that asks a node for its cluster, and that changes nothing there.
std::string migration_question(const Identity& identity);
// kInvalidArgument: an old build of this cluster runs. kUnavailable: that cannot be ruled out.
Result<void> check_peers_before_migration(const Identity& identity, std::span<const PeerSighting> peers);

}  // namespace cairn::server
