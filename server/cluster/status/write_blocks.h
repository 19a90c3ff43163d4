// Finds the states in which a keyspace refuses writes. The status, the probe, the description of a keyspace and the
// metrics all take them from here, so that none of them can miss one. Pure.
#pragma once

#include <string_view>
#include <vector>

#include "server/cluster/planner/cluster_health.h"

namespace cairn::server {

class Directory;

struct WriteBlock {
  enum class Reason : uint8_t {
    kRanges,  // Ranges lack a leader or a quorum. The messages of HealthSummary give the cause.
    kImport,
    kRestore,
    kSizeLimit,
    kPrefixRule,
  };
  Reason reason = Reason::kRanges;
  std::vector<KeyspaceId> keyspaces;
  HealthMessage message;  // Its hint names the command that ends the state.
};
std::string_view to_string(WriteBlock::Reason reason);

// A keyspace that is above its size limit, and has no key that its policy may evict.
struct FullKeyspace {
  KeyspaceId id;
  uint64_t used_bytes = 0;
};

// The result is ordered by WriteBlock::Reason.
std::vector<WriteBlock> find_write_blocks(const Directory& directory, const HealthSummary& health,
                                          const std::vector<FullKeyspace>& full_keyspaces);
// Returns the first block that affects the keyspace, or null.
const WriteBlock* write_block_of(const std::vector<WriteBlock>& blocks, KeyspaceId keyspace);

}  // namespace cairn::server
