#include "storage/tablet/maintenance/missing_tables.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/assert.h"
#include "storage/tablet/tablet_impl.h"

namespace cairn::storage {
namespace {

// Copies the open file of a table to the path that it had. The copy is made under the name of an SSTable that no tablet
// has, so that the next start removes what a crash leaves.
class TableRewrite {
 public:
  TableRewrite(std::shared_ptr<StoreShared> shared, std::shared_ptr<const Sstable> table)
      : shared_(std::move(shared)), table_(std::move(table)) {}

  // Returns true while work remains.
  bool step() {
    const Result<bool> more = copy_ ? copy_next_chunk() : begin();
    if (more) return *more;
    result_ = more.error();
    copy_.reset();
    if (!path_.empty()) (void)shared_->fs->remove(path_);
    return false;
  }
  const Sstable& table() const { return *table_; }
  const Result<bool>& result() const { return result_; }  // The value is false if the file was not missing after all.

 private:
  static constexpr uint64_t kSliceBytes = uint64_t{1} << 20;

  // Check again, because the table may be newer than the directory listing. Cairn never deletes the file of a table in
  // use.
  Result<bool> begin() {
    const Result<bool> there = shared_->fs->exists(table_->path());
    if (!there || *there) return false;
    CAIRN_TRY(original_, table_->file());  // If the table cache has closed the file, its rows are lost.
    path_ = sstable_path(shared_->sst_dir, shared_->new_number());
    CAIRN_TRY(copy_, shared_->fs->open(path_, OpenMode::kCreateNew));
    return true;
  }

  Result<bool> copy_next_chunk() {
    std::string bytes(std::min(kSliceBytes, table_->file_bytes() - copied_), '\0');
    CAIRN_TRY(const size_t got, original_->read_at(copied_, bytes));
    if (got != bytes.size()) return corrupt(table_->path(), "is truncated");
    CAIRN_TRY_VOID(copy_->write_at(copied_, bytes));
    copied_ += got;
    if (copied_ < table_->file_bytes()) return true;
    CAIRN_TRY_VOID(copy_->sync());
    CAIRN_TRY_VOID(shared_->fs->rename(path_, table_->path()));
    CAIRN_TRY_VOID(shared_->fs->sync_dir(shared_->sst_dir));
    result_ = true;
    return false;
  }

  std::shared_ptr<StoreShared> shared_;
  std::shared_ptr<const Sstable> table_;
  std::shared_ptr<const File> original_;
  std::string path_;  // The temporary path of the copy.
  std::unique_ptr<File> copy_;
  uint64_t copied_ = 0;
  Result<bool> result_ = false;
};

}  // namespace

void MissingTables::look() {
  if (jobs_ > 0) return;
  ++jobs_;
  store_.env().background->submit(
      JobPriority::kLow, [this, shared = store_.shared(), loop = store_.env().loop, alive = store_.alive()] {
        if (alive.expired()) return false;
        auto names = shared->fs->list(shared->sst_dir);
        loop->post([this, alive, names = names ? std::move(*names) : std::vector<std::string>()] {
          if (!alive.expired()) rewrite_missing_sstables(names);
        });
        return false;
      });
}

void MissingTables::rewrite_missing_sstables(const std::vector<std::string>& files_on_disk) {
  CAIRN_ASSERT_MSG(jobs_ == 1, "a listing runs beside no other job");
  --jobs_;
  std::vector<uint64_t> listed;
  for (const std::string& name : files_on_disk) {
    if (const auto number = parse_sstable_name(name)) listed.push_back(*number);
  }
  if (!std::ranges::is_sorted(listed)) std::ranges::sort(listed);  // The store's own names sort like their numbers.
  for (const RangeId range : store_.tablets()) {
    const TabletImpl& tablet = *store_.find_impl(range);
    if (tablet.damaged()) continue;
    for (const Run& run : tablet.version()->runs) {
      for (const auto& table : run.tables) {
        if (!std::ranges::binary_search(listed, table->number())) restore_file_in_background(range, table);
      }
    }
  }
}

void MissingTables::restore_file_in_background(RangeId range, std::shared_ptr<const Sstable> table) {
  ++jobs_;
  auto job = std::make_shared<TableRewrite>(store_.shared(), std::move(table));
  store_.env().background->submit(
      JobPriority::kLow, [this, range, job = std::move(job), loop = store_.env().loop, alive = store_.alive()] {
        if (alive.expired()) return false;
        if (job->step()) return true;
        loop->post([this, range, job, alive] {
          if (!alive.expired()) report_restore_result(range, job->table(), job->result());
        });
        return false;
      });
}

void MissingTables::report_restore_result(RangeId range, const Sstable& table, const Result<bool>& result) {
  CAIRN_ASSERT(jobs_ > 0);
  --jobs_;
  TabletImpl* tablet = store_.find_impl(range);
  if (tablet == nullptr || !tablet->table(table.number()) || (result && !*result)) return;
  if (!result && result.error().code == ErrorCode::kCorruption) return tablet->report_corruption(result.error());
  // After any other error the open file still has the rows, and the next look tries again.
  const auto& tell = store_.env().on_missing;
  if (tell) tell(range, table.path(), result ? Result<void>() : result.error());
}

}  // namespace cairn::storage
