// The background work on indexes that a leader does in small steps between the writes of clients.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/commands/command.h"

namespace cairn::server::indexing {

struct MaintenanceStep {
  std::string next;                    // The position of the next step. Empty: the range is done.
  std::vector<std::string> keys = {};  // The keys whose terms must be published before the next step.

  std::string encode() const;
  static std::optional<MaintenanceStep> decode(std::string_view bytes);
};

// kIndexPassCommand and kIndexDrainCommand take a position; an empty one is the start of the range. The reply is a bulk
// string with a MaintenanceStep. They read each document as it is then, and hold its key, so they can run beside any
// write.
extern const CommandSpec kIndexPassCommand;   // Builds new indexes, and removes the rows of dropped ones.
extern const CommandSpec kIndexDrainCommand;  // Refreshes stale keys, and empties the outbox.
// With this word before the position, a step of a pass indexes only a few documents, so that clients hardly wait behind
// it.
inline constexpr std::string_view kShortStep = "SHORT";

bool is_head_row(std::string_view row_key);  // Whether the row holds the progress of a pass in one segment.

// Before a range is split or merged, deletes the index rows of the segments (blocks of slots) whose bounds will change.
// Background maintenance builds them again.
void drop_segments_before_split_or_merge(RowView& rows, const sharding::RangeDescriptor& ordered);

}  // namespace cairn::server::indexing
