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

  enum class Verdict : uint8_t { kMayMatch, kHit, kHitBehindCutoff };
  // What the postings prove about each of the first positions. All others may match.
  std::vector<Verdict> verdicts = {};
};

// Asks for Candidates::verdicts, which costs a further seek. Requires: search::is_decided_by_terms() of the query.
struct Proof {
  uint64_t rows_max = 0;  // The proof is given up if a list that it needs has this many postings.
  // An interval of terms. A hit that has none of them is kHitBehindCutoff.
  std::optional<search::Lookup> before_cutoff = {};
};

struct Wanted {
  ValueType type = ValueType::kHash;
  const search::Definition* index = nullptr;  // Null: all keys of the type are read.
  const search::Lookup* lookup = nullptr;
  std::optional<Proof> proof = {};
};

// Finds the next batch of keys that may match, from `from` towards `to`, which both lie in the range. An empty `to` is
// the end of an ordered keyspace. Returns nothing if rows must be fetched first.
std::optional<Candidates> find_candidates(EvalContext& ctx, const Wanted& wanted, std::string_view from,
                                          std::string_view to);

}  // namespace cairn::server::indexing
