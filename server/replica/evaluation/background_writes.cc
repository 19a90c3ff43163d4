#include "server/replica/evaluation/background_writes.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
constexpr size_t kOperationOverhead = 4;  // The bytes for an operation's kind and two lengths in a log entry.
constexpr size_t kWriteOverhead = 144;    // The memory that a write takes besides its key and value.

size_t operation_bytes_in_log_entry(std::string_view key, std::string_view value) {
  return key.size() + value.size() + kOperationOverhead;
}

bool is_chunk_row_key(std::string_view row_key) {
  const size_t at = sharding::key_prefix_of(row_key).size();
  return at != 0 && at < row_key.size() && row_key[at] == static_cast<char>(sharding::RowKind::kChunk);
}

void add_write_to_totals(RowView::Effects& effects, size_t bytes) {
  effects.bytes += bytes;
  ++effects.count;
}
}  // namespace

std::string_view version_prefix_of(std::string_view row_key) {
  const size_t key_bytes = sharding::key_prefix_of(row_key).size(), end = key_bytes + 1 + sizeof(uint64_t);
  if (key_bytes == 0 || row_key.size() < end) return {};
  return row_key[key_bytes] == static_cast<char>(sharding::RowKind::kIndex) ? "" : row_key.substr(0, end);
}

bool BackgroundWrites::is_row_of_new_version(std::string_view row_key) const {
  const std::string_view prefix = version_prefix_of(row_key);
  return !prefix.empty() && get_big_u64(&prefix[prefix.size() - sizeof(uint64_t)]) >= first_fresh_;
}

void BackgroundWrites::buffer_and_count_operation(const storage::Op& op) {
  const size_t bytes = operation_bytes_in_log_entry(op.key, op.value);
  add_write_to_totals(written_, bytes);
  if (op.kind != storage::OpKind::kPrefixDelete) unsorted_.add(op);
  if (is_row_of_new_version(op.key)) return;
  add_write_to_totals(left_, bytes);
  const std::string_view version = version_prefix_of(op.key);
  if (version.empty()) return;
  auto share = by_version_.find(version);
  if (share == by_version_.end()) share = by_version_.emplace(version, Effects()).first;
  add_write_to_totals(share->second, bytes);
}

BackgroundWrites::Write& BackgroundWrites::mutable_newest_write(const Overlay::SortedRow& row) {
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast,cppcoreguidelines-pro-type-static-cast-downcast)
  return const_cast<Write&>(static_cast<const Write&>(*row.newest));
}

void BackgroundWrites::copy_operation_into(Write& write, const storage::Op& op) {
  auto bytes = std::make_unique_for_overwrite<char[]>(op.key.size() + op.value.size());
  char* const value = write_raw(bytes.get(), op.key);
  write_raw(value, op.value);
  write.key = {bytes.get(), op.key.size()};
  write.value = {value, op.value.size()};
  write.deleted = op.kind != storage::OpKind::kPut;
  write.is_prefix = op.kind == storage::OpKind::kPrefixDelete;
  write.bytes = std::move(bytes);
  sorted_bytes_ += op.key.size() + op.value.size();
}

BackgroundWrites::Write& BackgroundWrites::append_write_record(const storage::Op& op) {
  Write& write = writes_.emplace_back();
  write.place = next_place_++;
  copy_operation_into(write, op);
  if (is_chunk_row_key(op.key)) chunks_end_ = next_place_;
  sorted_bytes_ += kWriteOverhead;
  return write;
}

// Accounts for a superseded write. Its bytes are not freed yet, because the command may still hold a view of them.
void BackgroundWrites::retire_superseded_write(Write& write) {
  overwritten_bytes_ += write.key.size() + write.value.size();
  sorted_bytes_ -= write.key.size() + write.value.size();
  if (write.is_void) void_bytes_ -= write.key.size() + write.value.size();
  overwritten_.push_back(std::move(write.bytes));
}

void BackgroundWrites::mark_superseded(Write& write) {
  if (std::exchange(write.is_void, true)) return;
  subtract_from_effect_totals(write);
  void_bytes_ += write.key.size() + write.value.size() + kWriteOverhead;
}

void BackgroundWrites::subtract_from_effect_totals(const Write& write) {
  if (is_row_of_new_version(write.key)) return;
  CAIRN_ASSERT(left_.count > 0 && left_.bytes >= operation_bytes_in_log_entry(write.key, write.value));
  left_.bytes -= operation_bytes_in_log_entry(write.key, write.value);
  --left_.count;
}

void BackgroundWrites::merge_unsorted_writes() {
  storage::BatchReader reader(unsorted_.bytes());
  for (storage::Op op; reader.next(op);) {
    const auto at = sorted_.lower_bound(op.key);
    if (at == sorted_.end() || at->newest->key != op.key) {
      sorted_.insert(at, {&append_write_record(op)});
      continue;
    }
    Write& before = mutable_newest_write(*at);
    if (before.place < chunks_end_ && !is_chunk_row_key(op.key)) mark_superseded(before);
    retire_superseded_write(before);
    if (before.is_void) {
      at->newest = &append_write_record(op);
    } else {
      subtract_from_effect_totals(before);
      copy_operation_into(before, op);
    }
  }
  unsorted_.reset();
}

