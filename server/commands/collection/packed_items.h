// A short sequence of byte strings that is searched where it is stored (docs/internals/formats/collections.md).
#pragma once

#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <string_view>

#include "base/codec.h"

namespace cairn::server {

// The stored form is a u16 for each item, which says where it ends, followed by the bytes of all items. Reading copies
// nothing; the first change makes a private copy. Malformed offsets give wrong items, but never a view outside the
// stored bytes.
//
// Invariant: size() <= kItemsMax and stored_bytes() <= kBytesMax.
class PackedItems {
 public:
  static constexpr size_t kItemsMax = 512;
  static constexpr size_t kBytesMax = 4096;

  // Points at `count` items in `stored`, which must outlive this object. Returns false if they are malformed.
  bool attach_to_stored_bytes(std::string_view stored, uint64_t count);
  void append_encoded_to(std::string& row) const;

  size_t size() const { return size_; }
  size_t stored_bytes() const { return size_ * sizeof(Offset) + bytes_.size(); }
  // The view is valid until the next change.
  [[gnu::always_inline]] std::string_view operator[](size_t index) const {
    const size_t end = start_of(index + 1), start = std::min(start_of(index), end);
    return {bytes_.data() + start, end - start};
  }
  // Returns the index of the first item for which `is_before(item)` is false.
  template <class IsBefore>
  size_t partition_point(IsBefore is_before) const {
    size_t low = 0;
    for (size_t high = size_; low < high;) {
      const size_t middle = (low + high) / 2;
      is_before((*this)[middle]) ? low = middle + 1 : high = middle;
    }
    return low;
  }

  // Returns false, and changes nothing, if the item would exceed `bytes_max` or a limit of this class. `item` must not
  // point into this object.
  [[nodiscard]] bool try_insert(size_t index, std::string_view item, size_t bytes_max);
  void erase(size_t index, size_t count = 1);

 private:
  using Offset = uint16_t;
  struct Copy {
    std::array<Offset, kItemsMax> ends;
    std::array<char, kBytesMax> bytes;
  };

  [[gnu::always_inline]] size_t start_of(size_t index) const {
    return index == 0 ? 0 : std::min<size_t>(get_fixed<Offset>(ends_ + (index - 1) * sizeof(Offset)), bytes_.size());
  }
  void replace(size_t from, size_t to, size_t added, std::string_view item);

  size_t size_ = 0;
  const char* ends_ = "";
  std::string_view bytes_ = "";
  std::unique_ptr<Copy> copy_;
};

}  // namespace cairn::server
