#include "storage/tablet/reads/explained_read.h"

#include <algorithm>
#include <memory>

#include "storage/tablet/tablet_impl.h"

namespace cairn::storage {
namespace {

// Passes the requests of a lookup on, and notes the tables whose blocks it asks for.
class NotingSource final : public BlockSource {
 public:
  explicit NotingSource(BlockSource& blocks) : blocks_(blocks) {}
  Result<const Block*> load(const Sstable& table, uint32_t ordinal, BlockUse use) override {
    return blocks_.load(table, ordinal, use);
  }
  Result<const BlockRows*> load_rows(const Sstable& table, uint32_t ordinal) override {
    last_ = &table;
    return blocks_.load_rows(table, ordinal);
  }
  std::shared_ptr<const void> keep(const BlockRows* rows, std::string_view& value) override {
    return blocks_.keep(rows, value);
  }
  const Sstable* last() const { return last_; }

 private:
  BlockSource& blocks_;
  const Sstable* last_ = nullptr;
};

// Returns true if a memtable has the answer.
bool trace_memtable_lookups(const ReadView& view, std::string_view row_key, uint64_t hash,
                            std::vector<ReadStep>& steps) {
  uint64_t covered = 0;
  for (const auto& memtable : view.memtables) {
    std::string_view value;
    const MemtableAnswer answer = find_in_memtable(*memtable, row_key, hash, covered, value);
    steps.push_back(
        {memtable == view.memtables.front() ? ReadStep::Place::kMemtable : ReadStep::Place::kSealedMemtable});
    if (answer == MemtableAnswer::kNothing) continue;
    steps.back().finding = answer == MemtableAnswer::kFound ? ReadStep::Finding::kRow : ReadStep::Finding::kDeletion;
    return true;
  }
  return false;
}

// The search of the runs is repeated to learn where it ends. The store's metrics count only the first one.
void trace_sstable_lookups(StoreImpl& store, const ReadView& view, std::string_view row_key, uint64_t hash,
                           std::vector<ReadStep>& steps) {
  const auto uncounted = std::make_unique<TabletStoreMetrics>();
  CachedSource blocks = store.block_reads().source(store.cache(), *uncounted);
  NotingSource source(blocks);
  RunsProbed probed;
  const Version& version = *view.version;
  const FoundRow row = find_in_runs(version, view.clear_sequence, row_key, hash, 0, source, probed);
  const bool answered = probed.runs > probed.false_positives;
  for (const Run& run : version.runs_of(version.block_runs == 0 ? Family::kPlain : version.families.of_key(row_key))) {
    if (run.max_sequence < view.clear_sequence) continue;
    const auto [table, filter] = table_for(run, row_key);
    ReadStep& step = steps.emplace_back(ReadStep{.place = ReadStep::Place::kRun, .level = run.infos.front().level});
    if (table != nullptr) {
      step.place = filter->may_contain(hash) ? ReadStep::Place::kTable : ReadStep::Place::kFilter;
      step.table = table->number();
    }
    if (answered && table == source.last()) {
      step.finding = row.state == Lookup::State::kFound       ? ReadStep::Finding::kRow
                     : row.state == Lookup::State::kNeedsDisk ? ReadStep::Finding::kNeedsDisk
                                                              : ReadStep::Finding::kDeletion;
      return;
    }
    // A deleted prefix hides the key in all older runs.
    if (std::ranges::any_of(run.prefixes, [&](const PrefixView& view) { return view.covering(row_key) != 0; })) return;
  }
}

}  // namespace

Lookup get_row_with_read_steps(Tablet& tablet, std::string_view row_key, uint64_t hash, std::vector<ReadStep>& steps) {
  auto* tree = static_cast<TabletImpl*>(&tablet);
  if (tree->damaged()) return tablet.get_hashed(row_key, hash);
  const Counter& row_cache_hits = tree->store().metrics().hot_row_hits;
  const uint64_t hits_before = row_cache_hits.get();
  Lookup found = tablet.get_hashed(row_key, hash);
  const ReadView view = tree->view();
  if (trace_memtable_lookups(view, row_key, hash, steps)) return found;
  if (row_cache_hits.get() != hits_before) {
    steps.push_back({ReadStep::Place::kRowCache, ReadStep::Finding::kRow});
  } else {
    trace_sstable_lookups(tree->store(), view, row_key, hash, steps);
  }
  return found;
}

}  // namespace cairn::storage
