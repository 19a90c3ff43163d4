#include "server/commands/index/packed_vectors.h"

#include <algorithm>
#include <array>
#include <limits>
#include <queue>

#include "base/assert.h"

namespace cairn::server::indexing {
namespace {
constexpr size_t kPackedBlockBytes = 128U << 10, kPackedBlockRowsMax = 512;
constexpr size_t kUnreadKeysKept = 4096;
constexpr uint64_t kUnreadKeyOverhead = 96;  // A node of the map, and what the allocator adds to the key.
constexpr uint64_t kPackedKeyOverhead = 8, kPackedBlockOverhead = 192;
// A scan ends after this many units of a WorkBudget, or with this many candidates.
constexpr uint64_t kScanWorkMax = 6144, kScanCandidatesMax = 1024;
constexpr uint64_t kCodesOfWorkUnit = 640, kCodesOfRowOverhead = 64;
constexpr double kNoDistance = std::numeric_limits<double>::infinity();

// Keeps the k smallest of the distances that are added.
class LowestDistances {
 public:
  explicit LowestDistances(size_t count) : count_(count) {}

  void add(double distance) {
    if (count_ == 0) return;
    kept_.push(distance);
    if (kept_.size() > count_) kept_.pop();
  }
  double highest() const { return count_ == 0 || kept_.size() < count_ ? kNoDistance : kept_.top(); }

