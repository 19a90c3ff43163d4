#include "storage/sstable/index.h"

#include <algorithm>

#include "base/assert.h"
#include "base/codec.h"
#include "storage/rows/key_head.h"

namespace cairn::storage {
namespace {

// Decodes a varint that TableIndex::parse() has written itself, so it needs no checks.
[[gnu::always_inline]] inline size_t take_own_varint(const char*& at) {
  size_t value = static_cast<uint8_t>(*at++);
  if (value < 0x80) [[likely]]
    return value;
  value &= 0x7F;
  for (int shift = 7;; shift += 7) {
    const size_t byte = static_cast<uint8_t>(*at++);
    value |= (byte & 0x7F) << shift;
    if (byte < 0x80) return value;
  }
}

}  // namespace

Result<TableIndex> TableIndex::parse(std::string_view bytes, bool last_keys, uint32_t blocks, uint64_t data_bytes,
                                     const std::string& path) {
  Decoder in(bytes);
  if (in.varint() != blocks || blocks > bytes.size()) return corrupt(path, "index does not fit the properties");
  TableIndex index;
  index.blocks_ = blocks;
  index.groups_.reserve((size_t{blocks} + kGroupBlocks - 1) / kGroupBlocks);
  std::string separator, firsts;
  std::vector<uint32_t> first_ends;
  for (uint32_t i = 0; i < blocks; ++i) {
    const uint64_t offset = index.data_bytes_;
    uint64_t shared = last_keys ? 0 : in.varint();
    std::string_view rest = in.bytes();
    const bool in_place = !last_keys || in.varint() == offset;
    const uint64_t size = in.varint();
    if (!in.ok() || !in_place || shared > separator.size() || size > ~0u || size > data_bytes - offset)
      return corrupt(path, "malformed index");
    const std::string_view replaced = std::string_view(separator).substr(shared);
    if (i > 0 && rest <= replaced) return corrupt(path, "malformed index");
    const size_t also_shared = common_prefix(replaced, rest);  // A file need not name the longest prefix.
    shared += also_shared;
    rest.remove_prefix(also_shared);
    separator.resize(shared);
    separator.append(rest);
    if (i % kGroupBlocks == 0) {
      if (std::max({firsts.size() + separator.size(), index.separators_.size(), index.sizes_.size()}) > ~0u)
        return corrupt(path, "malformed index");
      index.groups_.push_back(
          {offset, static_cast<uint32_t>(index.separators_.size()), static_cast<uint32_t>(index.sizes_.size())});
      firsts.append(separator);
      first_ends.push_back(static_cast<uint32_t>(firsts.size()));
    } else {
      put_varint(index.separators_, shared);
      put_bytes(index.separators_, rest);
    }
    put_varint(index.sizes_, size);
    index.data_bytes_ += size;
  }
  if (!in.at_end()) return corrupt(path, "malformed index");
  index.firsts_ = SortedKeys(firsts, first_ends);
  index.separators_.shrink_to_fit();
  index.sizes_.shrink_to_fit();
  return index;
}

BlockHandle TableIndex::handle(uint32_t block) const {
  CAIRN_ASSERT(block < blocks_);
  const Group& group = groups_[block / kGroupBlocks];
  const char* at = sizes_.data() + group.sizes;
  uint64_t offset = group.offset;
  for (uint32_t before = block % kGroupBlocks; before > 0; --before) offset += take_own_varint(at);
  return {offset, static_cast<uint32_t>(take_own_varint(at))};
}

std::string TableIndex::separator(uint32_t block) const {
  CAIRN_ASSERT(block < blocks_);
  std::string separator = firsts_.key(block / kGroupBlocks);
  const char* at = separators_.data() + groups_[block / kGroupBlocks].separators;
  for (uint32_t before = block % kGroupBlocks; before > 0; --before) {
    separator.resize(take_own_varint(at));
    const size_t length = take_own_varint(at);
    separator.append(at, length);
    at += length;
  }
  return separator;
}

// The search builds no separator. Invariant of its loop: the separator before `block` is below the key, and shares
// exactly `matched` bytes with it. A separator that keeps more of that one is below the key too, and one that keeps
// less is above it.
uint32_t TableIndex::find(std::string_view key) const {
  auto [groups_below, matched] = firsts_.below(key);
  if (groups_below == 0) return 0;
  const uint32_t group = groups_below - 1, first = group * kGroupBlocks;
  const uint32_t end = first + std::min(kGroupBlocks, blocks_ - first);
  const char* at = separators_.data() + groups_[group].separators;
  const char* const wanted = key.data();
  for (uint32_t block = first + 1; block < end; ++block) {
    const size_t shared = take_own_varint(at), length = take_own_varint(at);
    const char* rest = at;
    at += length;
    if (shared > matched) continue;
    if (shared < matched) return block;
    while (rest != at && *rest == wanted[matched]) {
      ++rest;
      if (++matched == key.size()) return block;
    }
    if (rest != at && static_cast<uint8_t>(*rest) > static_cast<uint8_t>(wanted[matched])) return block;
  }
  return end;
}

std::string separator_between(std::string_view last, std::string_view next) {
  const size_t shared = common_prefix(last, next);
  const auto byte = [](std::string_view key, size_t i) { return static_cast<uint8_t>(key[i]); };
  if (shared == last.size()) return std::string(last);
  // One byte raised ends the separator; the first that differs only where that does not reach `next`.
  size_t at = shared;
  if (byte(last, at) + 1 >= byte(next, at)) {
    ++at;
    while (at < last.size() && byte(last, at) == 0xFF) ++at;
  }
  if (at >= last.size()) return std::string(last);
  std::string separator(last.substr(0, at + 1));
  separator.back() = static_cast<char>(byte(last, at) + 1);
  return separator;
}

void IndexBuilder::add(std::string_view last_key, std::string_view next_key, uint32_t stored_size) {
  const std::string separator = next_key.empty() ? std::string(last_key) : separator_between(last_key, next_key);
  const size_t shared = common_prefix(previous_, separator);
  put_varint(entries_, shared);
  put_bytes(entries_, std::string_view(separator).substr(shared));
  put_varint(entries_, stored_size);
  previous_ = separator;
}

std::string IndexBuilder::finish(uint32_t blocks) const {
  std::string out;
  put_varint(out, blocks);
  out.append(entries_);
  return out;
}

}  // namespace cairn::storage
