// Which keys of a range a query has to read.
#pragma once

#include "server/commands/command.h"
#include "server/commands/rows/row_format.h"
#include "server/commands/search/terms.h"

namespace cairn::server::indexing {

// The keys that may match a query, as positions: row key prefixes without the keyspace (index_rows.h). Positions stay
// the same when ranges split or merge, and whether an index is built or not. So a walk that continues at `next` meets
// each key once.
struct Candidates {
  std::vector<std::string> positions;  // The sorted positions of all keys below `next` that may match.
  std::string next;
  uint64_t work = 0;     // The cost of finding them, in units of a WorkBudget.
  bool by_scan = false;  // The candidates were found by a scan, without the index.
};

struct Wanted {
  ValueType type = ValueType::kHash;
  const search::Definition* index = nullptr;  // Null: all keys of the type are read.
  const search::Lookup* lookup = nullptr;
};

// Finds the next batch of keys that may match, from `from` towards `to`, which both lie in the range. An empty `to` is
// the end of an ordered keyspace. Returns nothing if rows must be fetched first.
std::optional<Candidates> find_candidates(EvalContext& ctx, const Wanted& wanted, std::string_view from,
                                          std::string_view to);

}  // namespace cairn::server::indexing
