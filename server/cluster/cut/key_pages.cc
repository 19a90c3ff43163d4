#include "server/cluster/cut/key_pages.h"

#include <fmt/format.h>

#include "server/call/outcome.h"
#include "server/cluster/convergent/values/key_commands.h"
#include "server/cluster/convergent/values/versioned_row.h"
#include "server/cluster/cut/pinned_view.h"
#include "server/commands/collection/call.h"
#include "server/commands/databases.h"
#include "server/commands/dump/dump.h"
#include "server/commands/dump/rdb.h"
#include "server/commands/field_expiries.h"

namespace cairn::server {
namespace {
using Odd = KeyPage::Odd;

constexpr uint64_t kVersionedPageBytes = 512U << 10;
constexpr uint64_t kSurveyedPages = 8;

Error unreadable(const sharding::RangeDescriptor& range, std::string_view key) {
  return {ErrorCode::kCorruption,
          fmt::format("the rows of key {} in range {} cannot be read", sharding::quoted(key), range.id.value)};
}

// The meta rows of a database from `first` on.
storage::RowPage meta_rows(const sharding::RangeDescriptor& range, KeyspaceId id, std::string_view first,
                           uint64_t bytes) {
  storage::RowPage page{.prefix = {}, .start_after = std::string(first), .start_included = true, .bytes_max = bytes};
  sharding::append_keyspace_prefix(page.prefix, id);
  page.skip = &sharding::meta_row_behind;
  page.written_from_ms = storage::kNoBlocks;
  if (has_databases(range)) return page;
  page.start_after = std::max(page.start_after, range.start_key);
  page.bound = range.end_key;
  return page;
}

// Returns where the next rows begin; empty: there are none.
std::string collect(storage::PinnedRows& rows, const storage::RowPage& page, PageRows& found) {
  uint64_t bytes = 0;
  rows.scan(page, [&](std::string_view key, std::string_view value) {
    bytes += key.size() + value.size();
    found.emplace_back(key, value);
    return true;
  });
  return page.full(found.size(), bytes) ? found.back().first + '\0' : "";
}

// A database is named only if a key follows, for Redis refuses a number that it lacks.
std::string& in_database(KeyPage& page, std::optional<uint64_t>& named, uint64_t database) {
  if (std::exchange(named, database) != database)
    rdb::put_length(page.bytes += static_cast<char>(rdb::kDatabaseRecord), database);
  return page.bytes;
}

class PageReader {
 public:
  PageReader(storage::PinnedRows& rows, const sharding::RangeDescriptor& range, const PageWish& wish,
             const rdb::Dialect& dialect)
      : rows_(rows), range_(range), wish_(wish), form_{dialect, wish.bytes, true}, view_(rows, wish.now_ms) {
    view_.range = &range;
    Decoder in(wish.place);
    if (wish.place.empty()) return;
    database_ = in.u8();
    row_ = in.bytes();
    inside_ = {static_cast<rdb::DumpPlace::Stage>(in.u8()), in.varint(), in.varint(), in.varint(),
               std::string(in.bytes())};
  }

  Result<KeyPage> read() {
    const uint8_t databases = has_databases(range_) ? kDatabases : 1;
    if (database_ >= databases) return unreadable(range_, {});
    if (has_databases(range_)) (void)enter_database(ctx_, database_);
    // A page that begins inside a key ends with it.
    const uint64_t bytes = is_inside() ? 1 : wish_.survey ? kSurveyedPages * wish_.bytes : wish_.bytes;
    PageRows metas;
    const std::string behind = collect(rows_, meta_rows(range_, ctx_.keyspace, row_, bytes), metas);
    const Result<bool> all = add_keys(metas);
    if (rows_.error()) return *rows_.error();
    if (!all) return all.error();
    if (*all) row_ = behind;
    if (row_.empty()) ++database_;
    if (database_ < databases) page_.place = place();
    page_.inside_key = is_inside();
    page_.checksum = rdb::checksum(page_.bytes, wish_.checksum);
    return std::move(page_);
  }

 private:
  bool is_inside() const { return inside_.stage != rdb::DumpPlace::Stage::kStart; }

