// Deletes the chunks that interrupted writes have left in old data, which has no list of unfinished writes. The leader
// reads through the range once, in the background.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "server/replica/commit/replica_state.h"
#include "server/replica/orphaned_chunk_finder.h"
#include "storage/tablet/reads/fetch.h"

namespace cairn::server {

class CommandRunner;

// A row at the end of the range says from which key on the range has been scanned. It stays true when the range splits
// or merges, because the row goes with the last keys.
// Invariant: at most one read is under way. Thread safety: on the range loop.
class OrphanedChunkScan {
 public:
  OrphanedChunkScan(ReplicaState& replica, CommandRunner& runner, const Lifetime& life)
      : replica_(replica), runner_(runner), life_(life) {}

  // Requires: the tablet has all entries of earlier leaders, and this one has evaluated no command.
  void start_if_needed();
  void scan_next_page_if_due();  // Takes the next step, if one is due.
  bool has_work() const;

 private:
  void load_scan_progress();
  void set_scan_end_or_finish(std::optional<std::string_view> key);
  void read_page_and_delete_orphans();
  void delete_orphans_in_page(const storage::RowPage& page, const storage::FetchResult& result);

  ReplicaState& replica_;
  CommandRunner& runner_;
  const Lifetime& life_;
  std::optional<OrphanedChunkFinder> finder_;  // None: there is nothing to scan.
  std::string position_;                       // The last row that the finder has seen.
  std::string end_;                            // The scan ends before this row. Empty: that is not known yet.
  std::set<std::string> fenced_;  // The prefixes that were fenced during the scan. A key move may have written them.
  uint64_t deleted_values_ = 0;
  bool reading_ = false;
};

}  // namespace cairn::server
