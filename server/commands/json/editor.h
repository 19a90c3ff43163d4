// Turns changes of a document's values into changes of its pieces. It writes no rows itself.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "server/commands/json/matcher.h"

namespace cairn::server::json {

// What the meta row of a document holds.
struct Head {
  uint64_t next_piece = 0;   // No piece has this number or a higher one.
  uint64_t piece_bytes = 0;  // The bytes of all pieces.
  std::string_view root;

  std::string encode() const;
  static std::optional<Head> decode(std::string_view bytes);
};

// Removes and inserts items of an array or object, or bytes at the end of a string. All edits of a command name the
// places as they were before it.
struct Edit {
  Place place;  // The place of the first item that goes, or of the item before which the new ones come.
  uint64_t removed = 0, added = 0;
  std::string_view items = {};  // The new items, of which no part is split. A member begins with its name.
  bool keeps_name = false;      // The one new item has no name of its own, and takes that of the removed one.

  static Edit replacement(const Place& place, std::string_view value) { return {place, 1, 1, value, true}; }
  static Edit splice_in_container(Place container, uint64_t index, uint64_t removed, uint64_t added = 0,
                                  std::string_view items = {});
};

struct PieceChanges {
  std::string head;  // The encoded Head.
  std::vector<std::pair<uint64_t, std::string>> written;
  std::vector<uint64_t> removed;
  int64_t added_pieces = 0;  // It is negative if more have gone than come.
};

// Of two edits at one place only the first counts, and an edit within a removed item is dropped. No edit may remove
// the root without a replacement. The result counts only if the source is complete afterwards.
// Afterwards a piece has at most `piece_bytes`, or holds a single item.
PieceChanges apply_edits(Source& source, const Head& head, std::vector<Edit> edits, size_t piece_bytes);

}  // namespace cairn::server::json
