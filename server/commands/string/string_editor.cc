#include "server/commands/string/string_editor.h"

#include <algorithm>

#include "base/assert.h"
#include "server/commands/rows/string_rows.h"
#include "server/commands/transaction.h"

namespace cairn::server {

// A change that is too large for a shared log entry writes the string anew, since those chunks go ahead of the command.
StringEditor::Pages StringEditor::choose_write_granularity(uint64_t written_bytes) const {
  const StringSizes sizes(ctx_.rows);
  if (length_ > kStringBytesMax) return Pages::kPatches;
  if (!key_.chunked()) {
    const bool leaves_meta_row = sizes.enabled && written_bytes != 0 && length_ > sizes.changed_inline_max();
    return leaves_meta_row && key_.text_size() + written_bytes <= sizes.entry_max ? Pages::kPatches : Pages::kWhole;
  }
  if (written_bytes != 0 && counts_patches_twice()) return Pages::kWhole;
  return written_bytes <= sizes.entry_max ? Pages::kPatches : Pages::kWhole;
}

// An old string without overlays counts its base and its patches until it is written anew.
bool StringEditor::counts_patches_twice() const {
  return ctx_.rows.cache.limited && !layout_.has_overlays &&
         layout_.stored_bytes_max() > layout_.length + layout_.patch_bytes;
}

// The patches of a shorter string always fit into a log entry, and are cheaper to change in their plain form.
bool StringEditor::packs_patches() const { return length_ > kStringBytesMax; }

// Judges by an upper bound of the packed patches. Requires: the pages are read.
bool StringEditor::fits_log_entry(std::span<const ByteRange> ranges) const {
  constexpr uint64_t kRowOverheadBytes = 24, kRunOverheadBytes = 8;
  uint64_t bytes = 0;
  for (const Page& page : pages_)
    bytes += key_.meta_key().size() + kRowOverheadBytes + (page.has_patch ? page.patch_row_bytes : page.stored.size());
  for (const ByteRange& range : ranges) bytes += range.size + kRunOverheadBytes;
  return bytes <= kSharedEntryMax.bytes;
}

void StringEditor::update_layout_for_edit() {
  if (!key_.chunked()) layout_.chunk_bytes = StringSizes(ctx_.rows).chunk_bytes();
  if (!layout_.patched()) {
    layout_.patch_bytes = StringSizes::patch_bytes(layout_.chunk_bytes);
    layout_.has_overlays = true;
  }
  layout_.histogram = {};
  page_bytes_ = layout_.patch_bytes;
}

void StringEditor::collect_affected_pages(std::span<const ByteRange> ranges) {
  const auto add = [&](uint64_t from, uint64_t to) {
    for (uint64_t number = from / page_bytes_; from < to && number * page_bytes_ < to; ++number) {
      if (pages_.empty() || pages_.back().number != number) pages_.push_back({.number = number});
    }
  };
  if (!key_.chunked()) add(0, key_.text_size());
  for (const ByteRange& range : ranges) add(range.offset, std::min(range.offset + range.size, length_));
  std::ranges::sort(pages_, {}, &Page::number);
  pages_.erase(std::ranges::unique(pages_, {}, &Page::number).begin(), pages_.end());
}

// All missing rows are asked for together, and each chunk is looked up once.
KeyState StringEditor::read_pages() {
  if (!key_.chunked()) {
    const std::string_view text = key_.meta().payload;
    for (Page& page : pages_) page.stored = text.substr(std::min(page.number * page_bytes_, text.size()), page_bytes_);
    return KeyState::kFound;
  }
  if (layout_.version == kChunksToCome) return KeyState::kNeedsRows;
  StringRows rows(ctx_.rows, key_.key_prefix(), layout_);
  KeyState result = KeyState::kFound, chunk_state = KeyState::kAbsent;
  uint64_t chunk_number = UINT64_MAX;
  std::string_view chunk;
  for (Page& page : pages_) {
    const uint64_t start = page.number * page_bytes_, wanted = start / layout_.chunk_bytes;
    KeyState state = rows.read_patch(page.number, page.stored, page.patch_row_bytes);
    page.has_patch = state == KeyState::kFound;
    if (state == KeyState::kAbsent && start < layout_.base_length) {
      if (std::exchange(chunk_number, wanted) != wanted) chunk_state = rows.read_chunk(wanted, chunk);
      state = chunk_state;
      if (state == KeyState::kFound) page.stored = chunk.substr(start % layout_.chunk_bytes, page_bytes_);
    }
    if (result == KeyState::kFound && state != KeyState::kAbsent) result = state;
  }
  return result;
}

Answered StringEditor::load_whole_string(bool writes) {
  kind_ = Pages::kWhole;
  if (writes && !ctx_.rows.take_memory(length_)) return EvalStatus::kNeedsRows;
  return go_on(ctx_, key_.read_text(whole_));
}

Answered StringEditor::load(std::span<const ByteRange> ranges) {
  length_ = key_.text_size();
  uint64_t written_bytes = 0;
  for (const ByteRange& range : ranges) {
    if (!range.written) continue;
    length_ = std::max(length_, range.offset + range.size);
    written_bytes += range.size;
  }
  CAIRN_ASSERT(length_ <= kBitmapBytesMax);
  if (key_.chunked()) layout_ = key_.layout();
  kind_ = choose_write_granularity(written_bytes);
  if (kind_ == Pages::kWhole) return load_whole_string(written_bytes != 0);
  update_layout_for_edit();
  collect_affected_pages(ranges);
  const uint64_t bytes = pages_.size() * (page_bytes_ + key_.meta_key().size());
  const bool may_be_too_large = written_bytes != 0 && bytes > kSharedEntryMax.bytes;
  if (may_be_too_large && !packs_patches())
    return length_ <= kStringBytesMax ? load_whole_string(true) : fail(ctx_, kTooManyPatches);
  if (pages_.size() > 2 && !(ctx_.rows.work.spend(WorkBudget::of_scanned(bytes)) && ctx_.rows.take_memory(bytes)))
    return EvalStatus::kNeedsRows;
  if (const Answered answered = go_on(ctx_, read_pages())) return answered;
  return may_be_too_large && !fits_log_entry(ranges) ? fail(ctx_, kTooManyPatches) : Answered();
}

StringEditor::Page& StringEditor::page_at(uint64_t offset) {
  const auto page = std::ranges::lower_bound(pages_, offset / page_bytes_, {}, &Page::number);
  CAIRN_ASSERT_MSG(page != pages_.end() && page->number == offset / page_bytes_, "the byte is in no loaded range");
  return *page;
}

std::string& StringEditor::mutable_page_bytes(Page& page) const {
  if (page.changed.empty()) {
    page.changed.resize(std::min(page_bytes_, length_ - page.number * page_bytes_));
    page.stored.copy(page.changed.data(), page.changed.size());
  }
  return page.changed;
}

char StringEditor::byte_at(uint64_t offset) {
  std::string_view bytes = whole_;
  if (kind_ != Pages::kWhole && offset < length_) {
    const Page& page = page_at(offset);
    bytes = page.changed.empty() ? page.stored : page.changed;
    offset %= page_bytes_;
  }
  return offset < bytes.size() ? bytes[offset] : '\0';
}

void StringEditor::write(uint64_t offset, std::string_view bytes) {
  CAIRN_ASSERT(offset + bytes.size() <= length_);
  if (kind_ == Pages::kWhole) {
    if (whole_copy_ == nullptr) {
      whole_copy_ = &value_scratch();
      whole_copy_->reserve(length_);
      whole_copy_->assign(whole_).resize(length_);
      whole_ = *whole_copy_;
    }
    bytes.copy(whole_copy_->data() + offset, bytes.size());
    return;
  }
  while (!bytes.empty()) {
    const uint64_t within = offset % page_bytes_;
    const size_t copied = bytes.copy(mutable_page_bytes(page_at(offset)).data() + within, page_bytes_ - within);
    bytes.remove_prefix(copied);
    offset += copied;
  }
}

// Behind the base, a patch of zeros needs no row.
void StringEditor::save_patch(StringRows& rows, Page& page) {
  const std::string_view bytes = without_trailing_zeros(mutable_page_bytes(page));
  const bool is_behind_base = page.number >= layout_.patches_of_base();
  const std::string packed = is_behind_base && packs_patches() ? pack_patch(bytes) : "";
  const std::string_view row = packed.empty() ? bytes : packed;
  if (is_behind_base) layout_.tail_bytes += static_cast<uint32_t>(row.size() - page.patch_row_bytes);
  if (!row.empty() || (!is_behind_base && !page.stored.empty())) {
    rows.put_patch(page.number, row);
    layout_.patches += page.has_patch ? 0 : 1;
  } else if (is_behind_base && page.has_patch) {
    rows.remove_patch(page.number);
    --layout_.patches;
  }
}

void StringEditor::save() {
  if (kind_ == Pages::kWhole) {
    write(0, {});
    return key_.put_string(whole_, {}, key_.meta().expire_ms);
  }
  if (!key_.chunked()) {
    layout_.version = ctx_.rows.next_version(key_.key_prefix());
    mark_key(ctx_, key_.key_prefix());
  }
  StringRows rows(ctx_.rows, key_.key_prefix(), layout_);
  for (Page& page : pages_) {
    if (!page.changed.empty() || !key_.chunked()) save_patch(rows, page);
  }
  layout_.length = length_;
  std::string& row = value_scratch();
  layout_.append_meta_row(row, key_.meta().expire_ms);
  key_.put_meta(row);  // It follows the chunks, because it says that they belong to a string.
}

}  // namespace cairn::server
