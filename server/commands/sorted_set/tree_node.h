// The rows of one node of a CountedTree. They are searched where they lie.
//
//   keys row    number of entries u8 | numbers: where each key ends | the keys
//   counts row  numbers: the keys in each child and in all before it; a leaf has no such row
//   numbers     bytes of each u8 (2, 4 or 8) | the numbers
#pragma once

#include <algorithm>
#include <ranges>
#include <span>
#include <string>
#include <vector>

#include "base/codec.h"

namespace cairn::server {

// A key of a leaf, or a child of an inner node.
struct TreeEntry {
  std::string_view key;
  uint64_t count = 1;
};

// Points into the rows. If they are malformed, it is empty or has wrong entries.
class TreeNode {
 public:
  TreeNode() = default;
  TreeNode(std::string_view keys_row, std::string_view counts_row) {
    Decoder keys(keys_row), counts(counts_row);
    const size_t size = keys.u8();
    ends_ = Numbers::read(keys, size);
    keys_ = keys.rest();
    if (!counts_row.empty()) sums_ = Numbers::read(counts, size);
    if (keys.ok() && counts.ok()) size_ = size;
  }

  size_t size() const { return size_; }
  uint64_t count_before(size_t index) const { return sums_.width == 0 ? index : sums_.before(index); }
  std::string_view key(size_t index) const {
    const size_t end = std::min(ends_.before(index + 1), keys_.size()), start = std::min(ends_.before(index), end);
    return {keys_.data() + start, end - start};
  }
  TreeEntry operator[](size_t index) const { return {key(index), count_before(index + 1) - count_before(index)}; }
  void append_to(std::vector<TreeEntry>& entries, size_t from, size_t to) const {
    for (; from < to; ++from) entries.push_back((*this)[from]);
  }

  // The first index for which `passed(index)` is false.
  template <class Passed>
  size_t search(Passed passed) const {
    return *std::ranges::partition_point(std::views::iota(size_t{0}, size_), passed);
  }
  size_t lower_bound(std::string_view bound) const {
    return search([&](size_t i) { return key(i) < bound; });
  }
  size_t upper_bound(std::string_view bound) const {
    return search([&](size_t i) { return key(i) <= bound; });
  }

  // These append a row.
  static void write_keys(std::span<const TreeEntry> entries, std::string& row) {
    size_t bytes = 0, end = 0;
    for (const TreeEntry& entry : entries) bytes += entry.key.size();
    put_u8(row, static_cast<uint8_t>(entries.size()));
    Numbers::write(entries.size(), bytes, row, [&](size_t i) { return end += entries[i].key.size(); });
    for (const TreeEntry& entry : entries) row += entry.key;
  }
  // `sum(index)` is called in order, and gives count_before(index + 1).
  template <class Sum>
  static void write_counts(size_t size, uint64_t total, std::string& row, Sum sum) {
    Numbers::write(size, total, row, sum);
  }

 private:
  struct Numbers {
    size_t width = 0;
    const char* bytes = nullptr;

    static Numbers read(Decoder& in, size_t size) {
      const size_t width = in.u8();
      if (width != 2 && width != 4 && width != 8) in.fail();
      return {width, in.raw(size * width).data()};
    }
    template <class Number>
    static void write(size_t size, uint64_t highest, std::string& row, Number number) {
      const size_t width = highest <= UINT16_MAX ? 2 : highest <= UINT32_MAX ? 4 : 8, start = row.size() + 1;
      put_u8(row, static_cast<uint8_t>(width));
      char* out = &row.append(size * width + sizeof(uint64_t), '\0')[start];
      for (size_t i = 0; i < size; ++i, out += width) {
        const uint64_t value = number(i);
        std::memcpy(out, &value, sizeof value);  // the next one overwrites its high bytes
      }
      row.resize(start + size * width);
    }
    uint64_t before(size_t index) const {
      if (index == 0) return 0;
      const char* at = bytes + (index - 1) * width;
      return width == 2 ? get_fixed<uint16_t>(at) : width == 4 ? get_fixed<uint32_t>(at) : get_fixed<uint64_t>(at);
    }
  };

  size_t size_ = 0;
  Numbers ends_, sums_;
  std::string_view keys_;
};

}  // namespace cairn::server
