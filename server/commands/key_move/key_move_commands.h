// The internal commands with which a key move reads the rows of its source, and writes or deletes rows
// (docs/design/key-moves.md).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/commands/command.h"
#include "server/commands/key_move/change_position.h"

namespace cairn::server {

// The only argument of kKeyMoveReadCommand.
struct KeyMoveRead {
  enum class Kind : uint8_t {
    kStatus,    // Asks only for the present position and the fence.
    kChanges,   // Asks for the changes behind `position`.
    kRows,      // Asks for the rows behind `cursor`, as of `position` or later.
    kRowNames,  // The same without their values.
  };
  Kind kind = Kind::kStatus;
  uint64_t move = 0;                       // The serial number of the move.
  std::vector<std::string> prefixes = {};  // Only the keys with these prefixes count.
  uint64_t generation = 0;                 // The generation that the range must have.
  uint64_t bytes_max = 0;                  // The reply ends with the operation that reaches this size.
  ChangePosition position = {};
  LogIndex last_index = {};  // If this is not 0, the changes end with this log entry.
  // The keyspace's durability lets a failover take committed entries back, so a position is void in a later term.
  bool needs_same_term = false;
  KeyspaceId rows_id = {};  // The keyspace id in the keys of the rows.
  std::string cursor = {};  // The last row that was read. Empty: none.

  std::string encode() const;
  static std::optional<KeyMoveRead> decode(std::string_view bytes);
};

struct KeyMoveReply {
  // The replica does not have all changes behind the position, or the range has split or merged.
  bool is_lost = false;
  ChangePosition position = {};  // Where the next kChanges begins.
  std::string cursor = {};       // Where the next kRows begins.
  bool is_at_end = false;        // No further change or row follows.
  std::string operations = {};   // They are encoded as in a storage::WriteBatch. A row is a put.
  uint64_t version_counter = 0;  // No collection or long string in the operations has a higher version.
  uint64_t serial = 0;           // The newest order of the system range that the replica has applied.
  bool is_fenced = false;        // The replica refuses all keys with the prefixes.
  KeyspaceId rows_id = {};       // After kStatus: the keyspace id in the rows of database 0.

  std::string encode() const;
  static std::optional<KeyMoveReply> decode(std::string_view bytes);
};

// The first argument of the two commands that write. The second one has the operations, and a KeyMoveClaim may follow.
struct KeyMoveWrite {
  uint64_t generation = 0;  // The generation that the range must have.
  uint64_t import = 0;      // The value that RowView::import must have.
  uint64_t version_counter = 0;

  std::string encode() const;
};

// A live target has no fence of an import that would refuse the delayed writes of an earlier epoch. So each of its
// ranges stores in a row which epoch may write. A flush deletes that row together with the copy, which the job notices.
struct KeyMoveClaim {
  enum class Use : uint8_t {
    kBegin,     // Takes the range from all earlier epochs, for a new copy.
    kContinue,  // The same, but only if the range still has the copy of `first_epoch`.
    kHeld,      // The range must have this claim.
    kOldRows,   // The write deletes old rows of the source. No later job may have claimed the range.
  };
  Use use = Use::kHeld;
  uint64_t move = 0, epoch = 0, first_epoch = 0;

  std::string encode() const;
};
inline constexpr std::string_view kKeyMoveClaimLost = "TRYAGAIN the target was flushed, and has lost the copied rows";
inline constexpr std::string_view kTargetWithoutMarks =
    "ERR the target has a range in the format of the first release, which cannot take the rows of other ranges";

extern const CommandSpec kKeyMoveReadCommand;  // The replica answers it, with a KeyMoveReply as a bulk string.
extern const CommandSpec kKeyMovePutCommand;   // Applies operations to a range of the target.
// Deletes rows of keys that a prefix rule gives to another keyspace. Without operations it only checks its other
// arguments and stores the claim, which also works on a full disk.
extern const CommandSpec kKeyMoveDeleteCommand;

inline bool is_key_move_write(const CommandSpec& spec) {
  return &spec == &kKeyMovePutCommand || &spec == &kKeyMoveDeleteCommand;
}

}  // namespace cairn::server
