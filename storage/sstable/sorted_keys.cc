#include "storage/sstable/sorted_keys.h"

#include <algorithm>

#include "storage/rows/key_head.h"

namespace cairn::storage {
namespace {
constexpr uint32_t kStretchMin = 16;  // This many keys with one head get a second level of heads.
constexpr int kStretchLevels = 3;
}  // namespace

SortedKeys::SortedKeys(std::string_view bytes, const std::vector<uint32_t>& ends) {
  if (ends.empty()) return;
  const auto whole = [&](size_t i) { return bytes.substr(0, ends[i]).substr(i == 0 ? 0 : ends[i - 1]); };
  shared_ = whole(0).substr(0, common_prefix(whole(0), whole(ends.size() - 1)));
  rests_.reserve(bytes.size() - ends.size() * shared_.size());
  heads_.reserve(ends.size());
  ends_.reserve(ends.size());
  for (size_t i = 0; i < ends.size(); ++i) {
    const std::string_view rest = whole(i).substr(shared_.size());
    rests_.append(rest);
    ends_.push_back(static_cast<uint32_t>(rests_.size()));
    heads_.push_back(key_head(rest));
  }
  index_equal_prefix_groups(0, heads_, kStretchLevels);
}

size_t SortedKeys::memory_bytes() const {
  size_t heads = heads_.size();
  for (const Stretch& one : stretches_) heads += one.heads.size();
  return shared_.size() + rests_.size() + ends_.size() * sizeof(ends_[0]) + heads * sizeof(heads_[0]) +
         stretches_.size() * sizeof(Stretch);
}

// `heads` are those of the keys from `first` on.
void SortedKeys::index_equal_prefix_groups(uint32_t first, const std::vector<uint64_t>& heads, int levels) {
  for (uint32_t at = 0, end = 0; at < heads.size() && levels > 0; at = end) {
    while (end < heads.size() && heads[end] == heads[at]) ++end;
    if (end - at < kStretchMin) continue;
    Stretch made{first + at, first + end, 0, {}};
    made.shared = static_cast<uint32_t>(common_prefix(rest(made.low), rest(made.high - 1)));
    made.heads.reserve(end - at);
    for (uint32_t i = made.low; i < made.high; ++i) made.heads.push_back(key_head(rest(i).substr(made.shared)));
    if (made.heads.front() == made.heads.back()) continue;  // The keys differ only in trailing zero bytes.
    stretches_.push_back(made);
    index_equal_prefix_groups(made.low, made.heads, levels - 1);
  }
}

const SortedKeys::Stretch* SortedKeys::find_equal_prefix_group(uint32_t low, uint32_t high) const {
  if (high - low < kStretchMin) return nullptr;
  const auto found = std::ranges::partition_point(
      stretches_, [&](const Stretch& other) { return other.low < low || (other.low == low && other.high > high); });
  return found != stretches_.end() && found->low == low && found->high == high ? &*found : nullptr;
}

SortedKeys::Below SortedKeys::below(std::string_view wanted) const {
  const size_t shared = shared_.size();
  if (const size_t matched = common_prefix(shared_, wanted); matched < shared)
    return wanted < shared_ ? Below() : Below{size(), matched};
  wanted.remove_prefix(shared);
  const uint64_t head = key_head(wanted);
  uint32_t count = heads_below(heads_.data(), size(), head);
  if (count < size() && heads_[count] == head) count = count_suffixes_below(wanted, count);
  if (count == 0) return {};
  // The heads give the length of the common prefix, unless they are equal or the lower key is shorter than that.
  const uint64_t differing = heads_[count - 1] ^ head;
  if (differing == 0) return {count, shared + common_prefix(rest(count - 1), wanted)};
  return {count, shared + std::min(static_cast<size_t>(__builtin_clzll(differing)) / 8, rest(count - 1).size())};
}

uint32_t SortedKeys::count_suffixes_below(std::string_view key, uint32_t low) const {
  const uint64_t head = heads_[low];
  uint32_t high = low + 1;
  if (high < size() && heads_[high] == head)
    high = head == ~0ull ? size() : heads_below(heads_.data(), size(), head + 1);
  while (const Stretch* inner = find_equal_prefix_group(low, high)) {
    const int side = compare_keys(key.substr(0, inner->shared), rest(low).substr(0, inner->shared));
    if (side != 0) return side < 0 ? low : high;
    const uint64_t next = key_head(key.substr(inner->shared));
    const uint32_t count = high - low;
    low += heads_below(inner->heads.data(), count, next);
    if (low == high || inner->heads[low - inner->low] != next) return low;
    if (next != ~0ull) high = inner->low + heads_below(inner->heads.data(), count, next + 1);
  }
  return first_not_below(low, high, [&](uint32_t i) { return compare_keys(rest(i), key) < 0; });
}

}  // namespace cairn::storage
