#include "server/commands/field_expiries.h"

#include <bit>
#include <utility>
#include <vector>

#include "base/checksum.h"
#include "base/codec.h"
#include "sharding/key_encoding.h"
#include "storage/rows/row_page.h"

namespace cairn::server {
namespace {
constexpr char kByNamePart = 'f', kByTimePart = 't';
}

void delete_field_value_chunks(EvalContext& ctx, const KeyAccess& key, const MetaRow& hash, const ElementValue& value) {
  if (!value.chunked) return;
  std::string prefix;
  sharding::append_element_chunk_prefix(prefix, key.key_prefix(), hash.version, value.version);
  ctx.rows.remove_prefix(prefix);
}

std::string FieldExpiries::row_prefix(char part) const {
  return sharding::version_prefix(key_.key_prefix(), sharding::RowKind::kCollection, key_.meta().version) + part;
}

std::string FieldExpiries::expiry_order_row_key(FieldDue due, std::string_view name) const {
  std::string row = row_prefix(kByTimePart);
  put_big_u64(row, due.ms);
  put_big_u32(row, due.name_hash);
  return row += name;
}

void FieldExpiries::write_hash_meta(const MetaRow& hash) {
  std::string row;
  append_exploded_meta(row, hash);
  key_.put_meta(row);
}

std::optional<uint64_t> FieldExpiries::find_expiry_ms(std::string_view name) {
  if (key_.meta().first_due.ms == 0) return 0;
  const RowResult row = ctx_.rows.get(row_prefix(kByNamePart) += name);
  if (row.state == RowState::kNeedsRows) return std::nullopt;
  return row.state == RowState::kFound ? Decoder(row.value).varint() : 0;
}

std::optional<FieldExpiries::Ahead> FieldExpiries::count_expired_and_find_next() {
  constexpr uint64_t kRowsAtOnce = 64;
  Ahead ahead;
  if (key_.meta().first_due.ms == 0) return ahead;
  storage::RowPage page{.prefix = row_prefix(kByTimePart),
                        .start_after = expiry_order_row_key(key_.meta().first_due, {}),
                        .start_included = true,
                        .rows_max = kRowsAtOnce};
  const auto look = [&](std::string_view row, std::string_view) {
    const uint64_t ms = get_big_u64(row.data() + page.prefix.size());
    ms <= ctx_.rows.expiry_clock_ms() ? ++ahead.due : ahead.next_ms = ms;
    return ahead.next_ms == 0;
  };
  for (RowView::PageEnd end; !end.complete && ahead.next_ms == 0; page.start_included = false) {
    if (ctx_.rows.page(page, look, end) == RowState::kNeedsRows) return std::nullopt;
    page.start_after = end.reached;
  }
  return ahead;
}

bool FieldExpiries::set_or_clear_expiry(std::string_view name, uint64_t ms) {
  const auto before = find_expiry_ms(name);
  if (!before || *before == ms) return before.has_value();
  const FieldDue due{ms, hash32(name)};
  if (*before != 0) ctx_.rows.remove(expiry_order_row_key({*before, due.name_hash}, name));
  if (ms == 0) {
    ctx_.rows.remove(row_prefix(kByNamePart) += name);
    return true;
  }
  std::string value;
  put_varint(value, ms);
  ctx_.rows.put(row_prefix(kByNamePart) += name, value);
  ctx_.rows.put(expiry_order_row_key(due, name), {});
  if (MetaRow hash = key_.meta(); hash.first_due.ms == 0 || due < hash.first_due) {
    hash.first_due = due;
    write_hash_meta(hash);
  }
  return true;
}

bool FieldExpiries::delete_due(size_t max_fields) {
  MetaRow hash = key_.meta();
  storage::RowPage page{.prefix = row_prefix(kByTimePart),
                        .start_after = expiry_order_row_key(std::exchange(hash.first_due, {}), {}),
                        .start_included = true,
                        .rows_max = max_fields + 1};
  std::vector<std::pair<FieldDue, std::string>> due;
  const auto look = [&](std::string_view row, std::string_view) {
    Decoder in(row.substr(page.prefix.size()));
    const FieldDue at{std::byteswap(in.u64()), std::byteswap(in.u32())};
    const bool goes = at.ms <= ctx_.rows.expired_by_ms() && due.size() < max_fields;
    goes ? void(due.emplace_back(at, in.rest())) : void(hash.first_due = at);
    return goes;
  };
  for (RowView::PageEnd end; !end.complete && hash.first_due.ms == 0; page.start_included = false) {
    if (ctx_.rows.page(page, look, end) == RowState::kNeedsRows) return false;
    page.start_after = end.reached;
  }
  if (due.size() >= hash.count) {
    key_.drop();
    announce_deleted_fields(ctx_, key_, "hexpired");
    return true;
  }
  bool complete = true;
  for (const auto& [at, name] : due) {
    if (hash.long_values) {
      const RowResult row = ctx_.rows.get(key_.element_key(hash.version, name));
      complete = complete && row.state != RowState::kNeedsRows;
      if (ElementValue value; decode_element(hash.encoding, row.value, value))
        delete_field_value_chunks(ctx_, key_, hash, value);
    }
    ctx_.rows.remove(key_.element_key(hash.version, name));
    ctx_.rows.remove(row_prefix(kByNamePart) += name);
    ctx_.rows.remove(expiry_order_row_key(at, name));
  }
  hash.count -= due.size();
  write_hash_meta(hash);
  if (!due.empty()) announce_deleted_fields(ctx_, key_, "hexpired");
  return complete;
}

}  // namespace cairn::server
