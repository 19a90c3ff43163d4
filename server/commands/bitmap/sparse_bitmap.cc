#include "server/commands/bitmap/sparse_bitmap.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/codec.h"
#include "server/commands/rows/string_rows.h"

namespace cairn::server {

bool is_sparse_text(std::string_view text, uint64_t row_overhead, uint64_t patch_bytes, uint64_t saved_share) {
  const uint64_t bytes_max = text.size() - (text.size() / saved_share);  // Chunks are faster to read.
  uint64_t bytes = 0;
  for (size_t at = 0; at < text.size() && bytes < bytes_max; at += patch_bytes) {
    const size_t row_bytes = without_trailing_zeros(text.substr(at, patch_bytes)).size();
    if (row_bytes != 0) bytes += row_bytes + row_overhead;
  }
  return bytes < bytes_max;
}

void put_string_keeping_sparse(Call& call, KeyAccess& key, std::string_view text, uint64_t expire_ms,
                               uint64_t saved_share) {
  constexpr uint64_t kRowOverheadBytes = 32;
  const StringSizes sizes(call.ctx.rows);
  if (!sizes.enabled || text.size() <= sizes.changed_inline_max() ||
      !is_sparse_text(text, key.meta_key().size() + kRowOverheadBytes, StringSizes::patch_bytes(sizes.chunk_bytes()),
                      saved_share))
    return key.put_string(text, {}, expire_ms);
  if (!call.spend(WorkBudget::of_scanned(text.size()))) return;
  SparseBitmap bitmap(call);
  bitmap.add(0, text);
  bitmap.finish();
  if (key.found()) key.drop();
  bitmap.store(key, text.size(), expire_ms);
}

SparseBitmap::SparseBitmap(Call& call)
    : call_(&call), patch_bytes_(StringSizes::patch_bytes(StringSizes(call.ctx.rows).chunk_bytes())) {}

SparseBitmap SparseBitmap::read(Call& call, std::string_view key) {
  SparseBitmap bitmap(call);
  KeyAccess string(call.ctx, key);
  if (const KeyState state = string.load(); state != KeyState::kFound) {
    call.record_read_result(state);
    return bitmap;
  }
  if (!call.spend(WorkBudget::of_scanned(string.chunked() ? string.layout().stored_bytes_max() : string.text_size())))
    return bitmap;
  const auto add = [&bitmap](uint64_t offset, std::string_view bytes) { bitmap.add(offset, bytes); };
  call.record_read_result(string.visit_part(0, string.text_size(), add));
  bitmap.finish();
  return bitmap;
}

void SparseBitmap::append_patch(std::vector<Patch>& patches, uint64_t number, std::string_view bytes) const {
  if (!call_->ok()) return;
  std::string row = pack_patch(bytes);
  if (!row.empty() && call_->reserve_memory(row.size())) patches.push_back({number, std::move(row)});
}

void SparseBitmap::add(uint64_t offset, std::string_view bytes) {
  while (!bytes.empty()) {
    if (offset / patch_bytes_ != open_number_) finish();
    open_number_ = offset / patch_bytes_;
    open_bytes_.resize(offset % patch_bytes_);
    const std::string_view part = bytes.substr(0, patch_bytes_ - open_bytes_.size());
    open_bytes_ += without_trailing_zeros(part);
    bytes.remove_prefix(part.size());
    offset += part.size();
  }
}

void SparseBitmap::finish() {
  append_patch(patches_, open_number_, open_bytes_);
  open_bytes_.clear();
}

void SparseBitmap::unpack_to_whole_words(const Patch& patch, std::string& bytes) const {
  const bool is_valid = unpack_patch(patch.row, patch_bytes_, bytes);
  CAIRN_ASSERT(is_valid);
  bytes.resize(pieces_for(patch_bytes_, sizeof(uint64_t)) * sizeof(uint64_t));
}

void SparseBitmap::combine_with(const SparseBitmap& other, Combine combine) {
  // A patch that only one side has stays as it is, or becomes zero.
  const bool keeps_own = combine(1, 0) != 0, keeps_other = combine(0, 1) != 0;
  std::vector<Patch> combined;
  std::string own_bytes, other_bytes;
  auto own = patches_.begin();
  auto theirs = other.patches_.begin();
  while ((own != patches_.end() || theirs != other.patches_.end()) && call_->spend(1) && call_->ok()) {
    if (theirs == other.patches_.end() || (own != patches_.end() && own->number < theirs->number)) {
      if (keeps_own) combined.push_back(std::move(*own));
      ++own;
    } else if (own == patches_.end() || theirs->number < own->number) {
      if (keeps_other && call_->reserve_memory(theirs->row.size())) combined.push_back(*theirs);
      ++theirs;
    } else {
      unpack_to_whole_words(*own, own_bytes);
      unpack_to_whole_words(*theirs++, other_bytes);
      for (size_t at = 0; at < own_bytes.size(); at += sizeof(uint64_t))
        write_fixed(&own_bytes[at],
                    combine(get_fixed<uint64_t>(&own_bytes[at]), get_fixed<uint64_t>(&other_bytes[at])));
      append_patch(combined, own++->number, own_bytes);
    }
  }
  patches_ = std::move(combined);
}

void SparseBitmap::invert(uint64_t length) {
  if (!call_->spend(WorkBudget::of_scanned(length))) return;
  std::vector<Patch> inverted;
  std::string bytes;
  auto own = patches_.begin();
  for (uint64_t number = 0; number * patch_bytes_ < length && call_->ok(); ++number) {
    bytes.clear();
    if (own != patches_.end() && own->number == number) unpack_to_whole_words(*own++, bytes);
    bytes.resize(std::min<uint64_t>(patch_bytes_, length - (number * patch_bytes_)));
    for (char& byte : bytes) byte = static_cast<char>(~byte);
    append_patch(inverted, number, bytes);
  }
  patches_ = std::move(inverted);
}

void SparseBitmap::store(KeyAccess& key, uint64_t length, uint64_t expire_ms) const {
  RowView& rows = call_->ctx.rows;
  StringLayout layout{.version = rows.next_version(key.key_prefix()),
                      .length = length,
                      .chunk_bytes = StringSizes(rows).chunk_bytes(),
                      .base_length = 0,
                      .patch_bytes = patch_bytes_,
                      .patches = static_cast<uint32_t>(patches_.size()),
                      .has_overlays = true};
  mark_key(call_->ctx, key.key_prefix());
  StringRows stored(rows, key.key_prefix(), layout);
  std::string plain;
  for (auto patch = patches_.begin(); patch != patches_.end() && call_->ok(); ++patch) {
    std::string_view row = patch->row;
    if (length <= kStringBytesMax) {
      unpack_to_whole_words(*patch, plain);
      row = without_trailing_zeros(plain);
    }
    stored.put_patch(patch->number, row);
    layout.tail_bytes += static_cast<uint32_t>(row.size());
    call_->wrote_row();
  }
  std::string& meta_row = value_scratch();
  layout.append_meta_row(meta_row, expire_ms);
  key.put_meta(meta_row);
}

}  // namespace cairn::server
