#include "server/commands/rows/string_rows.h"

#include <vector>

#include "base/codec.h"
#include "sharding/key_encoding.h"
#include "storage/rows/row_page.h"

namespace cairn::server {
namespace {
constexpr uint64_t kPatchLookupsMax = 4;  // Most patches are absent, so a scan pays sooner than for chunks.
constexpr uint64_t kPatchesInWindow = 256;
constexpr uint64_t kCopiedBytesMax = 16U << 10U;

// Calls `piece` with the part of `bytes` that lies in [from, to). `bytes` begins at the offset `at`.
void visit_overlapping_bytes(uint64_t from, uint64_t to, uint64_t at, std::string_view bytes, const PieceVisit& piece) {
  const uint64_t start = std::max(from, at), end = std::min(to, at + bytes.size());
  if (start < end) piece(start, bytes.substr(start - at, end - start));
}

KeyState first_failure(KeyState a, KeyState b) { return a != KeyState::kFound ? a : b; }
}  // namespace

StringRows::StringRows(RowView& rows, std::string_view key_prefix, const StringLayout& layout)
    : rows_(rows), layout_(layout) {
  row_key_.reserve(key_prefix.size() + 1 + sizeof layout.version + sizeof(uint32_t));
  sharding::append_chunk_prefix(row_key_, key_prefix, layout.version);
  prefix_bytes_ = row_key_.size();
}

std::string_view StringRows::row_key(uint64_t number) {
  row_key_.resize(prefix_bytes_);
  put_big_u32(row_key_, static_cast<uint32_t>(number));
  return row_key_;
}

uint64_t StringRows::chunk_size(uint64_t number) const {
  return std::min<uint64_t>(layout_.chunk_bytes, layout_.base_length - number * layout_.chunk_bytes);
}

uint64_t StringRows::patch_size(uint64_t number) const {
  return std::min<uint64_t>(layout_.patch_bytes, layout_.length - number * layout_.patch_bytes);
}

uint64_t StringRows::max_patch_count() const {
  return layout_.patches == 0 ? 0 : pieces_for(layout_.length, layout_.patch_bytes);
}

KeyState StringRows::read_chunk(uint64_t number, std::string_view& bytes) {
  const RowResult row = rows_.get(row_key(number));
  if (row.state == RowState::kNeedsRows) return KeyState::kNeedsRows;
  bytes = row.value;
  return bytes.size() == chunk_size(number) ? KeyState::kFound : KeyState::kCorrupt;
}

KeyState StringRows::read_patch(uint64_t number, std::string_view& bytes, size_t& row_bytes) {
  if (number >= max_patch_count()) return KeyState::kAbsent;
  const RowResult row = rows_.get(patch_key(number));
  if (row.state != RowState::kFound) return row.state == RowState::kAbsent ? KeyState::kAbsent : KeyState::kNeedsRows;
  bytes = row.value;
  row_bytes = bytes.size();
  if (!is_packed_patch(bytes)) return bytes.size() <= patch_size(number) ? KeyState::kFound : KeyState::kCorrupt;
  std::string plain;
  if (!unpack_patch(row.value, patch_size(number), plain)) return KeyState::kCorrupt;
  bytes = rows_.keep(std::move(plain));
  return KeyState::kFound;
}

// All missing rows are asked for together.
KeyState StringRows::look_up_rows(uint64_t first, uint64_t end, const NumberedVisit& row) {
  KeyState state = KeyState::kFound;
  for (uint64_t number = first; number < end; ++number) {
    const RowResult found = rows_.get(row_key(number));
    if (found.state == RowState::kNeedsRows) state = KeyState::kNeedsRows;
    if (state == KeyState::kFound && found.state == RowState::kFound && !row(number, found.value))
      return KeyState::kCorrupt;
  }
  return state;
}

KeyState StringRows::scan_rows(uint64_t first, uint64_t end, const NumberedVisit& row) {
  storage::RowPage page{.prefix = std::string(prefix()), .start_after = {}};
  if (first != 0 || end != layout_.chunks() || layout_.patches != 0) {
    page.start_after = row_key(first);
    page.start_included = true;
    page.bound = row_key(end);
    // Without a limit on its rows, the fetch of a page reserves the memory for a large one.
    page.bytes_max = kBitmapBytesMax / 4;
    const uint64_t row_bytes = first >= kOverlayNumberBit ? layout_.patch_bytes : layout_.chunk_bytes;
    if (std::min((end - first) * row_bytes, layout_.stored_bytes_max()) <= (1U << 20U)) page.rows_max = end - first + 1;
  }
  bool valid = true;
  const auto see = [&](std::string_view key, std::string_view bytes) {
    if (key.size() != prefix_bytes_ + sizeof(uint32_t)) return valid = false;
    const uint64_t number = get_big_u32(&key[prefix_bytes_]);
    return valid = number >= first && number < end && row(number, bytes);
  };
  for (RowView::PageEnd reached; valid && !reached.complete; page.start_included = false) {
    if (rows_.page(page, see, reached) == RowState::kNeedsRows) return KeyState::kNeedsRows;
    page.start_after = reached.reached;
  }
  return valid ? KeyState::kFound : KeyState::kCorrupt;
}

// Visits the bytes [from, to) of the base, as far as it has them.
KeyState StringRows::visit_chunks(uint64_t from, uint64_t to, const PieceVisit& piece) {
  to = std::min(to, layout_.base_length);
  if (from >= to) return KeyState::kFound;
  const uint64_t first = from / layout_.chunk_bytes, end = pieces_for(to, layout_.chunk_bytes);
  uint64_t next = first;
  const auto see = [&](uint64_t number, std::string_view bytes) {
    if (number != next++ || bytes.size() != chunk_size(number)) return false;
    visit_overlapping_bytes(from, to, number * layout_.chunk_bytes, bytes, piece);
    return true;
  };
  // On a background thread a lookup copies its row, and a scan does not.
  const bool looks_up = end - first <= kFewRows && (rows_.bulk == nullptr || layout_.base_length <= kCopiedBytesMax);
  const KeyState state = looks_up ? look_up_rows(first, end, std::ref(see)) : scan_rows(first, end, std::ref(see));
  return state == KeyState::kFound && next != end ? KeyState::kCorrupt : state;
}

// Visits the whole patches that overlap [from, to), also empty ones. All of them lie within the base, where each is one
// piece, or all lie behind it.
KeyState StringRows::visit_patches(uint64_t from, uint64_t to, const PieceVisit& piece) {
  if (from >= to) return KeyState::kFound;
  const uint64_t first_patch = from / layout_.patch_bytes, first = layout_.row_number_of_patch(first_patch);
  const uint64_t end = first + pieces_for(to, layout_.patch_bytes) - first_patch;
  const auto see = [&](uint64_t row_number, std::string_view row) {
    const uint64_t number = first_patch + row_number - first;
    if (is_packed_patch(row) && number < layout_.patches_of_base()) return false;
    ++patches_seen_;
    const auto show = [&](uint64_t at, std::string_view run) { piece((number * layout_.patch_bytes) + at, run); };
    return visit_patch_runs(row, patch_size(number), std::ref(show));
  };
  return end - first <= kPatchLookupsMax ? look_up_rows(first, end, std::ref(see))
                                         : scan_rows(first, end, std::ref(see));
}

// A view runs one scan at a time, so the patches are copied before the chunks are read.
KeyState StringRows::visit_patched_chunks(uint64_t from, uint64_t to, const PieceVisit& piece) {
  std::vector<std::pair<uint64_t, std::string>> patches;
  const KeyState state = visit_patches(from, to, [&](uint64_t at, auto bytes) { patches.emplace_back(at, bytes); });
  auto next = patches.begin();
  uint64_t done = from;
  const auto show_patch = [&] {
    visit_overlapping_bytes(done, to, next->first, next->second, piece);
    done = next++->first + layout_.patch_bytes;
  };
  while (next != patches.end() && next->first <= done) show_patch();  // The chunks below these are not read.
  const auto show_chunk = [&](uint64_t at, std::string_view bytes) {
    while (next != patches.end() && next->first < at + bytes.size()) {
      visit_overlapping_bytes(done, next->first, at, bytes, piece);
      show_patch();
    }
    visit_overlapping_bytes(done, to, at, bytes, piece);
  };
  return first_failure(state, visit_chunks(done, to, std::ref(show_chunk)));
}

KeyState StringRows::visit(uint64_t offset, uint64_t size, const PieceVisit& piece) {
  if (layout_.version == kChunksToCome) return KeyState::kNeedsRows;
  const uint64_t end = offset + size;
  if (layout_.patches == 0) return visit_chunks(offset, end, piece);
  patches_seen_ = 0;
  const uint64_t base_end = std::clamp(layout_.patches_of_base() * layout_.patch_bytes, offset, end);
  const auto show = [&](uint64_t at, std::string_view bytes) {
    visit_overlapping_bytes(offset, end, at, bytes, piece);
  };
  // A background thread reads without restarts, so it can take few patches at a time. Their copies then stay in the
  // CPU's cache.
  const uint64_t window = rows_.bulk != nullptr ? kPatchesInWindow * layout_.patch_bytes : base_end;
  if (!rows_.take_memory(std::min({window, base_end - offset, layout_.stored_bytes_max() - layout_.base_length})))
    return KeyState::kNeedsRows;
  KeyState state = KeyState::kFound;
  for (uint64_t from = offset, to = 0; from < base_end && state == KeyState::kFound; from = to) {
    to = std::min(from - (from % window) + window, base_end);
    state = visit_patched_chunks(from, to, piece);
  }
  state = first_failure(state, visit_patches(base_end, end, std::ref(show)));
  const bool lacks_patches = size == layout_.length && patches_seen_ != layout_.patches;
  return state == KeyState::kFound && lacks_patches ? KeyState::kCorrupt : state;
}

// A command on very many keys falls back to prefix deletions, so that it still fits into its log entry.
bool StringRows::are_few() const {
  constexpr uint32_t kShareOfEntry = 16, kWrittenRowsMax = 30'000;
  const uint64_t count = layout_.chunks() + max_patch_count();
  return layout_.version != kChunksToCome && count <= kFewRows &&
         rows_.written().count + count <= std::min(rows_.entry_rows_max / kShareOfEntry, kWrittenRowsMax);
}

void StringRows::remove_from(uint64_t first_chunk) {
  for (uint64_t number = first_chunk; number < layout_.chunks(); ++number) rows_.remove(row_key(number));
  for (uint64_t number = 0; number < max_patch_count(); ++number) remove_patch(number);
}

void StringRows::remove_all() { are_few() ? remove_from(0) : rows_.remove_prefix(prefix()); }

}  // namespace cairn::server
