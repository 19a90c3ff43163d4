// The rows of one node of a CountedTree. They are searched where they lie.
//
//   keys row    number of entries u8 | numbers: where each key ends | the keys
//   counts row  numbers: the keys in each child and in all before it; a leaf has no such row
//   numbers     bytes of each u8 (2, 4 or 8) | the numbers
#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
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

using TreeEntries = boost::container::small_vector<TreeEntry, 4>;

// A node points into its rows. If they are malformed, it is empty or has wrong entries.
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
  std::string_view key(size_t index) const { return keys(index, index + 1); }
  TreeEntry operator[](size_t index) const { return {key(index), count_before(index + 1) - count_before(index)}; }
  void append_to(TreeEntries& entries, size_t from, size_t to) const {
    for (; from < to; ++from) entries.push_back((*this)[from]);
  }
  // Returns the keys of the entries from `from` to `to`, which are stored contiguously.
  [[gnu::always_inline]] std::string_view keys(size_t from, size_t to) const {
    const size_t end = std::min(ends_.before(to), keys_.size()), start = std::min(ends_.before(from), end);
    return {keys_.data() + start, end - start};
  }

  // The first index for which `passed(index)` is false.
  template <class Passed>
  size_t search(Passed passed) const {
    size_t low = 0;
    for (size_t high = size_; low < high;) {
      const size_t middle = (low + high) / 2;
      passed(middle) ? low = middle + 1 : high = middle;
    }
    return low;
  }
  size_t lower_bound(std::string_view bound) const {
    return search([&, head = head_of(bound)](size_t i) { return compare(i, bound, head) < 0; });
  }
  size_t upper_bound(std::string_view bound) const {
    return search([&, head = head_of(bound)](size_t i) { return compare(i, bound, head) <= 0; });
  }

  // The write functions append a row to `row`.
  static void write_keys(std::span<const TreeEntry> entries, std::string& row) {
    size_t bytes = 0, end = 0;
    for (const TreeEntry& entry : entries) bytes += entry.key.size();
    put_u8(row, static_cast<uint8_t>(entries.size()));
    Numbers::write(entries.size(), bytes, row, [&](size_t i) { return end += entries[i].key.size(); });
    char* out = extend(row, bytes);
    for (const TreeEntry& entry : entries) out = write_raw(out, entry.key);
  }
  // Writes the keys row with the entries from `from` to `to` replaced by `key`, or removed if `key` is empty. Returns
  // false, and writes nothing, if the row's offsets would need another width.
  bool write_keys_with(size_t from, size_t to, std::string_view key, std::string& row) const {
    const std::string_view front = keys(0, from), back = keys(to, size_);
    const size_t size = size_ - (to - from) + (key.empty() ? 0 : 1), bytes = front.size() + key.size() + back.size();
    if (ends_.width != sizeof(uint16_t) || bytes > UINT16_MAX) return false;
    char* out = write_fixed(extend(row, 2 + size * sizeof(uint16_t) + bytes), static_cast<uint8_t>(size));
    out = write_raw(write_fixed(out, uint8_t{sizeof(uint16_t)}), {ends_.bytes, from * sizeof(uint16_t)});
    if (!key.empty()) out = write_fixed(out, static_cast<uint16_t>(front.size() + key.size()));
    out = ends_.write_raised<uint16_t>(out, to, size_, front.size() + key.size() - ends_.before(to));
    write_raw(write_raw(write_raw(out, front), key), back);
    return true;
  }
  // The counts row after the child `index` has got `more` keys, modulo 2^64.
  void write_counts_with(size_t index, uint64_t more, std::string& row) const {
    const uint64_t total = count_before(size_) + more;
    if (Numbers::width_for(total) != sums_.width || sums_.width == sizeof(uint64_t))
      return write_counts(size_, total, row, [&](size_t i) { return count_before(i + 1) + (i < index ? 0 : more); });
    char* out = write_fixed(extend(row, 1 + size_ * sums_.width), static_cast<uint8_t>(sums_.width));
    out = write_raw(out, {sums_.bytes, index * sums_.width});
    sums_.width == sizeof(uint16_t) ? sums_.write_raised<uint16_t>(out, index, size_, more)
                                    : sums_.write_raised<uint32_t>(out, index, size_, more);
  }
  // `sum(index)` is called in order, and gives count_before(index + 1).
  template <class Sum>
  static void write_counts(size_t size, uint64_t total, std::string& row, Sum sum) {
    Numbers::write(size, total, row, sum);
  }

 private:
  // Returns the first eight bytes of a key as a number, padded with zeros. They hold the score, so they decide most
  // comparisons.
  static uint64_t head_of(std::string_view key) {
    uint64_t head = 0;
    for (size_t i = 0; i < sizeof head && key.size() < sizeof head; ++i)
      head = head << 8U | (i < key.size() ? static_cast<uint8_t>(key[i]) : 0U);
    return key.size() < sizeof head ? head : get_big_u64(key.data());
  }
  int compare(size_t index, std::string_view bound, uint64_t bound_head) const {
    const std::string_view own = key(index);
    if (static_cast<size_t>(keys_.end() - own.begin()) < sizeof bound_head) return own.compare(bound);
    uint64_t head = get_big_u64(own.data());
    if (own.size() < sizeof head) head &= ~(~uint64_t{0} >> (8 * own.size()));
    return head == bound_head ? own.compare(bound) : head < bound_head ? -1 : 1;
  }

  struct Numbers {
    size_t width = 0;
    const char* bytes = nullptr;

    [[gnu::always_inline]] static Numbers read(Decoder& in, size_t size) {
      const size_t width = in.u8();
      if (width != 2 && width != 4 && width != 8) in.fail();
      return {width, in.raw(size * width).data()};
    }
    static size_t width_for(uint64_t highest) { return highest <= UINT16_MAX ? 2 : highest <= UINT32_MAX ? 4 : 8; }
    // Writes the numbers from index `from` to `to`, each raised by `more`.
    template <class Narrow>
    char* write_raised(char* out, size_t from, size_t to, uint64_t more) const {
      using Several [[gnu::vector_size(16)]] = Narrow;
      const char* in = bytes + from * sizeof(Narrow);
      const char* const end = bytes + to * sizeof(Narrow);
      for (; in + sizeof(Several) <= end; in += sizeof(Several))
        out = write_fixed(out, get_fixed<Several>(in) + static_cast<Narrow>(more));
      for (; in < end; in += sizeof(Narrow)) out = write_fixed(out, static_cast<Narrow>(get_fixed<Narrow>(in) + more));
      return out;
    }
    template <class Number>
    static void write(size_t size, uint64_t highest, std::string& row, Number number) {
      const size_t width = width_for(highest), start = row.size() + 1;
      put_u8(row, static_cast<uint8_t>(width));
      char* out = &row.append(size * width + sizeof(uint64_t), '\0')[start];
      for (size_t i = 0; i < size; ++i, out += width) {
        const uint64_t value = number(i);
        std::memcpy(out, &value, sizeof value);  // The next number overwrites the high bytes.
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
