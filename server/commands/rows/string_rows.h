// The chunk rows and patch rows of one string (rows/string_layout.h).
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "server/commands/rows/key_state.h"
#include "server/commands/rows/row_view.h"
#include "server/commands/rows/string_layout.h"

namespace cairn::server {

// The sizes at which a string changes its form. They shrink with RowView::whole_bytes_max(), which tests lower.
struct StringSizes {
  explicit StringSizes(const RowView& rows) : entry_max(rows.whole_bytes_max()), enabled(entry_max != UINT64_MAX) {}

  // A longer string is written apart from its meta row.
  uint64_t written_inline_max() const { return std::min<uint64_t>(16U << 10U, entry_max / 2); }
  // A longer string leaves its meta row when a part of it or its expiry changes.
  uint64_t changed_inline_max() const { return std::min<uint64_t>(4U << 10U, entry_max / 4); }
  uint32_t chunk_bytes() const { return static_cast<uint32_t>(std::clamp<uint64_t>(entry_max / 4, 16, 64U << 10U)); }
  // Returns the size of the patches over chunks of this size.
  static uint32_t patch_bytes(uint32_t chunk_bytes) {
    constexpr uint32_t kPatchBytes = 2048;
    if (chunk_bytes % kPatchBytes == 0) return kPatchBytes;
    return chunk_bytes % 2 == 0 ? chunk_bytes / 2 : chunk_bytes;
  }

  uint64_t entry_max;  // The chunks of a longer string enter the log ahead of its command.
  bool enabled;        // False: the view keeps every string that it writes in one row.
};

class StringRows {
 public:
  // Up to this many rows are read and deleted one by one. A scan or a prefix deletion would cost more.
  static constexpr uint64_t kFewRows = 16;

  StringRows(RowView& rows, std::string_view key_prefix, const StringLayout& layout);

  // These two look one row up. Only a patch can be kAbsent.
  KeyState read_chunk(uint64_t number, std::string_view& bytes);
  KeyState read_patch(uint64_t number, std::string_view& bytes, size_t& row_bytes);  // `bytes` are unpacked.
  // As KeyAccess::visit_part().
  KeyState visit(uint64_t offset, uint64_t size, const PieceVisit& piece);

  void put_chunk(uint64_t number, std::string_view bytes) { rows_.put(row_key(number), bytes); }
  void put_patch(uint64_t number, std::string_view row) { rows_.put(patch_key(number), row); }
  void remove_patch(uint64_t number) { rows_.remove(patch_key(number)); }
  // Whether the rows are few enough for remove_from().
  bool are_few() const;
  // Deletes all patches, and the chunks from this one on. The version may then be used further.
  void remove_from(uint64_t first_chunk);
  void remove_all();

 private:
  using NumberedVisit = std::function<bool(uint64_t number, std::string_view bytes)>;  // False: the row is malformed.

  std::string_view prefix() const { return std::string_view(row_key_).substr(0, prefix_bytes_); }
  std::string_view row_key(uint64_t number);  // It is valid until the next call.
  std::string_view patch_key(uint64_t number) { return row_key(layout_.row_number_of_patch(number)); }
  uint64_t chunk_size(uint64_t number) const;
  uint64_t patch_size(uint64_t number) const;
  uint64_t max_patch_count() const;
  KeyState look_up_rows(uint64_t first, uint64_t end, const NumberedVisit& row);
  KeyState scan_rows(uint64_t first, uint64_t end, const NumberedVisit& row);
  KeyState visit_chunks(uint64_t from, uint64_t to, const PieceVisit& piece);
  KeyState visit_patches(uint64_t from, uint64_t to, const PieceVisit& piece);
  KeyState visit_patched_chunks(uint64_t from, uint64_t to, const PieceVisit& piece);

  RowView& rows_;
  const StringLayout layout_;
  std::string row_key_;
  size_t prefix_bytes_ = 0;
  uint64_t patches_seen_ = 0;  // The patches that the current visit() has found.
};

}  // namespace cairn::server
