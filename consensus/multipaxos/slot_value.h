// What a slot of Multi-Paxos holds, and how the chosen values become a log.
//
// A *slot* has the ballot that it was accepted in as its term. A *value* has the ballot that first proposed it.
// An entry holds effects that were computed on top of the entry before it, and Paxos may choose a value without its
// predecessor. So a value counts only if it directly follows what its proposer had put before it. Every other one
// becomes a no-op, on all replicas alike.
#pragma once

#include <cstdint>

#include "base/types.h"
#include "consensus/message.h"

namespace cairn::consensus {

// Ballots are even, and no two nodes with ids below 65,536 have the same one.
Term ballot_after(Term term, NodeId proposer);

Entry wrap_value_in_slot(const Entry& value, Term ballot);
Entry unwrap_slot_value(const Entry& slot);  // Returns a filler() if the slot is malformed.
// Returns the no-op that fills a gap between slots.
inline Entry filler(LogIndex index) { return {index, {}, EntryType::kNoOp, 0, {}}; }

// Converts a chosen value into a log entry, given the term and time of the previous entry. A value that has lost its
// predecessor becomes a no-op with an odd term.
Entry noop_if_out_of_order(Entry value, Term term_before, uint64_t time_before_ms);

}  // namespace cairn::consensus
