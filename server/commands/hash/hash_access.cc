#include "server/commands/hash/hash_access.h"

#include <algorithm>

#include "server/commands/field_expiries.h"
#include "server/commands/row_order.h"
#include "server/commands/rows/chunk_versions.h"

namespace cairn::server {
namespace {

using Field = HashField;

bool fits_inline(const RowView& rows, const Fields& fields) {
  if (fields.size() > kInlineFieldsMax) return false;
  size_t bytes = 0;
  for (const Field& field : fields) bytes += written_bytes(field.name) + written_bytes(field.value);
  return bytes <= rows.packed_bytes_max;
}

// Replaces the value of one field of an inline hash, and copies the other fields without decoding them. Returns false,
// and writes nothing, if the field is new or the hash would become too large.
bool replace_inline_value(const RowView& rows, KeyAccess& key, std::string_view name, std::string_view value) {
  const std::string_view payload = key.meta().payload;
  for (Decoder in(payload); !in.at_end();) {
    const bool found = in.bytes() == name;
    const size_t head_bytes = payload.size() - in.remaining();
    (void)in.bytes();
    if (!found) continue;
    if (!in.ok() || head_bytes + written_bytes(value) + in.remaining() > rows.packed_bytes_max) return false;
    std::string& row = value_scratch();
    append_meta_header(row, Encoding::kInlineHash, key.meta().expire_ms);
    put_raw(row, payload.substr(0, head_bytes));
    put_bytes(row, value);
    put_raw(row, in.rest());
    key.put_meta(row);
    return true;
  }
  return false;
}

void write_inline_hash(KeyAccess& key, const Fields& fields, uint64_t expire_ms) {
  std::string& value = value_scratch();
  append_meta_header(value, Encoding::kInlineHash, expire_ms);
  for (const Field& field : fields) {
    put_bytes(value, field.name);
    put_bytes(value, field.value);
  }
  key.put_meta(value);
}

void write_multi_row_hash_metadata(KeyAccess& key, const MetaRow& hash) {
  std::string& value = value_scratch();
  append_exploded_meta(value, hash);
  key.put_meta(value);
}

bool has_long_field_value(const EvalContext& ctx, const MetaRow& hash, Argv pairs) {
  for (size_t i = 1; i < pairs.size(); i += 2) {
    if (is_long_value(ctx, hash, pairs[i])) return true;
  }
  return false;
}

Answered set_fields_stored_as_rows(EvalContext& ctx, KeyAccess& key, Argv pairs, int64_t& added, SetFields how) {
  MetaRow hash = key.meta();
  // An earlier release may have moved the hash here without making the range skip the versions of its fields.
  bool needs_rows = hash.long_values && has_long_field_value(ctx, hash, pairs) &&
                    !skip_chunk_versions(ctx.rows, key.key_prefix(), hash.version, key.key_prefix());
  const RowOrder order = order_of_fields(pairs, 2);
  for (size_t n = 0; n < pairs.size() / 2; ++n) {
    const size_t i = 2 * order[n];
    std::optional<ElementValue> before;
    if (const Answered answered = find_element(ctx, key, pairs[i], before)) {
      if (answered == EvalStatus::kDone) return answered;
      needs_rows = true;
      continue;
    }
    if (!before) ++added;
    if (before && !how.keep_expiries && !FieldExpiries(ctx, key).set_or_clear_expiry(pairs[i], 0)) needs_rows = true;
    if (before) delete_field_value_chunks(ctx, key, hash, *before);
    put_element(ctx, key, hash, pairs[i], pairs[i + 1]);
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  hash.count += static_cast<uint64_t>(added);
  if (added > 0 || hash.long_values != key.meta().long_values) write_multi_row_hash_metadata(key, hash);
  return std::nullopt;
}

void merge_fields_by_linear_search(Fields& fields, Argv pairs) {
  for (size_t i = 0; i < pairs.size(); i += 2) {
    const auto found = find_field(fields, pairs[i]);
    if (found != fields.end()) {
      found->value = pairs[i + 1];
    } else {
      fields.push_back({pairs[i], pairs[i + 1], 0});
    }
  }
}

// Merges by sorting, because a linear search for each field would be too slow. The order is that of the rows: by the
// hash of the name.
void merge_fields_by_sorting(Fields& fields, Argv pairs) {
  for (size_t i = 0; i < pairs.size(); i += 2) fields.push_back({pairs[i], pairs[i + 1], i + 1});
  for (Field& field : fields) field.order |= uint64_t{hash32(field.name)} << 32;
  std::sort(fields.begin(), fields.end(), [](const Field& a, const Field& b) {
    if (a.order >> 32 != b.order >> 32) return a.order < b.order;
    return a.name != b.name ? a.name < b.name : a.order < b.order;
  });
  size_t kept = 0;
  for (size_t i = 0; i < fields.size(); ++i) {  // of equal names the last one counts
    if (kept > 0 && fields[kept - 1].name == fields[i].name) {
      fields[kept - 1] = fields[i];
    } else {
      fields[kept++] = fields[i];
    }
  }
  fields.resize(kept);
}

Answered delete_fields_stored_as_rows(EvalContext& ctx, KeyAccess& key, Argv names, int64_t& removed) {
  MetaRow hash = key.meta();
  bool needs_rows = false;
  const RowOrder order = order_of_fields(names);
  for (size_t i = 0; i < names.size(); ++i) {
    const std::string_view name = names[order[i]];
    std::optional<ElementValue> value;
    if (const Answered answered = find_element(ctx, key, name, value)) {
      if (answered == EvalStatus::kDone) return answered;
      needs_rows = true;
    }
    if (!value) continue;
    ++removed;
    needs_rows = !FieldExpiries(ctx, key).set_or_clear_expiry(name, 0) || needs_rows;
    delete_field_value_chunks(ctx, key, hash, *value);
    ctx.rows.remove(key.element_key(hash.version, name));
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  if (static_cast<uint64_t>(removed) >= hash.count) {
    key.drop();
  } else if (removed > 0) {
    hash.count -= static_cast<uint64_t>(removed);
    write_multi_row_hash_metadata(key, hash);
  }
  return std::nullopt;
}

}  // namespace

Fields& fields_scratch() {
  static thread_local Fields fields;
  fields.clear();
  return fields;
}

Fields::iterator find_field(Fields& fields, std::string_view name) {
  return std::find_if(fields.begin(), fields.end(), [&](const Field& field) { return field.name == name; });
}

Answered inline_fields(EvalContext& ctx, const KeyAccess& key, Fields& fields) {
  if (decode_fields(key.meta().payload, fields)) return std::nullopt;
  return fail(ctx, kCorruptRow);
}

Answered find_value(EvalContext& ctx, KeyAccess& key, std::string_view name, std::optional<ElementValue>& value) {
  if (key.exploded()) return find_element(ctx, key, name, value);
  Decoder in(key.meta().payload);
  while (!in.at_end()) {
    const std::string_view field = in.bytes();
    const std::string_view held = in.bytes();
    if (!in.ok()) return fail(ctx, kCorruptRow);
    if (field != name) continue;
    value.emplace().whole = held;
    break;
  }
  return std::nullopt;
}

Answered find_text(EvalContext& ctx, KeyAccess& key, std::string_view name, std::optional<std::string_view>& text) {
  std::optional<ElementValue> value;
  if (const Answered answered = find_value(ctx, key, name, value)) return answered;
  if (!value) return std::nullopt;
  return element_text(ctx, key.key_prefix(), key.meta().version, *value, text.emplace());
}

Answered set_fields(EvalContext& ctx, KeyAccess& key, Argv pairs, int64_t& added, SetFields how) {
  if (key.exploded()) return set_fields_stored_as_rows(ctx, key, pairs, added, how);
  added = 0;
  if (pairs.size() == 2 && !how.explode && replace_inline_value(ctx.rows, key, pairs[0], pairs[1])) return std::nullopt;
  Fields& fields = fields_scratch();
  if (const Answered answered = inline_fields(ctx, key, fields)) return answered;
  const size_t before = fields.size();
  if (pairs.size() / 2 <= 2 * kInlineFieldsMax) {
    merge_fields_by_linear_search(fields, pairs);
  } else {
    merge_fields_by_sorting(fields, pairs);
  }
  added = static_cast<int64_t>(fields.size() - before);
  const uint64_t expire_ms = key.meta().expire_ms;
  if (!how.explode && fits_inline(ctx.rows, fields)) {
    write_inline_hash(key, fields, expire_ms);
    return std::nullopt;
  }
  MetaRow hash = new_exploded_hash(ctx, key, expire_ms);
  for (const Field& field : fields) put_element(ctx, key, hash, field.name, field.value);
  hash.count = fields.size();
  write_multi_row_hash_metadata(key, hash);
  return std::nullopt;
}

Answered delete_fields(EvalContext& ctx, KeyAccess& key, Argv names, int64_t& removed) {
  if (!key.found()) return std::nullopt;
  if (key.exploded()) return delete_fields_stored_as_rows(ctx, key, names, removed);
  Fields& fields = fields_scratch();
  if (const Answered answered = inline_fields(ctx, key, fields)) return answered;
  for (size_t i = 0; i < names.size() && !fields.empty(); ++i) {
    const auto found = find_field(fields, names[i]);
    if (found == fields.end()) continue;
    fields.erase(found);
    ++removed;
  }
  if (fields.empty()) {
    key.drop();
  } else if (removed > 0) {
    write_inline_hash(key, fields, key.meta().expire_ms);
  }
  return std::nullopt;
}

}  // namespace cairn::server