  std::string place() const {
    std::string out;
    put_u8(out, database_);
    put_bytes(out, row_);
    put_u8(out, static_cast<uint8_t>(inside_.stage));
    for (const uint64_t number : {inside_.number, inside_.ms, inside_.sequence}) put_varint(out, number);
    put_bytes(out, inside_.name);
    return out;
  }

  // False: the page is full.
  Result<bool> add_keys(const PageRows& metas) {
    std::string name;
    for (const auto& [row, value] : metas) {
      if (!sharding::user_key_of_meta_row(row, name)) continue;
      MetaRow meta;
      if (!decode_meta_row(value, meta)) return unreadable(range_, name);
      if (meta.is_due(wish_.now_ms)) continue;
      row_ = row;
      if (page_.bytes.size() >= wish_.bytes) return false;
      view_.know(row, value);
      Call call(ctx_, {});
      const bool whole = add_key(call, name, meta);
      view_.drop_kept();
      if (!call.ok()) return unreadable(range_, name);
      if (!whole) return false;
      inside_ = {};
      ++page_.keys;
    }
    return true;
  }

  bool add_key(Call& call, const std::string& name, const MetaRow& meta) {
    if (meta.type() == ValueType::kSeries) {
      page_.odd.push_back({Odd::Kind::kSeries, number_of(ctx_), name});
    } else if (!wish_.survey) {
      std::string& out = is_inside() ? page_.bytes : in_database(page_, named_, number_of(ctx_));
      return rdb::dump_value(call, name, form_, inside_, out);
    } else if (KeyAccess key(ctx_, name); meta.first_due.ms != 0 && call.take(key.peek())) {
      const auto ahead = FieldExpiries(ctx_, key).look_ahead();
      if (ahead && ahead->next_ms != 0) page_.odd.push_back({Odd::Kind::kExpiringFields, number_of(ctx_), name});
    }
    return true;
  }

