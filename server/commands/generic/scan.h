// SCAN and its kin: cursors, options, and the page of one range.
//
// A cursor is a position in the order of rows, and nothing is kept for it: slot << 32 | hash32 of the key for SCAN,
// hash32 of the field for HSCAN (docs/design/commands.md#scan-cursors). In a compound keyspace all keys of a tag
// have one position, so a page that ends among them names its last row too, and that is kept under a drawn cursor.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "server/commands/arguments.h"

namespace cairn::server {

inline constexpr uint64_t kScanCursorEnd = uint64_t{16384} << 32;  // behind every position of a key
// The bit of a cursor whose position is kept. All stay below 2^53, because some clients keep them in doubles.
inline constexpr uint64_t kKeptCursor = uint64_t{1} << 52;
inline constexpr uint64_t kSlotOfCursor = kScanCursorEnd - (uint64_t{1} << 32);  // its bits
constexpr uint16_t slot_of_cursor(uint64_t cursor) { return static_cast<uint16_t>((cursor & kSlotOfCursor) >> 32); }
constexpr bool is_kept_cursor(uint64_t cursor) { return cursor / kKeptCursor == 1; }
constexpr uint64_t kept_cursor(uint16_t slot, uint64_t random) {
  return kKeptCursor | (random % kKeptCursor & ~kSlotOfCursor) | uint64_t{slot} << 32;
}

// The bit of a cursor that a compound keyspace has given out. Within a slot, its positions follow the hash of the tag
// instead of that of the key, so they mean something else after a conversion.
inline constexpr uint64_t kCursorByTags = uint64_t{1} << 51;
// The bits of a cursor of database 0 that tell after which key move it was given out.
inline constexpr uint64_t kStampOfCursor = kCursorByTags - kScanCursorEnd;
constexpr bool is_stamped_cursor(uint64_t cursor) { return cursor >= kScanCursorEnd && cursor < kCursorByTags; }

// Returns the cursor that a client gets for a position. `level` is that of the cluster.
uint64_t cursor_at_position(KeyspaceId keyspace, uint32_t level, uint64_t position);
// Returns where a client's cursor continues without a kept position. A cursor from before a conversion goes back far
// enough to miss no key. The result is below kScanCursorEnd.
uint64_t position_of_cursor(KeyspaceId keyspace, uint32_t level, uint64_t cursor);

// A SCAN of database 0 passes all `keyspaces` that have positions side by side, so no move between those disturbs it.
// The others follow afterwards. If keys leave one of them meanwhile, they may land behind the cursor. So while a SCAN
// has such keyspaces ahead, its cursors carry a stamp that changes with each move, and an outdated one starts over.
uint64_t stamp_of_cursors(std::span<const KeyspaceId> keyspaces, uint64_t switches);
constexpr uint64_t stamped_cursor(uint64_t position, uint64_t stamp) { return position == 0 ? 0 : position | stamp; }
uint64_t position_of_stamped_cursor(uint64_t cursor, uint64_t stamp);

// Returns the position of a row, or of the bound of a range, in a keyspace that is not ordered.
uint64_t cursor_of_row(std::string_view row_key);
uint64_t position_of_key(std::string_view key);  // The position of its rows in a hash keyspace.
// Returns what lies just before the rows of that position. In an ordered keyspace that is the start of all rows.
std::string row_before_cursor(KeyspaceId keyspace, uint64_t cursor);
// The next meta rows behind `start_after`, with as much of their values as is_shown() needs.
storage::RowPage page_of_meta_rows(KeyspaceId keyspace, std::string start_after, uint64_t rows_max);
bool is_row_of_key(std::string_view row_key);  // False for the bound of a range.
std::string_view tag_of_slot(uint16_t slot);   // Keys with this hash tag lie in that slot.

// True: `key` is the user key of a meta row that is to be shown. A key that is due is left to those who ask for it.
bool is_shown(EvalContext& ctx, const ScanOptions& options, std::string_view row_key, std::string_view row_value,
              std::string& key);

// CLUSTERSCAN's cursor, as Valkey 9.1 has it: FINGERPRINT-{TAG}-POSITION. Clients send it where the slot of the tag is.
// Ours have SCAN's cursor as their position and need no fingerprint.
std::string cluster_scan_cursor(uint64_t cursor);
// `argv`: the whole command.
std::string_view parse_cluster_scan(Argv argv, uint64_t& cursor, ScanOptions& parsed);

// What is wrong with the arguments of SCAN, CLUSTERSCAN, KEYS, RANDOMKEY or CAIRN.RANGE; empty: nothing.
std::string_view scan_error(const CommandSpec& spec, Argv argv);

// The page of one range, sent to its leader by the node that walks over all ranges. Arguments: cursor, count, pattern,
// type (empty: any). Reply: array of the number of keys that were looked at, the next cursor (0: no slot is left), and
// the keys. In a compound keyspace a last argument is the row behind which the page begins, and the reply has the next
// such row before its keys. It is empty between tags; otherwise the cursor has stayed, even if it is 0.
extern const CommandSpec kScanRangeCommand;

// SCAN itself, if one page of one range is its whole answer; kNeedsRows where it is not, or where many keys would have
// to be looked at in one turn. Never sent to another node.
extern const CommandSpec kScanAtOnceCommand;

}  // namespace cairn::server
