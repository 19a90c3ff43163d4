#include "storage/tablet/maintenance/flush_job.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "storage/tablet/store_impl.h"

namespace cairn::storage {
namespace {
// Limits the blocks that a flush reads to drop needless prefix tombstones, because writes may be waiting for it.
// Compactions drop the rest.
constexpr uint64_t kFlushReadsMax = 256;

// The rows of one family in a memtable, but for those that its deleted prefixes hide. The cursor keeps it alive.
class FamilyCursor final : public RowCursor {
 public:
  FamilyCursor(std::shared_ptr<const Memtable> table, const RowFamilies& families, Family family, bool& passed)
      : table_(std::move(table)), cursor_(*table_), families_(families), family_(family), passed_(passed) {}
  CursorState seek(std::string_view lower) override { return settle(cursor_.seek(lower)); }
  CursorState next() override { return settle(cursor_.next()); }
  const Row& row() const override { return cursor_.row(); }

 private:
  CursorState settle(CursorState at) {
    for (; at == CursorState::kRow; at = cursor_.next()) {
      if (families_.of_key(row().key) != family_) {
        passed_ = true;
      } else if (table_->prefixes().covering(row().key) <= row().sequence) {
        break;
      }
    }
    return at;
  }

  std::shared_ptr<const Memtable> table_;
  MemtableCursor cursor_;
  RowFamilies families_;
  Family family_;
  bool& passed_;
};

}  // namespace

FlushJob::FlushJob(OutputPlan plan, std::shared_ptr<const Memtable> table, const RowFamilies& families,
                   uint64_t time_ms)
    : plan_(std::move(plan)), table_(std::move(table)), families_(families), time_ms_(time_ms) {
  plain_ = make_output_job_for_family(Family::kPlain);
}

// A deleted prefix goes into the run of each family that it may cover.
std::unique_ptr<OutputJob> FlushJob::make_output_job_for_family(Family family) {
  OutputPlan plan;
  plan.fs = plan_.fs;
  plan.dir = plan_.dir;
  plan.tables = plan_.tables;
  plan.new_number = plan_.new_number;
  plan.writer = plan_.writer;
  plan.version = plan_.version;
  plan.run = plan_.version->next_run(family, time_ms_);
  // Memtables are flushed one by one in their order, so the version has every row that is older than this one's.
  if (!table_->prefixes().empty()) plan.older.emplace(plan_.version, plan.run, kFlushReadsMax);
  plan.keeps_deleted_rows = true;
  plan.list_prefixes = [table = table_, families = families_, family] {
    std::vector<PrefixTombstone> prefixes = table->prefixes().list();
    std::erase_if(prefixes, [&](const PrefixTombstone& deleted) {
      const Family covered = families.of_prefix(deleted.prefix);
      return covered != family && covered != Family::kBoth;
    });
    return prefixes;
  };
  return std::make_unique<OutputJob>(std::move(plan),
                                     std::make_unique<FamilyCursor>(table_, families_, family, passed_rows_));
}

bool FlushJob::step() {
  if (blocks_) return blocks_->step();
  if (plain_->step()) return true;
  if (!plain_->error() && (passed_rows_ || (plan_.version->block_runs > 0 && !table_->prefixes().empty())))
    blocks_ = make_output_job_for_family(Family::kBlocks);
  plan_.version.reset();  // Do not keep obsolete SSTables on disk.
  return blocks_ != nullptr;
}

Tables FlushJob::take(const Version& base_version) {
  CAIRN_ASSERT_MSG(plan_.version == nullptr && !error(), "the tables of an unfinished flush would become a run");
  Tables tables = with_infos(plain_->take(), base_version.next_run(Family::kPlain, time_ms_), 0);
  if (!blocks_) return tables;
  for (auto& entry : with_infos(blocks_->take(), base_version.next_run(Family::kBlocks, time_ms_), 0))
    tables.push_back(std::move(entry));
  return tables;
}

}  // namespace cairn::storage
