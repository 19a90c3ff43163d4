#include "storage/memtable/memtable.h"

#include <algorithm>
#include <optional>
#include <span>
#include <utility>

#include "base/append.h"
#include "base/assert.h"
#include "base/checksum.h"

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

// Shared rows keep their whole table in memory, also after its flush. A few are not worth that.
bool are_cheap_to_copy(std::span<MemEntry* const> rows) {
  constexpr size_t kRowsMax = 256, kBytesMax = 256U << 10U;
  if (rows.size() > kRowsMax) return false;
  size_t bytes = 0;
  for (const MemEntry* row : rows) bytes += row->key_size + row->value_size;
  return bytes <= kBytesMax;
}
}  // namespace

Memtable::~Memtable() {
  if (origin_) origin_->snapshots_.fetch_sub(1, std::memory_order_release);
}

std::shared_ptr<const Memtable> Memtable::snapshot(const std::shared_ptr<Memtable>& table,
                                                   std::span<const std::string> prefixes, uint64_t rows_max) {
  CAIRN_ASSERT(!table->sealed_);
  auto snapshot = std::make_shared<Memtable>(table->id_);
  std::vector<MemEntry*>& rows = snapshot->sorted_;
  std::vector<std::string_view> ascending(prefixes.begin(), prefixes.end());
  std::ranges::sort(ascending);
  std::optional<std::string_view> taken;
  for (const std::string_view prefix : ascending) {
    if (taken && prefix.starts_with(*taken)) continue;
    taken = prefix;
    const auto is_under_prefix = [prefix](const MemEntry* entry) { return entry->key().starts_with(prefix); };
    for (BTree::Position leaf = table->lower_bound(prefix); leaf.at != nullptr;
         leaf = BTree::Position::start_of(leaf.next)) {
      const bool is_last = !prefix.empty() && !is_under_prefix(leaf.end[-1]);
      rows.insert(rows.end(), leaf.at, is_last ? std::partition_point(leaf.at, leaf.end, is_under_prefix) : leaf.end);
      if (rows.size() > rows_max) return nullptr;
      if (is_last) break;
    }
  }
  snapshot->prefixes_ = table->prefixes_;
  if (are_cheap_to_copy(rows)) {
    for (const MemEntry* row : std::exchange(rows, {})) {
      snapshot->write(row->key(), {row->value, row->value_size}, hash64(row->key()), static_cast<OpKind>(row->kind),
                      row->sequence, row->time_ms, row->tag);
    }
  } else {
    snapshot->rows_ = rows.size();
    snapshot->origin_ = table;
    table->snapshot_sequence_ = table->last_sequence_;
    table->snapshots_.fetch_add(1, std::memory_order_relaxed);
  }
  snapshot->seal();
  return snapshot;
}

[[gnu::always_inline]] inline MemEntry* Memtable::new_entry(std::string_view key, std::string_view value,
                                                            const MemEntry& head, SlotTable::Slot& slot) {
  uint32_t ref = 0;
  char* const raw = arena_.allocate(sizeof(MemEntry) + key.size() + value.size(), &ref);
  auto* const entry = reinterpret_cast<MemEntry*>(raw);
  *entry = head;
  entry->value = write_raw(raw + sizeof(MemEntry), key);
  write_raw(entry->value, value);
  slot.ref = ref + 1;
  return entry;
}

Memtable::Written Memtable::write(std::string_view key, std::string_view value, uint64_t hash, OpKind kind,
                                  uint64_t sequence, uint64_t time_ms, RowTag tag) {
  if (!slots_.reserved()) slots_.reserve();
  last_sequence_ = sequence;
  const auto place = static_cast<uint32_t>(hash);
  SlotTable::Slot& slot = slots_.place(place, [&](uint32_t ref) { return entry_at(ref)->key() == key; });
  const auto value_size = static_cast<uint32_t>(value.size());
  const MemEntry head{
      sequence, time_ms, nullptr, value_size, value_size, static_cast<uint32_t>(key.size()), static_cast<uint8_t>(kind),
      tag};
  if (slot.ref != 0) {
    MemEntry* entry = entry_at(slot.ref);
    if (may_be_in_snapshot(*entry)) [[unlikely]] {
      MemEntry* const newer = new_entry(key, value, head, slot);
      tree_.replace(newer);
      return {newer, false, entry->tag};
    }
    if (value.size() > entry->value_capacity) {
      // Growing values (appends, counters) get a little slack.
      entry->value_capacity = static_cast<uint32_t>(value.size() + value.size() / 4);
      entry->value = arena_.allocate(entry->value_capacity);
    }
    write_raw(entry->value, value);
    entry->value_size = value_size;
    entry->kind = static_cast<uint8_t>(kind);
    entry->sequence = sequence;
    entry->time_ms = time_ms;
    return {entry, false, std::exchange(entry->tag, tag)};
  }
  slot = {place, 0};
  MemEntry* const entry = new_entry(key, value, head, slot);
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
  const auto found = std::ranges::partition_point(
      sorted_, [key](const MemEntry* entry) { return compare_keys(entry->key(), key) < 0; });
  if (found == sorted_.end()) return {};
  return {&*found, sorted_.data(), sorted_.data() + sorted_.size(), nullptr};
}

const MemEntry* Memtable::find_in_array(std::string_view key) const {
  const BTree::Position found = lower_bound_in_array(key);
  return found.at != nullptr && found.entry()->key() == key ? found.entry() : nullptr;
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
