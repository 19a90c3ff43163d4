#include "storage/memtable/memtable.h"

#include <algorithm>
#include <span>
#include <utility>

#include "base/append.h"

namespace cairn::storage {
namespace {
using Headed = std::pair<uint64_t, MemEntry*>;
constexpr size_t kComparedRowsMax = 8;
constexpr int kHeadLevels = 4;

// By the first eight bytes in which the keys may differ, and those that are alike there in the same way again: the rows
// of a collection share far more than all rows do. A comparison of whole keys waits for memory.
void sort_by_heads(std::span<Headed> rows, int levels) {
  if (rows.size() <= kComparedRowsMax || levels == 0) {
    std::ranges::sort(rows, {}, [](const Headed& row) { return row.second->key(); });
    return;
  }
  std::string_view shared = rows.front().second->key();
  for (const auto& [head, entry] : rows) {
    if (!entry->key().starts_with(shared)) shared = shared.substr(0, common_prefix(shared, entry->key()));
  }
  for (auto& [head, entry] : rows) head = BTree::head_of(entry->key(), shared.size());
  if (!std::ranges::is_sorted(rows, {}, &Headed::first)) std::ranges::sort(rows, {}, &Headed::first);
  for (auto first = rows.begin(), end = first; first != rows.end(); first = end) {
    end = std::find_if(first, rows.end(), [head = first->first](const Headed& row) { return row.first != head; });
    if (end - first > 1) sort_by_heads({first, end}, levels - 1);
  }
}
}  // namespace

Memtable::Written Memtable::write(std::string_view key, std::string_view value, uint64_t hash, OpKind kind,
                                  uint64_t sequence, uint64_t time_ms, RowTag tag) {
  if (!slots_.reserved()) slots_.reserve();
  const auto place = static_cast<uint32_t>(hash);
  SlotTable::Slot& slot = slots_.place(place, [&](uint32_t ref) { return entry_at(ref)->key() == key; });
  if (slot.ref != 0) {
    MemEntry* entry = entry_at(slot.ref);
    if (value.size() > entry->value_capacity) {
      // Growing values (appends, counters) get a little slack.
      entry->value_capacity = static_cast<uint32_t>(value.size() + value.size() / 4);
      entry->value = arena_.allocate(entry->value_capacity);
    }
    write_raw(entry->value, value);
    entry->value_size = static_cast<uint32_t>(value.size());
    entry->kind = static_cast<uint8_t>(kind);
    entry->sequence = sequence;
    entry->time_ms = time_ms;
    return {entry, false, std::exchange(entry->tag, tag)};
  }
  uint32_t ref = 0;
  char* raw = arena_.allocate(sizeof(MemEntry) + key.size() + value.size(), &ref);
  auto* entry = reinterpret_cast<MemEntry*>(raw);
  char* bytes = raw + sizeof(MemEntry);
  *entry = {sequence,
            time_ms,
            bytes + key.size(),
            static_cast<uint32_t>(value.size()),
            static_cast<uint32_t>(value.size()),
            static_cast<uint32_t>(key.size()),
            static_cast<uint8_t>(kind),
            tag};
  write_raw(write_raw(bytes, key), value);
  slot = {place, ref + 1};
  slots_.added(place);
  ++rows_;
  if (keeps_order_) {
    tree_.insert(entry);
  } else {
    if (unordered_.empty() || unordered_.back().size() == kUnorderedAtOnce) unordered_.emplace_back();
    unordered_.back().push_back(entry);
    ordered_.store(false, std::memory_order_relaxed);
  }
  return {entry, true, RowTag::kOther};
}

void Memtable::make_order() const {
  const std::lock_guard lock(order_mutex_);
  if (ordered_.load(std::memory_order_relaxed)) return;
  std::vector<Headed> sorted;
  sorted.reserve(rows_);
  for (const auto& piece : unordered_) {
    for (MemEntry* entry : piece) sorted.emplace_back(0, entry);
  }
  sort_by_heads(sorted, kHeadLevels);
  if (sealed_ && tree_.empty()) {
    sorted_.reserve(sorted.size());
    for (const auto& [head, entry] : sorted) sorted_.push_back(entry);
  } else {
    // In order: a tree that grows at its end is several times cheaper than one that grows everywhere.
    for (const auto& [head, entry] : sorted) tree_.insert(entry);
  }
  unordered_ = {};
  keeps_order_ = true;
  ordered_.store(true, std::memory_order_release);
}

BTree::Position Memtable::lower_bound_in_array(std::string_view key) const {
  const auto found = std::lower_bound(sorted_.begin(), sorted_.end(), key,
                                      [](const MemEntry* entry, std::string_view k) { return entry->key() < k; });
  if (found == sorted_.end()) return {};
  return {&*found, sorted_.data(), sorted_.data() + sorted_.size(), nullptr};
}

BTree::Position Memtable::last_below(std::string_view key) const {
  if (!ordered_.load(std::memory_order_acquire)) make_order();
  if (sorted_.empty()) return tree_.last_below(key);
  MemEntry* const* end = sorted_.data() + sorted_.size();
  MemEntry* const* at = key.empty() ? end : lower_bound_in_array(key).at;
  if (at == nullptr) at = end;
  if (at == sorted_.data()) return {};
  return {at - 1, sorted_.data(), end, nullptr};
}

}  // namespace cairn::storage
