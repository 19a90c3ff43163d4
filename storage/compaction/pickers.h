// Picks that any strategy may be followed by, each a pure function. Internal to storage/compaction/.
#pragma once

#include <optional>
#include <vector>

#include "storage/compaction/options.h"
#include "storage/compaction/runs.h"

namespace cairn::storage {

// Of the tables whose rows are all dead, those that hide nothing: no older table that stays may have their keys.
std::optional<CompactionPlan> drop_dead(const LsmView& view);

// Dead as a whole, but older rows lie below: few tombstones are left of it (filters tell), and it blocks nothing.
std::optional<CompactionPlan> shrink_dead(const LsmView& view, const std::vector<RunView>& runs);

// A table whose expiring rows have all been dead for `patience_ms`. It has not gone by itself, because older rows lie
// below it or some of its rows never die.
std::optional<CompactionPlan> overdue(const LsmView& view, const std::vector<RunView>& runs, uint64_t patience_ms);

// A table of a closed time window that cannot be dropped whole, because some of its rows live much longer than the
// others, or for ever. It waits until its first expired row has been dead for as long as it lived, so that rows with
// all kinds of TTL are rewritten only a few times.
std::optional<CompactionPlan> partly_expired(const LsmView& view, uint64_t window_ms);

// A closed time window of which only tombstones are left, with the next older run unless that is much larger. Above
// keys that never expire, each expired window leaves such a run, because filters have false positives.
std::optional<CompactionPlan> leftover_tombstones(const LsmView& view, uint64_t window_ms, uint64_t table_bytes_max);

// A table that is full of tombstones, with all that they may hide, as soon as enough of both would go: whoever scans
// there passes them all.
std::optional<CompactionPlan> dense_tombstones(const LsmView& view, const std::vector<RunView>& runs,
                                               const TombstoneOptions& options);

// With little room on the disk: of the newest runs that may be merged with all older ones, so many that most bytes may
// go. A table of it is committed as soon as it is full, whatever the strategy: so it needs no more room than a table of
// each run takes, and that must be there.
std::optional<CompactionPlan> space_pressure(const LsmView& view, const std::vector<RunView>& runs,
                                             const SpaceOptions& options);

// A table of which much is not the tablet's any more: an incremental compaction began with it and has not gone on.
// Tables that are dead before `spared_until_ms` are left alone.
std::optional<CompactionPlan> dead_view(const LsmView& view, const std::vector<RunView>& runs,
                                        const SpaceOptions& options, uint64_t spared_until_ms = 0);

// What scans have passed in vain for long enough.
std::optional<CompactionPlan> passed_in_vain(const LsmView& view, const std::vector<RunView>& runs,
                                             const ReadOptions& options);

// A table with some tombstones that has got old: rewritten if nothing lies below, otherwise merged with what does in
// the next run.
std::optional<CompactionPlan> old_tombstones(const LsmView& view, const std::vector<RunView>& runs,
                                             const TombstoneOptions& options);

}  // namespace cairn::storage
