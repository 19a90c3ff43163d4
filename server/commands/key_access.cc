#include "server/commands/key_access.h"

#include <algorithm>

#include "base/codec.h"
#include "server/commands/field_expiries.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"
#include "storage/rows/row_page.h"

namespace cairn::server {
namespace {
// A rare huge value does not keep its memory for ever.
constexpr size_t kScratchKept = 1024 * 1024;

struct Scratch {
  std::string meta_key;
  std::string element_key;
  std::string own_value;  // of put_string and set_expiry
  std::string value;      // of evaluators
};
Scratch& scratch() {
  static thread_local Scratch memory;
  return memory;
}
[[gnu::always_inline]] inline std::string& cleared(std::string& memory) {
  memory.clear();
  if (memory.capacity() > kScratchKept) memory.shrink_to_fit();
  return memory;
}
std::string_view mark_row(std::string_view key_prefix) {
  std::string& row = cleared(scratch().element_key);
  write_fixed(write_raw(extend(row, key_prefix.size() + 1), key_prefix), sharding::RowKind::kMark);
  return row;
}
}  // namespace

void mark_key(EvalContext& ctx, std::string_view key_prefix) {
  if (ctx.rows.has_marks(key_prefix)) ctx.rows.put(mark_row(key_prefix), {});
}

bool KeyAccess::unmarked() {
  return ctx_.rows.has_marks(key_prefix()) && ctx_.rows.get(mark_row(key_prefix())).state == RowState::kAbsent;
}

std::string& value_scratch() { return cleared(scratch().value); }

void release_large_scratch() {
  auto& [meta_key, element_key, own_value, value] = scratch();
  for (std::string* memory : {&meta_key, &element_key, &own_value, &value}) (void)cleared(*memory);
}

std::string& editable_copy(const KeyAccess& key, size_t bytes_min) {
  std::string& value = value_scratch();
  value.reserve(std::max(bytes_min, key.meta().payload.size()));
  value.assign(key.meta().payload);
  if (value.size() < bytes_min) value.resize(bytes_min, '\0');
  return value;
}

KeyState visit_chunks(EvalContext& ctx, std::string_view prefix, uint64_t length,
                      const std::function<void(std::string_view piece)>& piece) {
  uint64_t bytes = 0;
  const RowState scanned = ctx.rows.scan(prefix, [&](std::string_view, std::string_view chunk) {
    bytes += chunk.size();
    if (bytes <= length) piece(chunk);
    return bytes <= length;
  });
  if (scanned == RowState::kNeedsRows) return KeyState::kNeedsRows;
  return bytes == length ? KeyState::kFound : KeyState::kCorrupt;
}

KeyState read_chunks(EvalContext& ctx, std::string_view prefix, uint64_t length, std::string_view& text) {
  if (!ctx.rows.take_memory(length)) return KeyState::kNeedsRows;
  std::string bytes;
  bytes.reserve(length);
  const KeyState state = visit_chunks(ctx, prefix, length, [&](std::string_view piece) { bytes.append(piece); });
  if (state == KeyState::kFound) text = ctx.rows.keep(std::move(bytes));
  return state;
}

KeyAccess::KeyAccess(EvalContext& ctx, std::string_view user_key, uint16_t slot)
    : ctx_(ctx), user_key_(user_key), slot_(slot), meta_key_(cleared(scratch().meta_key)) {
  sharding::append_meta_key(meta_key_, ctx.keyspace, slot, user_key);
}

KeyAccess::KeyAccess(EvalContext& ctx, std::string_view user_key)
    : KeyAccess(ctx, user_key, sharding::key_slot(user_key)) {}

KeyState KeyAccess::load() {
  KeyState state = load_expiring(kFieldsExpiredAtOnce);
  while (state == KeyState::kFound && has_due_fields(ctx_, meta_)) {
    const bool deferred =
        ctx_.rows.import == 0 && ctx_.rows.leader != nullptr && ctx_.rows.leader->defer_expiry(meta_key_);
    state = deferred ? KeyState::kNeedsRows : load_expiring(kFieldsExpiredAtOnce);
  }
  return state;
}

KeyState KeyAccess::peek() {
  const RowResult row = ctx_.rows.get(meta_key_);
  if (row.state != RowState::kFound) return row.state == RowState::kAbsent ? KeyState::kAbsent : KeyState::kNeedsRows;
  if (!decode_meta_row(row.value, meta_)) return KeyState::kCorrupt;
  found_ = !meta_.is_due(ctx_.rows.expired_by_ms());
  return found_ ? KeyState::kFound : KeyState::kAbsent;
}

KeyState KeyAccess::load_expiring(size_t fields_max) {
  const RowResult row = ctx_.rows.get(meta_key_);
  if (row.state == RowState::kNeedsRows) return KeyState::kNeedsRows;
  loaded_ = true;
  KeyLookups ignored;
  KeyLookups& lookups = ctx_.lookups != nullptr ? *ctx_.lookups : ignored;
  if (ctx_.asking) ++(row.state == RowState::kAbsent ? lookups.misses : lookups.hits);
  if (row.state == RowState::kAbsent) return missed();
  if (!decode_meta_row(row.value, meta_)) return KeyState::kCorrupt;
  found_ = true;
  new_ = false;
  if (meta_.is_due(ctx_.rows.expired_by_ms())) {
    ++lookups.expired;
    if (ctx_.asking) {
      --lookups.hits;
      ++lookups.misses;
    }
    drop();
    notify(ctx_, kExpiredEvent, "expired", user_key_);
    return missed();
  }
  if (!has_due_fields(ctx_, meta_)) return KeyState::kFound;
  if (!FieldExpiries(ctx_, *this).delete_due(fields_max)) return KeyState::kNeedsRows;
  return found_ ? peek() : missed();
}

KeyState KeyAccess::missed() {
  new_ = true;
  if (ctx_.asking) notify(ctx_, kKeyMissEvent, "keymiss", user_key_);
  return KeyState::kAbsent;
}

KeyState KeyAccess::load_text() {
  const KeyState state = load();
  if (!chunked()) return state;
  if (meta_.version == kChunksToCome) return KeyState::kNeedsRows;
  return read_chunks(ctx_, rows_prefix(), meta_.count, meta_.payload);
}

KeyState KeyAccess::visit_text(const std::function<void(std::string_view piece)>& piece) {
  if (!chunked()) {
    piece(meta_.payload);
    return KeyState::kFound;
  }
  if (meta_.version == kChunksToCome) return KeyState::kNeedsRows;
  return visit_chunks(ctx_, rows_prefix(), meta_.count, piece);
}

KeyState KeyAccess::write_text() {
  RespWriter& reply = ctx_.reply;
  if (!chunked()) {
    reply.bulk(meta_.payload);
    return KeyState::kFound;
  }
  const size_t start = reply.size();
  if (WorkMemory* memory = ctx_.rows.work_memory; memory != nullptr && !memory->set_reply(start + text_size()))
    return KeyState::kNeedsRows;
  reply.begin_bulk(text_size());
  const KeyState state = visit_text([&](std::string_view piece) { reply.raw(piece); });
  if (state == KeyState::kFound) {
    reply.end_bulk();
  } else {
    reply.rollback(start);
  }
  return state;
}

KeyState KeyAccess::read_part(size_t offset, size_t size, std::string_view& part) {
  if (!chunked()) {
    part = meta_.payload.substr(offset, size);
    return KeyState::kFound;
  }
  if (meta_.version == kChunksToCome) return KeyState::kNeedsRows;
  if (size == 0) return KeyState::kFound;
  const auto first = static_cast<uint32_t>(offset / meta_.chunk_bytes);
  const size_t skipped = offset - size_t{first} * meta_.chunk_bytes;
  storage::RowPage page;
  page.prefix = rows_prefix();
  page.start_after = page.prefix;
  put_big_u32(page.start_after, first);
  page.start_included = true;
  page.rows_max = (skipped + size + meta_.chunk_bytes - 1) / meta_.chunk_bytes;
  if (!ctx_.rows.take_memory(size)) return KeyState::kNeedsRows;
  std::string text;
  text.reserve(page.rows_max * meta_.chunk_bytes);
  RowView::PageEnd end;
  const RowState scanned = ctx_.rows.page(
      page,
      [&](std::string_view, std::string_view chunk) {
        text.append(chunk);
        return text.size() < skipped + size;
      },
      end);
  if (scanned == RowState::kNeedsRows) return KeyState::kNeedsRows;
  if (text.size() < skipped + size) return KeyState::kCorrupt;
  part = ctx_.rows.keep(std::move(text)).substr(skipped, size);
  return KeyState::kFound;
}

bool KeyAccess::can_put_part(size_t offset, size_t size) const {
  const size_t gap = offset - std::min(offset, meta_.count);
  return chunked() && size > 0 && gap + size <= ctx_.rows.whole_bytes_max();
}

KeyState KeyAccess::put_part(size_t offset, std::string_view bytes) {
  if (offset > meta_.count) {
    bytes = ctx_.rows.keep(std::string(offset - meta_.count, '\0').append(bytes));
    offset = meta_.count;
  }
  const size_t chunk_bytes = meta_.chunk_bytes, end = offset + bytes.size(), length = std::max(meta_.count, end);
  // What stands in the first and in the last chunk before and behind the new bytes.
  const size_t start = offset / chunk_bytes * chunk_bytes;
  const size_t stop = std::min(length, (end + chunk_bytes - 1) / chunk_bytes * chunk_bytes);
  std::string_view before, behind;
  KeyState state = read_part(start, offset - start, before);
  if (state == KeyState::kFound && end < stop) state = read_part(end, stop - end, behind);
  if (state != KeyState::kFound) return state;
  std::string& chunk = cleared(scratch().own_value);
  std::string row_key(rows_prefix());
  const size_t number_at = row_key.size();
  for (size_t at = start; at < stop; at += chunk_bytes) {
    chunk.clear();
    const size_t chunk_end = std::min(at + chunk_bytes, stop);
    if (at < offset) chunk.append(before);
    const size_t from = std::max(at, offset), to = std::min(chunk_end, end);
    chunk.append(bytes.substr(from - offset, to - from));
    if (chunk_end > end) chunk.append(behind);
    row_key.resize(number_at);
    put_big_u32(row_key, static_cast<uint32_t>(at / chunk_bytes));
    ctx_.rows.put(row_key, chunk);
  }
  chunk.clear();
  append_chunked_meta(chunk, meta_.expire_ms, meta_.version, length, meta_.chunk_bytes);
  ctx_.rows.put(meta_key_, chunk);  // behind the chunks: it says that they belong to a string
  meta_.count = length;
  return KeyState::kFound;
}

std::string_view KeyAccess::rows_prefix() {
  std::string& prefix = cleared(scratch().element_key);
  if (chunked()) {
    sharding::append_chunk_prefix(prefix, key_prefix(), meta_.version);
  } else if (meta_.is_collection() || meta_.encoding == Encoding::kSeries) {
    prefix = sharding::version_prefix(key_prefix(), sharding::RowKind::kCollection, meta_.version);
  } else {
    sharding::append_element_prefix(prefix, ctx_.keyspace, slot_, user_key_, meta_.version);
  }
  return prefix;
}

void KeyAccess::drop_rows() {
  if (!found_ || !meta_.has_more_rows()) return;
  ctx_.rows.remove_prefix(rows_prefix());
  if (ctx_.rows.has_marks(key_prefix())) ctx_.rows.remove(mark_row(key_prefix()));
  if (meta_.first_due.ms != 0)
    ctx_.rows.remove_prefix(sharding::version_prefix(key_prefix(), sharding::RowKind::kCollection, meta_.version));
  if (meta_.encoding == Encoding::kSeries)
    ctx_.rows.remove_prefix(sharding::version_prefix(key_prefix(), sharding::RowKind::kBlock, meta_.version));
  if (!meta_.long_values) return;
  std::string& chunks = cleared(scratch().element_key);
  sharding::append_chunk_prefix(chunks, key_prefix(), meta_.version);
  ctx_.rows.remove_prefix(chunks);
}

void KeyAccess::drop() {
  if (loaded_ && !found_) return;
  ctx_.rows.remove(meta_key_);
  drop_rows();
  found_ = false;
  meta_ = {};
}

void KeyAccess::erase() {
  if (found_) notify(ctx_, kGenericEvent, "del", user_key_);
  drop();
}

void KeyAccess::put_meta(std::string_view value) {
  ctx_.rows.put(meta_key_, value);
  if (std::exchange(new_, false)) notify(ctx_, kNewKeyEvent, "new", user_key_);
}

void KeyAccess::put_string(std::string_view head, std::string_view tail, uint64_t expire_ms) {
  std::string& value = cleared(scratch().own_value);
  const size_t size = head.size() + tail.size();
  if (size > ctx_.rows.whole_bytes_max()) {
    const ChunksWritten chunks = ctx_.rows.write_chunks(key_prefix(), 0, head, tail);
    append_chunked_meta(value, expire_ms, chunks.version, size, chunks.chunk_bytes);
  } else {
    append_meta_header(value, Encoding::kString, expire_ms);
    put_raw(value, head);
    if (!tail.empty()) put_raw(value, tail);
  }
  put_meta(value);
  drop_rows();
  if (size > ctx_.rows.whole_bytes_max()) mark_key(ctx_, key_prefix());
}

void KeyAccess::set_expiry(uint64_t expire_ms) {
  std::string& value = cleared(scratch().own_value);
  if (chunked()) {
    append_chunked_meta(value, expire_ms, meta_.version, meta_.count, meta_.chunk_bytes);
  } else {
    append_meta_header(value, meta_.encoding, expire_ms, meta_.long_values);
    value.append(meta_.payload);
  }
  ctx_.rows.put(meta_key_, value);
}

std::string_view KeyAccess::element_key(uint64_t version, std::string_view field) {
  std::string& key = cleared(scratch().element_key);
  sharding::append_element_key(key, ctx_.keyspace, slot_, user_key_, version, field);
  return key;
}

}  // namespace cairn::server
