// Which keyspaces a forced recovery leaves with only part of a restore or an import
// (docs/design/backups.md#loads-and-recoveries). Pure.
#pragma once

#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "server/commands/dump/load_marks.h"

namespace cairn::server {

class Directory;

// Whether a range has all writes of its keyspace's last restore or import. kNone: there is none, or it does not matter.
enum class LoadState : uint8_t { kNone, kPartial, kComplete };
// The rows with which a range continues after a recovery.
struct RecoveredRange {
  KeyspaceId keyspace;
  std::optional<LogIndex> fence_index;  // None: there are no rows.
  bool has_lost_quorum = true;
  bool is_new = false;                // It begins empty or from an outdated copy.
  bool may_lack_loaded_rows = false;  // See SurvivingReplica.
};

class LoadJudge {
 public:
  // `first_lost` is the lowest fence index whose entry of the system range may be lost. None: that range lost nothing.
  LoadJudge(const Directory& directory, std::optional<LogIndex> first_lost, uint64_t wall_ms);

  struct Verdict {
    std::vector<std::pair<std::string, std::string>> rows;  // The changed rows of the system range.
    std::vector<std::string> events;
  };

  LoadState state_of(const RecoveredRange& range) const;
  Verdict close_partial_keyspaces(std::span<const RecoveredRange> ranges) const;

 private:
  const Directory& directory_;
  const std::optional<LogIndex> first_lost_;
  const uint64_t wall_ms_;
  const LoadMarks marks_;
  std::set<KeyspaceId> unverified_;  // Nothing will notice if the running load of these keyspaces has lost writes.
};

}  // namespace cairn::server
