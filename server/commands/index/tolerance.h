// What a global index tolerates among the documents that are stored already (docs/design/indexes.md). Pure.
//
// An index that fails enforces no UNIQUE constraint any more. That is right for a new index, whose creator is told. An
// index that applications rely on must go on instead. The marks are stored as inert options.
#pragma once

#include "server/commands/index/catalog.h"

namespace cairn::server::indexing {

inline constexpr std::string_view kLeavesOutLarge = "LEAVESOUTLARGE";    // FT.INFO counts such documents as failures.
inline constexpr std::string_view kKeepsDuplicates = "KEEPSDUPLICATES";  // It lasts until the end of a repair.

// IndexRecord::Index::failure_of_change begins with this if a repair has kept duplicates.
inline constexpr std::string_view kDuplicatesKept = "a recovery has left duplicates: ";

inline bool tolerates(const search::Definition& index, std::string_view mark) { return index.inert.contains(mark); }

// False: the definition has no space for the mark.
bool add_tolerance(search::Definition& index, std::string_view mark);

// Whether this is the definition from before a recovery, which lacks postings and is being replaced. The successor
// that FT.ALTER makes has more fields.
bool awaits_repair(const Catalog& catalog, const search::Definition& index);
// Returns a copy in which every index awaits its repair, for a node that knows of a recovery before its metadata does.
// The copy is never stored.
std::shared_ptr<const Catalog> with_pending_repairs(Catalog catalog);

}  // namespace cairn::server::indexing
