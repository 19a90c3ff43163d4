// Finds SSTables of a running store whose files have been removed. Internal to storage/.
//
// Reads go on through the open file, so nothing else would notice before the next start, when the rows are gone. The
// open file also lets the store write the table again.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/types.h"

namespace cairn::storage {

class Sstable;
class StoreImpl;

// Thread safety: event loop only. It lists and copies in the background.
// Invariant: the directory is listed only while no table is being written again.
class MissingTables {
 public:
  explicit MissingTables(StoreImpl& store) : store_(store) {}

  void look();  // Starts a check, unless the previous one is still running.

 private:
  void rewrite_missing_sstables(const std::vector<std::string>& files_on_disk);
  void restore_file_in_background(RangeId range, std::shared_ptr<const Sstable> table);
  void report_restore_result(RangeId range, const Sstable& table, const Result<bool>& result);

  StoreImpl& store_;
  size_t jobs_ = 0;  // The number of running background jobs.
};

}  // namespace cairn::storage
