#include "server/commands/collection/packed_items.h"

#include <cstring>

#include "base/assert.h"

namespace cairn::server {

bool PackedItems::attach_to_stored_bytes(std::string_view stored, uint64_t count) {
  CAIRN_ASSERT(size_ == 0 && !copy_);
  if (count > kItemsMax || stored.size() > kBytesMax || stored.size() < count * sizeof(Offset)) return false;
  size_ = count;
  ends_ = stored.data();
  bytes_ = stored.substr(count * sizeof(Offset));
  return count > 0 && get_fixed<Offset>(bytes_.data() - sizeof(Offset)) == bytes_.size();
}

void PackedItems::append_encoded_to(std::string& row) const {
  row.append(ends_, size_ * sizeof(Offset)).append(bytes_);
}

bool PackedItems::try_insert(size_t index, std::string_view item, size_t bytes_max) {
  const bool fits =
      size_ < kItemsMax && stored_bytes() + sizeof(Offset) + item.size() <= std::min(bytes_max, kBytesMax);
  if (fits) replace(index, index, 1, item);
  return fits;
}

void PackedItems::erase(size_t index, size_t count) { replace(index, index + count, 0, {}); }

// Replaces the items from index `from` up to `to` with `added` items, which is either none or `item`.
void PackedItems::replace(size_t from, size_t to, size_t added, std::string_view item) {
  CAIRN_ASSERT(from <= to && to <= size_);
  const size_t start = start_of(from), end = std::max(start_of(to), start);
  if (!copy_) {
    copy_ = std::make_unique_for_overwrite<Copy>();
    std::memcpy(copy_->ends.data(), ends_, from * sizeof(Offset));
    std::memcpy(copy_->bytes.data(), bytes_.data(), start);
  }
  char* const bytes = copy_->bytes.data();
  std::memmove(bytes + start + item.size(), bytes_.data() + end, bytes_.size() - end);
  item.copy(bytes + start, item.size());
  bytes_ = {bytes, bytes_.size() + item.size() - (end - start)};

  Offset* const ends = copy_->ends.data();
  std::memmove(ends + from + added, ends_ + to * sizeof(Offset), (size_ - to) * sizeof(Offset));
  if (added > 0) ends[from] = static_cast<Offset>(end);
  size_ = size_ + added - (to - from);
  const auto shift = static_cast<Offset>(item.size() - (end - start));
  for (size_t i = from, count = size_; i < count; ++i) ends[i] += shift;
  ends_ = reinterpret_cast<const char*>(ends);
}

}  // namespace cairn::server