  storage::PinnedRows& rows_;
  const sharding::RangeDescriptor& range_;
  const PageWish& wish_;
  const rdb::DumpForm form_;
  PinnedView view_;
  std::string unused_;
  RespWriter reply_{unused_, 2};
  EvalContext ctx_{view_, reply_, range_.keyspace_id};
  uint8_t database_ = 0;
  std::string row_;  // the next meta row, or one below it
  rdb::DumpPlace inside_;
  std::optional<uint64_t> named_;
  KeyPage page_;
};

std::string ask_versioned(std::string_view command, std::string_view key, std::string_view row, uint64_t now_ms) {
  std::string bytes;
  RespWriter reply(bytes, 2);
  const std::string_view argv[] = {command, key};
  (void)run_on_key(*find_command(command), argv, row, {.now_ms = now_ms}, reply);
  return bytes;
}

// True: it had older ones of other texts.
bool keep_newest_sibling(consensus::Versioned& state) {
  const auto is_text = [](const consensus::Part& part) { return part.kind == consensus::Part::Kind::kText; };
  const auto newest = std::find_if(state.parts.rbegin(), state.parts.rend(), is_text);
  if (newest == state.parts.rend() || type_of(state) != ValueType::kString) return false;
  const std::string text = newest->value;
  return std::erase_if(state.parts, [&](const consensus::Part& part) { return is_text(part) && part.value != text; }) >
         0;
}

// The record of a key as its clients see it; empty: they see none. Without a value the row is malformed.
std::optional<std::string> versioned_record(std::string_view key, std::string row, uint64_t now_ms, bool& siblings) {
  std::string record;
  consensus::Stamp stamp;
  if (std::string_view text; is_replaced_row(row, stamp, text)) {
    rdb::put_record_head(record, rdb::Type::kString, key, 0);
    rdb::put_string(record, text);
    return record;
  }
  auto state = decode_row(row);
  if (!state) return std::nullopt;
  siblings = keep_newest_sibling(*state);
  if (siblings) row = encode_row(*state);
  const std::string dumped = ask_versioned("DUMP", key, row, now_ms),
                    expiry = ask_versioned("PEXPIRETIME", key, row, now_ms);
  if (dumped.starts_with('-')) return std::nullopt;
  std::string_view payload = dumped, number = expiry;
  payload = take_head(payload).text;
  if (payload.size() <= rdb::kFooterBytes) return record;
  const auto expire_ms = static_cast<uint64_t>(std::max<int64_t>(take_head(number).number, 0));
  rdb::put_record_head(record, static_cast<rdb::Type>(payload[0]), key, expire_ms);
  return record += payload.substr(1, payload.size() - 1 - rdb::kFooterBytes);
}
}  // namespace

Result<KeyPage> read_key_page(storage::PinnedRows& rows, const sharding::RangeDescriptor& range, const PageWish& wish) {
  const rdb::Dialect* dialect = rdb::find_dialect(wish.dialect);
  if (dialect == nullptr) return Error{ErrorCode::kUnsupported, "a node writes no file for " + wish.dialect};
  return PageReader(rows, range, wish, *dialect).read();
}

Result<std::string> read_versioned_rows(storage::PinnedRows& rows, const sharding::RangeDescriptor& range,
                                        std::string_view place) {
  PageRows found;
  std::string out;
  put_bytes(out, collect(rows, meta_rows(range, range.keyspace_id, place, kVersionedPageBytes), found));
  if (rows.error()) return *rows.error();
  for (const auto& [key, value] : found) {
    put_bytes(out, key);
    put_bytes(out, value);
  }
  return out;
}

Result<KeyPage> merge_key_page(std::span<const std::string> versioned_rows, const sharding::RangeDescriptor& range,
                               const PageWish& wish) {
  KeyPage page;
  std::map<std::string_view, std::string> merged;
  for (const std::string& encoded : versioned_rows) {
    Decoder in(encoded);
    if (const std::string_view behind = in.bytes(); !behind.empty() && (page.place.empty() || behind < page.place))
      page.place = behind;
    while (!in.at_end()) {
      const std::string_view key = in.bytes();
      MergedRow both = merge_rows(merged[key], in.bytes());
      if (both.malformed || !in.ok()) return unreadable(range, key);
      if (both.changed) merged[key] = std::move(both.row);
    }
  }
  std::optional<uint64_t> named;
  std::string name;
  for (auto& [key, row] : merged) {
    if (!page.place.empty() && key >= page.place) break;  // A replica has not been read so far.
    if (row.empty() || !sharding::user_key_of_meta_row(key, name)) continue;
    bool siblings = false;
    const auto record = versioned_record(name, std::move(row), wish.now_ms, siblings);
    if (!record) return unreadable(range, name);
    if (record->empty()) continue;
    ++page.keys;
    if (siblings) page.odd.push_back({Odd::Kind::kSiblings, range.number, name});
    if (!wish.survey) in_database(page, named, range.number) += *record;
  }
  page.checksum = rdb::checksum(page.bytes, wish.checksum);
  return page;
}

std::string PageWish::encode() const {
  std::string out;
  put_bytes(out, dialect);
  for (const uint64_t number : {uint64_t{survey}, now_ms, bytes, checksum}) put_varint(out, number);
  return out += place;
}

std::optional<PageWish> PageWish::decode(std::string_view encoded) {
  Decoder in(encoded);
  PageWish wish{std::string(in.bytes()), in.varint() != 0, in.varint(), in.varint(), in.varint(),
                std::string(in.rest())};
  return in.ok() && wish.bytes > 0 ? std::optional(std::move(wish)) : std::nullopt;
}

std::string KeyPage::encode() const {
  std::string out;
  put_bytes(out, bytes);
  put_bytes(out, place);
  for (const uint64_t number : {uint64_t{inside_key}, keys, checksum}) put_varint(out, number);
  for (const Odd& key : odd) {
    put_u8(out, static_cast<uint8_t>(key.kind));
    put_varint(out, key.database);
    put_bytes(out, key.name);
  }
  return out;
}

std::optional<KeyPage> KeyPage::decode(std::string_view encoded) {
  Decoder in(encoded);
  KeyPage page{std::string(in.bytes()), std::string(in.bytes()), in.varint() != 0, in.varint(), in.varint(), {}};
  while (!in.at_end()) page.odd.push_back({static_cast<Odd::Kind>(in.u8()), in.varint(), std::string(in.bytes())});
  return in.ok() ? std::optional(std::move(page)) : std::nullopt;
}

}  // namespace cairn::server