void BackgroundWrites::remove_prefix(std::string_view prefix) {
  merge_unsorted_writes();
  for (auto at = sorted_.lower_bound(prefix); at != sorted_.end() && at->newest->key.starts_with(prefix); ++at)
    mark_superseded(mutable_newest_write(*at));
  for (auto at = copies_.lower_bound(prefix); at != copies_.end() && at->first.starts_with(prefix); ++at)
    at->second.is_void = true;
  // A prefix needs to be deleted only once, because the rows written under it since then are left out of the effects.
  if (removed_prefixes_.contains(prefix)) return;
  const storage::Op op{storage::OpKind::kPrefixDelete, prefix, {}};
  buffer_and_count_operation(op);
  removed_prefixes_.insert(append_write_record(op).key);
}

void BackgroundWrites::put_chunks(LongString& text, size_t chunk_bytes) {
  for (storage::WriteBatch chunk; !text.complete(); chunk.reset()) {
    text.put_next_chunk(chunk, chunk_bytes);
    storage::BatchReader reader(chunk.bytes());
    for (storage::Op op; reader.next(op);) buffer_and_count_operation(op);
  }
}

void BackgroundWrites::copy_rows_to_new_version(std::string_view from, std::string_view to, bool keep_source) {
  merge_unsorted_writes();
  if (const std::string_view source = is_row_of_new_version(from) ? copy_source_prefix(from) : from; !source.empty())
    copies_.emplace(to, Copy{std::string(source), copies_.size()});
  const auto moved = [&](std::string_view key) { return std::string(to).append(key.substr(from.size())); };
  for (auto at = removed_prefixes_.lower_bound(from); at != removed_prefixes_.end() && at->starts_with(from); ++at)
    remove_prefix(moved(*at));
  storage::WriteBatch rows;
  for (auto at = sorted_.lower_bound(from); at != sorted_.end() && at->newest->key.starts_with(from); ++at) {
    const Write& write = mutable_newest_write(*at);
    if (!write.is_void) write.deleted ? rows.remove(moved(write.key)) : rows.put(moved(write.key), write.value);
  }
  if (!keep_source) remove_prefix(from);
  storage::BatchReader reader(rows.bytes());
  for (storage::Op op; reader.next(op);) buffer_and_count_operation(op);
}

const Overlay::Row* BackgroundWrites::find_latest_write(std::string_view key) {
  const auto found = sorted_rows().find(key);
  return found == sorted_.end() ? nullptr : found->newest;
}

const Overlay::SortedRows& BackgroundWrites::sorted_rows() {
  if (!unsorted_.empty()) merge_unsorted_writes();
  return sorted_;
}

void BackgroundWrites::free_superseded_writes() {
  overwritten_.clear();
  overwritten_bytes_ = 0;
  if (2 * void_bytes_ <= sorted_bytes_) return;
  std::erase_if(sorted_, [](const Overlay::SortedRow& row) { return mutable_newest_write(row).is_void; });
  writes_.remove_if([](const Write& write) { return write.is_void; });
  CAIRN_ASSERT(void_bytes_ <= sorted_bytes_);
  sorted_bytes_ -= std::exchange(void_bytes_, 0);
}

std::string_view BackgroundWrites::copy_source_prefix(std::string_view version_prefix) const {
  const auto found = copies_.find(version_prefix);
  return found == copies_.end() ? std::string_view() : found->second.source;
}

bool BackgroundWrites::is_final_entry_within(Effects limit) {
  if (!left_.within(limit)) merge_unsorted_writes();
  return left_.within(limit);
}

BackgroundWrites::Effects BackgroundWrites::write_totals_for_version(std::string_view version_prefix) const {
  const auto found = by_version_.find(version_prefix);
  return found == by_version_.end() ? Effects() : found->second;
}

void BackgroundWrites::drain_into(storage::WriteBatch& effects,
                                  const std::function<void(std::string_view, std::string_view)>& copy) {
  std::map<size_t, std::pair<std::string_view, std::string_view>> in_order;
  for (const auto& [to, from] : copies_) {
    if (!from.is_void) in_order[from.place] = {from.source, to};
  }
  for (const auto& [place, prefixes] : in_order) copy(prefixes.first, prefixes.second);
  sorted_.clear();
  removed_prefixes_.clear();
  for (; !writes_.empty(); writes_.pop_front()) {
    const Write& write = writes_.front();
    if (write.is_prefix) {
      effects.remove_prefix(write.key);
    } else if (!write.is_void) {
      write.deleted ? effects.remove(write.key) : effects.put(write.key, write.value);
    }
  }
  effects.append(unsorted_);
  unsorted_ = {};
  free_superseded_writes();
}

}  // namespace cairn::server