 private:
  const size_t count_;
  std::priority_queue<double> kept_;
};
}  // namespace

// Packed vectors take at most a quarter of the budget, and stop growing well before VectorCache would drop them.
uint64_t memory_left_for_packed_vectors(const MemoryBudget& budget) {
  const auto rest_of = [](uint64_t all, uint64_t taken) { return all - std::min(all, taken); };
  return std::min(rest_of(budget.total() / 4, budget.used(MemoryConsumer::kKeyCaches)),
                  rest_of(budget.left(), budget.total() / 8));
}

size_t PackedVectors::Block::lower_bound_row(std::string_view position) const {
  return static_cast<size_t>(std::lower_bound(positions.begin(), positions.end(), position) - positions.begin());
}

bool PackedVectors::Block::has_position_at_row(size_t row, std::string_view position) const {
  return row < positions.size() && positions[row] == position;
}

uint64_t PackedVectors::Block::array_bytes() const {
  return kPackedBlockOverhead + positions.capacity() * sizeof(std::string) + lengths.capacity() * sizeof(double) +
         codes.capacity() * sizeof(int16_t);
}

void PackedVectors::Block::shrink_to_fit() {
  positions.shrink_to_fit();
  lengths.shrink_to_fit();
  codes.shrink_to_fit();
}

PackedVectors::PackedVectors(search::VectorFormat format, std::string from, uint64_t newest, MemoryBudget& budget)
    : format_(format),
      codes_per_vector_(search::codes_per_vector(format)),
      block_rows_max_(
          std::clamp<size_t>(kPackedBlockBytes / sizeof(int16_t) / codes_per_vector_, 4, kPackedBlockRowsMax)),
      unnoted_batch_(newest),
      budget_(budget),
      listed_to_(std::move(from)) {
  adjust_memory_reservation(blocks_[""].array_bytes(), 0);
}

void PackedVectors::adjust_memory_reservation(uint64_t added, uint64_t removed) {
  CAIRN_ASSERT(memory_.bytes() + added >= removed);
  budget_.reserve(memory_, MemoryConsumer::kKeyCaches, memory_.bytes() + added - removed);
}

void PackedVectors::mark_key_stale(std::string_view position, uint64_t batch) {
  if (unread_.insert_or_assign(std::string(position), batch).second)
    adjust_memory_reservation(kUnreadKeyOverhead + position.size(), 0);
  last_batch_ = std::max(last_batch_, batch);
  if (const auto known = indexed_.find(position); known != indexed_.end()) {
    indexed_.erase(known);
    adjust_memory_reservation(0, kUnreadKeyOverhead + position.size());
  }
}

void PackedVectors::mark_known_as_indexed(std::string_view position, uint64_t applied) {
  if (applied < last_batch_ || unread_.contains(position) || !has_cached_vector(position)) return;
  if (memory_left_for_packed_vectors(budget_) > 0 && indexed_.emplace(position).second)
    adjust_memory_reservation(kUnreadKeyOverhead + position.size(), 0);
}

bool PackedVectors::is_known_as_indexed(std::string_view position, uint64_t applied) const {
  return applied >= last_batch_ && indexed_.contains(position);
}

bool PackedVectors::has_too_many_stale_keys() const { return unread_.size() > std::max(kUnreadKeysKept, rows_); }

bool PackedVectors::has_cached_vector(std::string_view position) const {
  const Block& block = block_of(position)->second;
  return block.has_position_at_row(block.lower_bound_row(position), position);
}

void PackedVectors::register_scanned_keys(const Candidates& all, uint64_t applied) {
  if (applied < unnoted_batch_ || all.next <= listed_to_ || memory_left_for_packed_vectors(budget_) == 0) return;
  for (const std::string& position : all.positions) {
    if (position >= listed_to_ && !unread_.contains(position) && !has_cached_vector(position))
      mark_key_stale(position, 0);
  }
  listed_to_ = all.next;
}

// Without room, a document still replaces its own vector.
bool PackedVectors::should_cache_vector(std::string_view position, uint64_t applied_batch) const {
  if (applied_batch < unnoted_batch_) return false;
  const auto unread = unread_.find(position);
  if (unread != unread_.end())
    return unread->second <= applied_batch &&
           (memory_left_for_packed_vectors(budget_) > 0 || has_cached_vector(position));
  return position >= listed_to_ && !has_cached_vector(position) && memory_left_for_packed_vectors(budget_) > 0;
}

// A document with several vectors gets the length NaN, so every query reads it.
void PackedVectors::store_or_erase_vector(std::string_view position, std::span<const std::string_view> vectors) {
  if (const auto unread = unread_.find(position); unread != unread_.end()) {
    unread_.erase(unread);
    adjust_memory_reservation(0, kUnreadKeyOverhead + position.size());
  }
  const auto place = std::prev(blocks_.upper_bound(position));
  Block& block = place->second;
  const uint64_t bytes_before = block.array_bytes();
  const size_t row = block.lower_bound_row(position);
  const bool has_row = block.has_position_at_row(row, position);
  if (vectors.size() > 1 || (vectors.size() == 1 && vectors[0].size() == format_.bytes())) {
    if (!has_row) insert_row(block, row, position);
    const std::span codes = std::span(block.codes).subspan(row * codes_per_vector_, codes_per_vector_);
    block.lengths[row] = vectors.size() == 1 ? search::quantize_vector(format_, vectors[0], codes)
                                             : std::numeric_limits<double>::quiet_NaN();
    if (block.positions.size() > block_rows_max_) split_block_in_half(block);
  } else if (has_row) {
    erase_row(block, row);
  }
  const bool goes = block.positions.empty() && place != blocks_.begin();
  adjust_memory_reservation(goes ? 0 : block.array_bytes(), bytes_before);
  if (goes) blocks_.erase(place);
}

// The codes grow in small steps, because they take most of the memory.
void PackedVectors::insert_row(Block& block, size_t row, std::string_view position) {
  if (block.codes.size() == block.codes.capacity())
    block.codes.reserve(block.codes.size() + (1 + block.positions.size() / 8) * codes_per_vector_);
  const auto at = static_cast<ptrdiff_t>(row);
  block.positions.emplace(block.positions.begin() + at, position);
  block.lengths.emplace(block.lengths.begin() + at);
  block.codes.insert(block.codes.begin() + at * static_cast<ptrdiff_t>(codes_per_vector_), codes_per_vector_, 0);
  ++rows_;
  adjust_memory_reservation(kPackedKeyOverhead + position.size(), 0);
}

void PackedVectors::erase_row(Block& block, size_t row) {
  adjust_memory_reservation(0, kPackedKeyOverhead + block.positions[row].size());
  --rows_;
  const auto at = static_cast<ptrdiff_t>(row), width = static_cast<ptrdiff_t>(codes_per_vector_);
  block.positions.erase(block.positions.begin() + at);
  block.lengths.erase(block.lengths.begin() + at);
  block.codes.erase(block.codes.begin() + at * width, block.codes.begin() + (at + 1) * width);
  if (2 * block.codes.size() < block.codes.capacity()) block.shrink_to_fit();
}

void PackedVectors::split_block_in_half(Block& block) {
  const size_t kept = block.positions.size() / 2;
  const auto at = static_cast<ptrdiff_t>(kept);
  Block& upper = blocks_[block.positions[kept]];
  upper.positions.assign(block.positions.begin() + at, block.positions.end());
  upper.lengths.assign(block.lengths.begin() + at, block.lengths.end());
  upper.codes.assign(block.codes.begin() + at * static_cast<ptrdiff_t>(codes_per_vector_), block.codes.end());
  adjust_memory_reservation(upper.array_bytes(), 0);
  block.positions.resize(kept);
  block.lengths.resize(kept);
  block.codes.resize(kept * codes_per_vector_);
  block.shrink_to_fit();
}

double PackedVectors::distance_lower_bound(std::string_view position, const search::DistanceBounds& query) const {
  if (unread_.contains(position)) return -kNoDistance;
  const Block& block = block_of(position)->second;
  const size_t row = block.lower_bound_row(position);
  if (!block.has_position_at_row(row, position)) return position < listed_to_ ? kNoDistance : -kNoDistance;
  search::DistanceBounds::Interval bounds{};
  query.compute_for_vectors(&block.codes[row * codes_per_vector_], {&block.lengths[row], 1}, {&bounds, 1});
  return bounds.low;
}

PackedVectors::Scan PackedVectors::find_candidates_within_distance(std::string_view from, std::string_view to,
                                                                   const search::DistanceBounds& query, double farthest,
                                                                   size_t nearest) const {
  CAIRN_ASSERT(from < to && to <= listed_to_);
  std::vector<std::string> unread;
  for (auto key = unread_.lower_bound(from); key != unread_.end() && key->first < to; ++key)
    unread.size() < kScanCandidatesMax / 4 ? void(unread.push_back(key->first)) : void(to = key->first);
  Candidates found{{}, std::string(to)};
  std::vector<std::string> packed;
  LowestDistances lowest(nearest);
  std::array<search::DistanceBounds::Interval, kPackedBlockRowsMax> bounds{};
  for (auto place = block_of(from); place != blocks_.end() && place->first < to; ++place) {
    if (found.work >= kScanWorkMax || packed.size() >= kScanCandidatesMax) {
      found.next = place->first;
      break;
    }
    const Block& block = place->second;
    const bool ends_inside = !block.positions.empty() && block.positions.back() >= to;
    const size_t first = place->first < from ? block.lower_bound_row(from) : 0;
    const size_t rows = (ends_inside ? block.lower_bound_row(to) : block.positions.size()) - first;
    query.compute_for_vectors(block.codes.data() + first * codes_per_vector_,
                              std::span(block.lengths).subspan(first, rows), bounds);
    for (size_t row = 0; row < rows; ++row) {
      if (bounds[row].low > farthest) continue;
      packed.push_back(block.positions[first + row]);
      lowest.add(bounds[row].high);
      farthest = std::min(farthest, lowest.highest());
    }
    found.work += 1 + rows * (codes_per_vector_ + kCodesOfRowOverhead) / kCodesOfWorkUnit;
  }
  unread.erase(std::ranges::lower_bound(unread, found.next), unread.end());
  std::ranges::set_union(packed, unread, std::back_inserter(found.positions));
  return {std::move(found), farthest};
}

}  // namespace cairn::server::indexing
