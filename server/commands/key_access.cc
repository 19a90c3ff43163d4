#include "server/commands/key_access.h"

#include <algorithm>

#include "base/assert.h"
#include "base/codec.h"
#include "base/key_place.h"
#include "server/commands/field_expiries.h"
#include "server/commands/rows/string_rows.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"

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

KeyState read_chunks(EvalContext& ctx, std::string_view prefix, uint64_t length, std::string_view& text) {
  if (!ctx.rows.take_memory(length)) return KeyState::kNeedsRows;
  std::string bytes;
  bytes.reserve(length);
  uint64_t seen = 0;
  const RowState scanned = ctx.rows.scan(prefix, [&](std::string_view, std::string_view chunk) {
    seen += chunk.size();
    if (seen <= length) bytes.append(chunk);
    return seen <= length;
  });
  if (scanned == RowState::kNeedsRows) return KeyState::kNeedsRows;
  if (seen != length) return KeyState::kCorrupt;
  text = ctx.rows.keep(std::move(bytes));
  return KeyState::kFound;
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

// Thousands of fields may share a deadline, and their deletion takes many log entries. A due field is deleted before it
// counts as absent, because a later leader with a slower clock would otherwise show it again.
KeyState KeyAccess::load_to_read_fields(Argv names) {
  const KeyState state = load_expiring(0);
  if (state != KeyState::kFound || !has_due_fields(ctx_, meta_)) return state;
  bool needs_rows = false, names_due_field = false;
  for (const std::string_view name : names) {
    const std::optional<uint64_t> expiry_ms = FieldExpiries(ctx_, *this).find_expiry_ms(name);
    needs_rows = needs_rows || !expiry_ms;
    names_due_field = names_due_field || (expiry_ms && *expiry_ms != 0 && *expiry_ms <= ctx_.rows.expired_by_ms());
  }
  if (needs_rows) return KeyState::kNeedsRows;
  if (!names_due_field) return state;
  const Asking counted_already(ctx_, false);
  return load();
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
  if (!has_due_fields(ctx_, meta_) || fields_max == 0) return KeyState::kFound;
  if (!FieldExpiries(ctx_, *this).delete_due(fields_max)) return KeyState::kNeedsRows;
  return found_ ? peek() : missed();
}

KeyState KeyAccess::missed() {
  new_ = true;
  if (ctx_.asking) notify(ctx_, kKeyMissEvent, "keymiss", user_key_);
  return KeyState::kAbsent;
}

StringLayout KeyAccess::layout() const {
  const std::optional<StringLayout> decoded = StringLayout::decode(meta_.payload);
  CAIRN_ASSERT(chunked() && decoded);
  return *decoded;
}

KeyState KeyAccess::visit_part(size_t offset, size_t size, const PieceVisit& piece) {
  if (chunked()) return StringRows(ctx_.rows, key_prefix(), layout()).visit(offset, size, piece);
  if (size != 0) piece(offset, meta_.payload.substr(offset, size));
  return KeyState::kFound;
}

// Only bitmaps are so long. They are read in the background.
KeyState KeyAccess::admit_long_read(size_t size) {
  if (size <= kStringBytesMax) return KeyState::kFound;
  if (size > kReadStringBytesMax) return KeyState::kTooLong;
  return ctx_.rows.work.expect(WorkBudget::kBackground) ? KeyState::kFound : KeyState::kNeedsRows;
}

KeyState KeyAccess::append_part(size_t offset, size_t size, std::string& out) {
  if (const KeyState state = admit_long_read(size); state != KeyState::kFound) return state;
  const size_t start = out.size();
  out.reserve(start + size + 2);  // The end of a bulk string may follow.
  const auto append = [&](uint64_t at, std::string_view piece) {
    out.resize(start + at - offset);
    out.append(piece);
  };
  const KeyState state = visit_part(offset, size, std::ref(append));
  out.resize(state == KeyState::kFound ? start + size : start);
  return state;
}

KeyState KeyAccess::write_text() {
  RespWriter& reply = ctx_.reply;
  if (!chunked()) {
    reply.bulk(meta_.payload);
    return KeyState::kFound;
  }
  if (const KeyState state = admit_long_read(text_size()); state != KeyState::kFound) return state;
  const size_t start = reply.size();
  if (WorkMemory* memory = ctx_.rows.work_memory; memory != nullptr && !memory->set_reply(start + text_size()))
    return KeyState::kNeedsRows;
  reply.begin_bulk(text_size());
  const KeyState state = append_part(0, text_size(), reply.buffer());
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
  if (const KeyState state = admit_long_read(size); state != KeyState::kFound) return state;
  if (!ctx_.rows.take_memory(size)) return KeyState::kNeedsRows;
  std::string text;
  const KeyState state = append_part(offset, size, text);
  if (state == KeyState::kFound) part = ctx_.rows.keep(std::move(text));
  return state;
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

// drop_rows() needs the layout of a string after its meta row has been written.
void KeyAccess::keep_layout() {
  if (chunked()) meta_.payload = ctx_.rows.keep(std::string(meta_.payload));
}

void KeyAccess::drop_rows() {
  if (!found_ || !meta_.has_more_rows()) return;
  chunked() ? StringRows(ctx_.rows, key_prefix(), layout()).remove_all() : ctx_.rows.remove_prefix(rows_prefix());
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
  keep_layout();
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

// CAIRN.RANGE takes the values of a page of keys from their meta rows, and needs a request for each other value.
bool KeyAccess::may_store_apart() const { return !is_ordered(ctx_.keyspace) && !is_compound(ctx_.keyspace); }

// The chunks share the log entry of their command. They take the place of the old ones if those are few.
void KeyAccess::put_apart(std::string_view text, uint64_t expire_ms) {
  StringLayout next{.length = text.size(), .chunk_bytes = StringSizes(ctx_.rows).chunk_bytes()};
  std::optional<StringRows> old;
  if (chunked()) old.emplace(ctx_.rows, key_prefix(), layout());
  const bool in_place = old && old->are_few();
  next.version = in_place ? meta_.version : ctx_.rows.next_version(key_prefix());
  StringRows rows(ctx_.rows, key_prefix(), next);
  for (uint64_t number = 0; number < next.chunks(); ++number)
    rows.put_chunk(number, text.substr(number * next.chunk_bytes, next.chunk_bytes));
  std::string& value = cleared(scratch().own_value);
  next.append_meta_row(value, expire_ms);
  put_meta(value);
  if (in_place) return old->remove_from(next.chunks());
  drop_rows();
  mark_key(ctx_, key_prefix());
}

void KeyAccess::put_string(std::string_view head, std::string_view tail, uint64_t expire_ms) {
  std::string& value = cleared(scratch().own_value);
  const size_t size = head.size() + tail.size();
  const StringSizes sizes(ctx_.rows);
  keep_layout();
  if (size > sizes.entry_max) {
    const ChunksWritten chunks = ctx_.rows.write_chunks(key_prefix(), 0, head, tail);
    append_chunked_meta(value, expire_ms, chunks.version, size, chunks.chunk_bytes);
  } else if (size > sizes.written_inline_max() && sizes.enabled && may_store_apart()) {
    return put_apart(tail.empty() ? head : ctx_.rows.keep(std::string(head).append(tail)), expire_ms);
  } else {
    append_meta_header(value, Encoding::kString, expire_ms);
    put_raw(value, head);
    if (!tail.empty()) put_raw(value, tail);
  }
  put_meta(value);
  drop_rows();
  if (size > sizes.entry_max) mark_key(ctx_, key_prefix());
}

void KeyAccess::set_expiry(uint64_t expire_ms) {
  const StringSizes sizes(ctx_.rows);
  if (meta_.encoding == Encoding::kString && text_size() > sizes.changed_inline_max() && sizes.enabled &&
      may_store_apart())
    return put_apart(meta_.payload, expire_ms);
  std::string& value = cleared(scratch().own_value);
  append_meta_header(value, meta_.encoding, expire_ms, meta_.long_values);
  value.append(meta_.payload);
  ctx_.rows.put(meta_key_, value);
}

std::string_view KeyAccess::element_key(uint64_t version, std::string_view field) {
  std::string& key = cleared(scratch().element_key);
  sharding::append_element_key(key, ctx_.keyspace, slot_, user_key_, version, field);
  return key;
}

}  // namespace cairn::server
