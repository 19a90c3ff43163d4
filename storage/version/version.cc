#include "storage/version/version.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/paranoid_checks.h"
#include "storage/cache/page_cache_policy.h"
#include "storage/version/blocks_ahead.h"
#include "storage/version/page_reads.h"
#include "storage/version/version_invariants.h"

namespace cairn::storage {

namespace {

constexpr size_t kReadersMax = 64;             // that read ahead, of one source
constexpr uint32_t kAheadBytesMax = 2U << 20;  // All readers of one source together read so far ahead.

// Returns a key behind `largest`. Like that of a deleted prefix, a span may end later than its rows, so a key of
// megabytes need not be copied. But it must end before `next`, the first key of the run's next table, if there is one.
std::string end_of_span(std::string_view largest, const SharedKey* next) {
  constexpr size_t kLongKeyBytes = 64U << 10U, kKeptBytes = 1024;
  if (largest.size() > kLongKeyBytes) {
    std::string end = behind_prefix(largest.substr(0, kKeptBytes));
    if (!end.empty() && (next == nullptr || *next >= end)) return end;
  }
  return std::string(largest) + '\0';
}

// What the manifest does not say about a table.
void complete(SstableInfo& info, const Sstable& table, const SharedKey* next) {
  const SstableInfo& whole = table.info();
  info.trimmed = info.smallest > whole.smallest;
  const uint64_t data = table.data_bytes();
  const uint64_t begin = info.trimmed ? table.bytes_before(info.smallest) : 0;
  const uint64_t end = info.end.empty() ? data : table.bytes_before(info.end);
  info.dead_bytes = std::min(data - (end > begin ? end - begin : 0), info.bytes);
  info.largest = std::max(info.largest, info.smallest);  // all that is left are deleted prefixes
  info.dense_tombstones = whole.dense_tombstones;
  info.expiring = whole.expiring;
  info.min_expiry_ms = whole.min_expiry_ms;
  info.max_expiry_ms = whole.max_expiry_ms;
  const uint64_t rows_dead = table.properties().point_tombstones + whole.expiring;
  info.dead_from_ms = rows_dead == whole.entries ? whole.max_expiry_ms : ~0ull;
  info.span_begin = info.smallest;
  info.span_end = end_of_span(info.largest, next);
  if (const auto deleted = table.prefixes().extremes(info.own_begin(), info.end)) {
    if (deleted->first < info.span_begin) info.span_begin = deleted->first;
    const std::string end = behind_prefix(deleted->second);
    if (!info.span_end.empty() && (end.empty() || end > info.span_end)) info.span_end = end;
  }
}

}  // namespace

bool concerns(const SstableInfo& info, std::string_view prefix) {
  if (!info.end.empty() && prefix >= info.end) return false;
  const std::string_view begin = info.own_begin();
  if (begin.empty() || prefix >= begin) return true;
  const std::string behind = behind_prefix(prefix);
  return behind.empty() || behind > begin;
}

uint64_t own_entries(const SstableInfo& info) {
  if (!info.shared || info.bytes == 0) return info.entries;
  const double share = static_cast<double>(own_bytes(info)) / static_cast<double>(info.bytes);
  return static_cast<uint64_t>(share * static_cast<double>(info.entries));
}

void Run::note_prefixes() {
  prefixes.clear();
  for (size_t i = 0; i < tables.size(); ++i) {
    if (tables[i]->prefixes().empty()) continue;
    const SstableInfo& info = infos[i];
    prefixes.push_back({&tables[i]->prefixes(), info.own_begin(), info.end});
  }
}

std::string behind_prefix(std::string_view prefix) {
  std::string end(prefix);
  while (!end.empty() && end.back() == '\xff') end.pop_back();
  if (!end.empty()) end.back() = static_cast<char>(static_cast<uint8_t>(end.back()) + 1);
  return end;
}

// Numbers between two plain runs are for those that compactions put there. Runs of blocks are numbered by their time,
// so that those of two tablets that merge stay in its order.
uint64_t Version::next_run(Family family, uint64_t time_ms) const {
  constexpr uint64_t kStep = 1u << 16;
  const std::span<const Run> own = runs_of(family);
  const uint64_t newest = own.empty() ? 0 : own.front().number;
  if (family == Family::kPlain) return newest + kStep;
  return std::max(newest + 1, kFirstBlockRun + std::min(time_ms, kFirstBlockRun / 2));
}

std::shared_ptr<const Version> make_version(Tables tables, const RowFamilies& families) {
  std::ranges::sort(tables, [](const auto& a, const auto& b) {
    if (a.first.run != b.first.run) return a.first.run > b.first.run;
    return std::tie(a.first.smallest, a.first.id) < std::tie(b.first.smallest, b.first.id);
  });
  auto version = std::make_shared<Version>();
  for (size_t at = 0; at < tables.size(); ++at) {
    auto& [info, table] = tables[at];
    const bool has_next = at + 1 < tables.size() && tables[at + 1].first.run == info.run;
    if (version->runs.empty() || version->runs.back().number != info.run)
      version->runs.emplace_back().number = info.run;
    Run& run = version->runs.back();
    CAIRN_ASSERT_MSG(run.infos.empty() || run.infos.back().largest < info.smallest, "tables of one run overlap");
    run.max_sequence = std::max(run.max_sequence, info.max_sequence.value);
    run.max_time_ms = std::max(run.max_time_ms, info.max_time_ms);
    complete(info, *table, has_next ? &tables[at + 1].first.smallest : nullptr);
    version->own_bytes += own_bytes(info);
    run.filters.push_back(table->filter());
    run.memory.index_bytes += table->index_bytes();
    run.memory.filter_bytes += table->filter_bytes();
    if (!table->lacks_filter()) run.memory.held_filter_bytes += table->filter_bytes();
    run.infos.push_back(std::move(info));
    run.tables.push_back(std::move(table));
  }
  for (Run& run : version->runs) run.note_prefixes();
  version->block_runs = static_cast<size_t>(std::ranges::count_if(version->runs, &is_block_run, &Run::number));
  if (version->block_runs > 0) version->runs[version->block_runs - 1].memory.is_oldest = true;
  if (!version->runs.empty()) version->runs.back().memory.is_oldest = true;
  version->families = families;
  assert_if_paranoid([&] { return check_invariants(*version); });
  return version;
}

std::string middle_of(const Version& version) {
  constexpr uint32_t kSamplesMax = 32;                    // of one table
  std::vector<std::pair<std::string, uint64_t>> samples;  // a key, and the bytes that end there
  uint64_t all = 0;
  for (const Run& run : version.runs) {
    for (size_t i = 0; i < run.tables.size(); ++i) {
      const Sstable& table = *run.tables[i];
      const SstableInfo& info = run.infos[i];
      const uint32_t first = table.block_for(info.smallest);
      const uint32_t end = std::min(table.block_for(info.largest) + 1, table.blocks());
      const uint32_t step = (end - std::min(first, end)) / kSamplesMax + 1;
      for (uint32_t block = first; block < end; block += step) {
        const uint32_t last = std::min(block + step, end) - 1;
        const uint64_t bytes = table.handle(last).offset + table.handle(last).size - table.handle(block).offset;
        samples.emplace_back(std::min(table.separator(last), std::string(info.largest)), bytes);
        all += bytes;
      }
    }
  }
  std::ranges::sort(samples);
  uint64_t below = 0;
  for (auto& [key, bytes] : samples) {
    if (2 * (below += bytes) >= all) return std::move(key);
  }
  return {};
}

Tables tables_of(const Version& version) {
  Tables tables;
  for (const Run& run : version.runs) {
    for (size_t i = 0; i < run.tables.size(); ++i) tables.emplace_back(run.infos[i], run.tables[i]);
  }
  return tables;
}

void retire_all(const Tables& tables, const std::shared_ptr<PacedDeleter>& deleter) {
  for (const auto& [info, table] : tables) table->retire(deleter);
}

Result<const BlockRows*> BlockSource::load_rows(const Sstable& table, uint32_t ordinal) {
  CAIRN_TRY(const Block* block, load(table, ordinal, BlockUse::kPoint));
  return block;
}

std::shared_ptr<const void> BlockSource::keep(const BlockRows* rows, std::string_view&) {
  return static_cast<const Block*>(rows)->shared_from_this();
}

Result<const Block*> CachedSource::load(const Sstable& table, uint32_t ordinal, BlockUse use) {
  if (const Block* block = cache_.find(*table.cached(), ordinal, use)) {
    metrics_.cache_hits.add_owned();
    return block;
  }
  if (const Block* block = find_fetched(table, ordinal)) return block;
  if (const PackedBlock* packed = cache_.find_packed(*table.cached(), ordinal, use)) {
    if (const Block* block = unpack_start(table, packed->stored())) return found_packed(block);
    if (const Block* block = unpack(table, ordinal, cache_.unpacks(*table.cached(), ordinal))) return block;
  }
  metrics_.cache_misses.add_owned();
  return read(table, ordinal, use);
}

const Block* CachedSource::find_fetched(const Sstable& table, uint32_t ordinal) const {
  if (fetched_ == nullptr) return nullptr;
  const auto found = fetched_->find({&table, ordinal});
  return found == fetched_->end() ? nullptr : found->second.block.get();
}

// While the cache has room, it gets the whole block. A block that is cut never enters it.
const Block* CachedSource::unpack_start(const Sstable& table, const StoredBlock& stored) {
  if (page_reads_ == nullptr || !cache_.full()) return nullptr;
  held_ = table.unpack_start(stored, page_reads_->page().value_bytes_max);
  return held_.get();
}

Result<const BlockRows*> CachedSource::load_rows(const Sstable& table, uint32_t ordinal) {
  TableBlocks& blocks = *table.cached();
  if (const Block* block = cache_.find(blocks, ordinal, BlockUse::kPoint)) {
    metrics_.cache_hits.add_owned();
    return block;
  }
  if (cache_.find_packed(blocks, ordinal, BlockUse::kPoint) != nullptr) {
    if (const BlockRows* rows = unpack_rows(table, ordinal)) return rows;
  }
  if (const Block* block = find_fetched(table, ordinal)) return block;
  if (const StoredBlock* stored = ahead_ != nullptr ? ahead_->find(table, ordinal) : nullptr) {
    if (const BlockRows* rows = unpack_ahead(table, ordinal, *stored)) return rows;
  }
  return probe(table, ordinal);
}

// Null: the block does not unpack. A fetch then reads it again, and finds out why.
const BlockRows* CachedSource::unpack_ahead(const Sstable& table, uint32_t ordinal, const StoredBlock& stored) {
  TableBlocks& blocks = *table.cached();
  const BlockForm form = cache_.wants(blocks, ordinal);
  if (form == BlockForm::kUnpacked) {
    auto block = table.unpack(stored, cache_.memory());
    if (!block) return nullptr;
    held_ = std::move(*block);
    cache_.insert(table.cached(), ordinal, held_, BlockUse::kPoint);
    return held_.get();
  }
  const auto rows = table.unpack(stored, reader_);
  if (!rows) return nullptr;
  if (form == BlockForm::kPacked) {
    cache_.insert(table.cached(), ordinal, stored, BlockUse::kPoint);
  } else {
    cache_.passed_by(blocks, ordinal);
  }
  return *rows;
}

Result<const BlockRows*> CachedSource::probe(const Sstable& table, uint32_t ordinal) {
  metrics_.cache_misses.add_owned();
  if (policy_ == nullptr) return read_rows(table, ordinal);
  if (!policy_->takes_probe()) {
    cache_.was_read(true);
    return nullptr;
  }
  CAIRN_TRY(const BlockRows* rows, read_rows(table, ordinal));
  // A file that is closed, or cannot be read without waiting, says nothing about the page cache.
  const auto file = rows == nullptr ? table.file_if_open() : nullptr;
  if (rows != nullptr || (file && file->can_read_cached())) policy_->note_probe(rows != nullptr);
  return rows;
}

Result<const BlockRows*> CachedSource::read_rows(const Sstable& table, uint32_t ordinal) {
  TableBlocks& blocks = *table.cached();
  const BlockForm form = cache_.wants(blocks, ordinal);
  if (table.stored_bytes(ordinal) > PointReader::kStoredBytesMax || form == BlockForm::kUnpacked) {
    CAIRN_TRY(const Block* block, read(table, ordinal, BlockUse::kPoint));
    return block;
  }
  CAIRN_TRY(const BlockRows* rows, table.read_rows_cached(ordinal, files_, reader_));
  count_read(rows != nullptr);
  if (rows == nullptr) return rows;
  if (form == BlockForm::kPacked) {
    cache_.insert(table.cached(), ordinal, reader_.stored(), BlockUse::kPoint);
  } else {
    cache_.passed_by(blocks, ordinal);
  }
  return rows;
}

std::shared_ptr<const void> CachedSource::keep(const BlockRows* rows, std::string_view& value) {
  return reader_.holds(rows) ? reader_.keep(value) : BlockSource::keep(rows, value);
}

const BlockRows* CachedSource::unpack_rows(const Sstable& table, uint32_t ordinal) {
  if (cache_.unpacks(*table.cached(), ordinal)) return unpack(table, ordinal, true);
  const auto rows = table.unpack(cache_.find_packed(*table.cached(), ordinal, BlockUse::kScan)->stored(), reader_);
  return rows ? found_packed(*rows) : rotten(table, ordinal);
}

const Block* CachedSource::unpack(const Sstable& table, uint32_t ordinal, bool for_good) {
  auto block = table.unpack(cache_.find_packed(*table.cached(), ordinal, BlockUse::kScan)->stored(), cache_.memory());
  if (!block) return rotten(table, ordinal);
  held_ = std::move(*block);
  if (for_good) cache_.unpacked(table.cached(), ordinal, held_);
  return found_packed(held_.get());
}

std::nullptr_t CachedSource::rotten(const Sstable& table, uint32_t ordinal) {
  cache_.forget(*table.cached(), ordinal);
  return nullptr;
}

Result<const Block*> CachedSource::read(const Sstable& table, uint32_t ordinal, BlockUse use) {
  std::string buffer;
  CAIRN_TRY(const auto stored, page_reads_ != nullptr ? page_reads_->read(table, ordinal, use, files_)
                                                      : table.read_stored_cached(ordinal, files_, buffer));
  count_read(stored.has_value());
  if (!stored) return nullptr;
  if (const Block* start = unpack_start(table, *stored)) return start;
  auto block = table.unpack(*stored, cache_.memory());
  if (!block && block.error().code == ErrorCode::kCorruption) return nullptr;  // as read_stored_cached()
  CAIRN_TRY(held_, std::move(block));
  if (cache_.full()) {
    cache_.insert(table.cached(), ordinal, *stored, use);
  } else {
    cache_.insert(table.cached(), ordinal, held_, use);
  }
  return held_.get();
}

void CachedSource::count_read(bool there) {
  (there ? metrics_.page_hits : metrics_.page_misses).add_owned();
  cache_.was_read(!there);
}

void CachedSource::prefetch(const Sstable& table, uint32_t ordinal, int step) {
  const Block* block = cache_.find(*table.cached(), ordinal, BlockUse::kScan);
  if (block == nullptr) return;
  if (step == 1) return block->prefetch();
  if (step > 1) return block->prefetch_rows();
  const auto* bytes = reinterpret_cast<const char*>(block);
  for (size_t at = 0; at < sizeof(Block); at += kCacheLine) __builtin_prefetch(bytes + at);
}

Result<const Block*> DiskSource::load(const Sstable& table, uint32_t ordinal, BlockUse use) {
  CAIRN_TRY(held_, read(table, ordinal, use));
  bytes_read_ += held_->bytes();
  stored_bytes_read_ += table.stored_bytes(ordinal);
  if (loaded_.size() < remember_) loaded_.push_back({table.cached(), ordinal, use, held_});
  return held_.get();
}

Result<std::shared_ptr<const Block>> DiskSource::read(const Sstable& table, uint32_t ordinal, BlockUse use) {
  const auto reader = std::ranges::find(readers_, &table, &Reader::table);
  if (reader == readers_.end()) {
    if (table.blocks() > 1 && readers_.size() < kReadersMax) readers_.push_back({&table, ordinal, {}});
    return table.read_block(ordinal);
  }
  const uint32_t before = std::exchange(reader->last, ordinal);
  const bool back = ordinal + 1 == before;
  if (use == BlockUse::kPoint || (ordinal != before + 1 && !back)) {
    reader->ahead = {};
    return table.read_block(ordinal);
  }
  // The next read doubles the window.
  reader->ahead.window = std::min(reader->ahead.window, kAheadBytesMax / static_cast<uint32_t>(readers_.size()) / 2);
  auto block = table.read_block(ordinal, back, reader->ahead);
  if (ordinal == (back ? 0 : table.blocks() - 1)) readers_.erase(reader);  // the run goes on in another table
  return block;
}

MemtableAnswer find_in_memtable(const Memtable& table, std::string_view key, uint64_t hash, uint64_t& covered,
                                std::string_view& value) {
  if (!table.prefixes().empty()) covered = std::max(covered, table.prefixes().covering(key));
  if (const MemEntry* entry = table.find(key, hash)) {
    if (entry->sequence < covered || static_cast<OpKind>(entry->kind) == OpKind::kDelete) return MemtableAnswer::kGone;
    value = {entry->value, entry->value_size};
    return MemtableAnswer::kFound;
  }
  // Whatever older tables hold is older than the deletion.
  return covered != 0 ? MemtableAnswer::kGone : MemtableAnswer::kNothing;
}

RunTable table_for(const Run& run, std::string_view key) {
  size_t i = 0;
  if (run.tables.size() == 1) {
    if (key < run.infos[0].smallest || key > run.infos[0].largest) return {};
  } else {
    const auto it = std::ranges::upper_bound(run.infos, key, {}, &SstableInfo::smallest);
    if (it == run.infos.begin() || key > std::prev(it)->largest) return {};
    i = static_cast<size_t>(std::prev(it) - run.infos.begin());
  }
  return {run.tables[i].get(), run.filters[i].get()};
}

namespace {

// The next run of a lookup that has a table for the key.
struct Candidate {
  const Run* run;
  const Sstable* table;  // null: the run only has deleted prefixes to ask
  const Filter* filter;
};
constexpr size_t kCandidatesAtOnce = 16;

// Takes up to kCandidatesAtOnce runs from `at` on.
size_t collect(std::span<const Run> runs, size_t& at, uint64_t clear_sequence, std::string_view key, uint64_t hash,
               Candidate* out) {
  size_t n = 0;
  for (; at < runs.size() && n < kCandidatesAtOnce; ++at) {
    const Run& run = runs[at];
    if (run.max_sequence < clear_sequence) continue;
    const auto [table, filter] = table_for(run, key);
    if (table == nullptr && run.prefixes.empty()) continue;
    if (table != nullptr) filter->prefetch(hash);
    out[n++] = {&run, table, filter};
  }
  return n;
}

enum class Probe : uint8_t { kNoKey, kAnswered, kFailed };

Probe probe_table(const Sstable& table, std::string_view key, uint64_t hash, uint64_t covered, BlockSource& source,
                  FoundRow& found) {
  const uint32_t ordinal = table.block_for(key);
  if (ordinal == table.blocks()) return Probe::kNoKey;
  auto loaded = source.load_rows(table, ordinal);
  if (!loaded || *loaded == nullptr) {
    found.state = Lookup::State::kNeedsDisk;
    if (!loaded) found.error = std::move(loaded).error();
    return Probe::kFailed;
  }
  const BlockRows& block = **loaded;
  const uint32_t row = block.find(key, hash);
  if (row == block.rows()) return Probe::kNoKey;
  if (block.kind(row) == OpKind::kDelete || (covered != 0 && block.sequence(row) < covered)) return Probe::kAnswered;
  found.state = Lookup::State::kFound;
  found.value = block.value(row);
  found.pin = source.keep(&block, found.value);
  return Probe::kAnswered;
}

}  // namespace

FoundRow find_in_runs(const Version& version, uint64_t clear_sequence, std::string_view key, uint64_t hash,
                      uint64_t covered, BlockSource& source, RunsProbed& probed) {
  FoundRow found;
  const uint64_t before = probed.runs;
  const auto touched = [&] { ++probed.touched[CountHistogram::bucket_of(probed.runs - before)]; };
  Candidate candidates[kCandidatesAtOnce];
  const std::span<const Run> runs =
      version.runs_of(version.block_runs == 0 ? Family::kPlain : version.families.of_key(key));
  for (size_t at = 0; at < runs.size() && covered == 0;) {
    const size_t n = collect(runs, at, clear_sequence, key, hash, candidates);
    for (size_t i = 0; i < n && covered == 0; ++i) {
      const auto& [run, table, filter] = candidates[i];
      for (const PrefixView& prefixes : run->prefixes) covered = std::max(covered, prefixes.covering(key));
      if (table == nullptr) continue;
      if (!filter->may_contain(hash)) {
        ++probed.filter_negatives;
        continue;
      }
      ++probed.runs;
      const Probe probe = probe_table(*table, key, hash, covered, source, found);
      if (probe == Probe::kFailed) return found;
      if (probe == Probe::kAnswered) return touched(), found;
      ++probed.false_positives;
    }
  }
  touched();
  return found;
}

}  // namespace cairn::storage
