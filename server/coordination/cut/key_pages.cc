#include "server/coordination/cut/key_pages.h"

#include <fmt/format.h>

#include <set>

#include "base/fields.h"
#include "consensus/protocol.h"
#include "server/call/outcome.h"
#include "server/commands/collection/call.h"
#include "server/commands/databases.h"
#include "server/commands/dump/dump.h"
#include "server/commands/dump/exported_series.h"
#include "server/commands/dump/rdb.h"
#include "server/commands/field_expiries.h"
#include "server/commands/series/payload.h"
#include "server/commands/series/series.h"
#include "server/coordination/cut/pinned_view.h"
#include "server/ranges/convergent/values/key_commands.h"
#include "server/ranges/convergent/values/versioned_row.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
using Odd = KeyPage::Odd;
using KeyClass = Census::KeyClass;

constexpr uint64_t kVersionedPageBytes = 512U << 10;
constexpr uint64_t kSurveyedPages = 8;

Error unreadable_key_error(const sharding::RangeDescriptor& range, std::string_view key) {
  return {ErrorCode::kCorruption,
          fmt::format("the rows of key {} in range {} cannot be read", sharding::quoted(key), range.id.value)};
}

Result<void> skip_unreadable_key_or_fail(KeyPage& page, const sharding::RangeDescriptor& range,
                                         const ExportPageRequest& page_request, uint64_t database,
                                         const std::string& key) {
  if (!page_request.skips_unreadable) return unreadable_key_error(range, key);
  page.odd.push_back({Odd::Kind::kUnreadable, database, key});
  page.census.add_unreadable(database, key);
  return {};
}

// The meta rows of a database from `first` on.
storage::RowPage meta_rows_page_request(const sharding::RangeDescriptor& range, KeyspaceId id, std::string_view first,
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
std::string collect_page_rows(storage::PinnedRows& rows, const storage::RowPage& page, PageRows& found) {
  uint64_t bytes = 0;
  rows.scan(page, [&](std::string_view key, std::string_view value) {
    bytes += key.size() + value.size();
    found.emplace_back(key, value);
    return true;
  });
  return page.full(found.size(), bytes) ? found.back().first + '\0' : "";
}

// Writes the RDB record that selects a database only when a key follows, because Redis rejects a database number beyond
// its configuration.
std::string& append_rdb_select_if_needed(KeyPage& page, std::optional<uint64_t>& selected_database, uint64_t database) {
  if (std::exchange(selected_database, database) != database)
    rdb::put_length(page.bytes += static_cast<char>(rdb::kDatabaseRecord), database);
  return page.bytes;
}

uint64_t database_in_file(const ExportPageRequest& page_request, uint64_t own, std::string_view key) {
  const auto begins_key = [key](const std::string& prefix) { return key.starts_with(prefix); };
  return std::ranges::any_of(page_request.ruled_prefixes, begins_key) ? 0 : own;
}

void note_key_beside_rules(KeyPage& page, const ExportPageRequest& page_request, uint64_t database) {
  if (!page_request.survey || page_request.ruled_prefixes.empty() || database == 0) return;
  if (std::ranges::count(page.odd, KeyPage::Odd::Kind::kBesideRules, &KeyPage::Odd::kind) == 0)
    page.odd.push_back({KeyPage::Odd::Kind::kBesideRules, database, {}});
}

// Encodes one page of keys. A page that was sent cannot be taken back. So if unreadable keys are to be skipped, a key
// that spans several pages is read twice, first in a trial whose output is dropped.
class PageReader {
 public:
  PageReader(storage::PinnedRows& rows, const sharding::RangeDescriptor& range, const ExportPageRequest& page_request,
             const rdb::Dialect& dialect)
      : rows_(rows),
        range_(range),
        page_request_(page_request),
        form_{dialect, page_request.bytes, true, !page_request.counts},
        view_(rows, range, {page_request.retention_ms}, page_request.now_ms) {
    Decoder in(page_request.place);
    if (page_request.place.empty()) return;
    database_ = in.u8();
    row_ = in.bytes();
    inside_ = {static_cast<rdb::DumpPlace::Stage>(in.u8()), in.varint(), in.varint(), in.varint(),
               std::string(in.bytes())};
    if (!has_long_places()) return;
    trial_ = static_cast<Trial>(in.u8());
    key_checksum_ = in.u64();
  }

  Result<KeyPage> read() {
    const uint8_t databases = has_databases(range_) ? kDatabases : 1;
    if (database_ >= databases) return unreadable_key_error(range_, {});
    if (has_databases(range_)) (void)enter_database(ctx_, database_);
    // A page that continues a large key contains no further key.
    const uint64_t bytes = is_inside()            ? 1
                           : page_request_.survey ? kSurveyedPages * page_request_.bytes
                                                  : page_request_.bytes;
    PageRows metas;
    const std::string behind =
        collect_page_rows(rows_, meta_rows_page_request(range_, ctx_.keyspace, row_, bytes), metas);
    const Result<bool> all = add_keys(metas);
    if (rows_.error()) return *rows_.error();
    if (!all) return all.error();
    if (*all) row_ = behind;
    if (row_.empty()) ++database_;
    if (database_ < databases) page_.place = place();
    page_.inside_key = is_inside() && trial_ != Trial::kRunning;
    if (!page_request_.counts) page_.checksum = rdb::compute_crc64(page_.bytes, page_request_.checksum);
    return std::move(page_);
  }

 private:
  enum class Trial : uint8_t { kNone, kRunning, kPassed };  // The state of the trial read of the key at `row_`.

  bool is_inside() const { return inside_.stage != rdb::DumpPlace::Stage::kStart; }
  bool has_long_places() const { return page_request_.skips_unreadable || page_request_.counts; }

  std::string place() const {
    std::string out;
    put_u8(out, database_);
    put_bytes(out, row_);
    put_u8(out, static_cast<uint8_t>(inside_.stage));
    for (const uint64_t number : {inside_.number, inside_.ms, inside_.sequence}) put_varint(out, number);
    put_bytes(out, inside_.name);
    if (!has_long_places()) return out;
    put_u8(out, static_cast<uint8_t>(trial_));
    put_u64(out, key_checksum_);
    return out;
  }

  // A backup (`counts`) has a record for every type but time series. An export has only the types that its target
  // server can load.
  bool is_in_file(ValueType type) const {
    if (form_.dialect.cairn_types) return true;
    if (type == ValueType::kJson) return page_request_.counts || form_.dialect.documents;
    return type == ValueType::kBloom ? page_request_.counts : type != ValueType::kSeries;
  }

  bool is_wanted(std::string_view key) const {
    const auto begins_key = [key](const std::string& prefix) { return key.starts_with(prefix); };
    if (database_ == 0 && std::ranges::any_of(page_request_.left_out, begins_key)) return false;
    return page_request_.prefixes.empty() ||
           (database_ == 0 && std::ranges::any_of(page_request_.prefixes, begins_key));
  }

  // False: the page is full.
  Result<bool> add_keys(const PageRows& metas) {
    std::string name;
    for (const auto& [row, value] : metas) {
      if (!sharding::user_key_of_meta_row(row, name) || !is_wanted(name)) continue;
      MetaRow meta;
      const bool decoded = decode_meta_row(value, meta);
      if (decoded && meta.is_due(page_request_.now_ms)) continue;
      row_ = row;
      if (made_bytes_ >= page_request_.bytes) return false;
      view_.know(row, value);
      CAIRN_TRY(const bool goes_on, decoded ? add_key(name, meta) : skip_key(name));
      if (!goes_on) return false;
    }
    return true;
  }

  // False: the page ends inside this key, or in front of it.
  Result<bool> add_key(const std::string& name, const MetaRow& meta) {
    // The first pages of a long stream only count its nodes, and have no byte of its record.
    const bool begun = is_inside() && inside_.stage != rdb::DumpPlace::Stage::kCounting;
    const bool is_series = meta.type() == ValueType::kSeries;
    const bool has_record = is_in_file(meta.type()) && !page_request_.survey && !page_request_.only_counts;
    Call call(ctx_, {});
    record_.clear();
    const bool complete = make_record(call, name, meta);
    view_.drop_kept();
    made_bytes_ += record_.size();
    const bool has_left = has_record && begun && trial_ != Trial::kRunning;
    if (!call.ok()) return has_left ? unreadable_key_error(range_, name) : skip_key(name);
    if (std::exchange(inside_.has_disputed_item, false))
      page_.odd.push_back({Odd::Kind::kDisputedStream, selected_database_number(ctx_), name});
    if (has_record && page_request_.skips_unreadable && !complete && trial_ == Trial::kNone) trial_ = Trial::kRunning;
    if (trial_ == Trial::kRunning) {
      if (complete) std::tie(inside_, trial_) = std::pair(rdb::DumpPlace(), Trial::kPassed);
      return false;
    }
    const uint64_t database = database_in_file(page_request_, selected_database_number(ctx_), name);
    if (has_record && !record_.empty())
      (begun ? page_.bytes : append_rdb_select_if_needed(page_, named_, database)) += record_;
    note_key_beside_rules(page_, page_request_, database);
    if (page_request_.counts) key_checksum_ = rdb::compute_crc64(record_, key_checksum_);
    if (!complete) return false;
    // A hash whose fields have all expired has no record.
    if (page_request_.counts && (begun || !record_.empty())) {
      const KeyClass key_class = is_series             ? KeyClass::kSeries
                                 : meta.expire_ms != 0 ? KeyClass::kExpiring
                                                       : KeyClass::kLasting;
      page_.census.add_key({selected_database_number(ctx_), key_class}, key_checksum_);
    }
    if (is_series) page_.odd.push_back({Odd::Kind::kSeries, selected_database_number(ctx_), name});
    ++page_.keys;
    leave_key();
    return true;
  }

  Result<bool> skip_key(const std::string& name) {
    CAIRN_TRY_VOID(skip_unreadable_key_or_fail(page_, range_, page_request_, selected_database_number(ctx_), name));
    leave_key();
    return true;
  }

  void leave_key() {
    inside_ = {};
    trial_ = Trial::kNone;
    key_checksum_ = 0;
  }

  // Makes the next part of the key's record, if the request needs it. False: more parts follow.
  bool make_record(Call& call, const std::string& name, const MetaRow& meta) {
    if (meta.type() == ValueType::kSeries) {
      const bool is_needed = page_request_.counts || (form_.dialect.cairn_types && !page_request_.survey);
      return !is_needed || make_series_record(call, name, meta);
    }
    if (!page_request_.survey)
      return !is_in_file(meta.type()) || rdb::append_next_dump_part(call, name, form_, inside_, record_);
    if (meta.type() == ValueType::kJson)
      page_.odd.push_back({Odd::Kind::kDocument, selected_database_number(ctx_), name});
    if (meta.type() == ValueType::kBloom)
      page_.odd.push_back({Odd::Kind::kBloomFilter, selected_database_number(ctx_), name});
    if (KeyAccess key(ctx_, name); meta.first_due.ms != 0 && call.record_read_result(key.peek())) {
      const auto ahead = FieldExpiries(ctx_, key).count_expired_and_find_next();
      if (ahead && ahead->next_ms != 0)
        page_.odd.push_back({Odd::Kind::kExpiringFields, selected_database_number(ctx_), name});
    }
    return true;
  }

  // In a backup (`counts`), this record is only the input for the checksum of the series.
  bool make_series_record(Call& call, const std::string& name, const MetaRow& meta) {
    series::Series series(call, name, series::Series::Reach::kOther);
    if (!series.found()) {
      call.refuse(kCorruptRow);
      return true;
    }
    if (!is_inside() && page_request_.counts) {
      rdb::put_expiry_type_and_key(record_, rdb::Type::kSeries, name, meta.expire_ms);
      series::dump_options_and_labels(series.head().options, series.settings(), record_);
    } else if (!is_inside()) {
      rdb::put_expiry_type_and_key(record_, rdb::Type::kModule, name, meta.expire_ms);
      rdb::append_exported_series_head(series.head().options, series.settings(), record_);
    }
    std::string blocks;
    const std::optional<uint64_t> next_ms =
        series::dump_blocks(series, inside_.ms, page_request_.bytes, page_request_.counts ? record_ : blocks);
    if (!page_request_.counts) rdb::append_exported_series_blocks(blocks, !next_ms, record_);
    inside_ = {.stage = rdb::DumpPlace::Stage::kItems, .ms = next_ms.value_or(0)};
    return !next_ms;
  }

  storage::PinnedRows& rows_;
  const sharding::RangeDescriptor& range_;
  const ExportPageRequest& page_request_;
  const rdb::DumpForm form_;
  PinnedView view_;
  std::string unused_;
  RespWriter reply_{unused_, 2};
  EvalContext ctx_{view_, reply_, range_.keyspace_id};
  uint8_t database_ = 0;
  std::string row_;  // The next meta row to read, or a lower bound for it.
  rdb::DumpPlace inside_;
  Trial trial_ = Trial::kNone;
  uint64_t key_checksum_ = 0;  // The checksum of the current key's record so far.
  std::string record_;         // The latest part of that record.
  uint64_t made_bytes_ = 0;    // The bytes encoded for this page, including those of trials.
  std::optional<uint64_t> named_;
  KeyPage page_;
};

std::string run_on_versioned_row(std::string_view command, std::string_view key, std::string_view row,
                                 uint64_t now_ms) {
  std::string bytes;
  RespWriter reply(bytes, 2);
  const std::string_view argv[] = {command, key};
  (void)run_command_on_versioned_row(*find_command(command), argv, row, {.now_ms = now_ms}, reply);
  return bytes;
}

// Reduces a string with concurrent values (siblings) to the newest one. True: a different value was dropped.
bool keep_newest_sibling(consensus::Versioned& state) {
  const auto is_text = [](const consensus::Part& part) { return part.kind == consensus::Part::Kind::kText; };
  const auto newest = std::find_if(state.parts.rbegin(), state.parts.rend(), is_text);
  if (newest == state.parts.rend() || redis_value_type_of(state) != ValueType::kString) return false;
  const std::string text = newest->value;
  return std::erase_if(state.parts, [&](const consensus::Part& part) { return is_text(part) && part.value != text; }) >
         0;
}

// Returns the RDB record of a key as clients see it, or an empty string if they see no key. None: the row is malformed.
std::optional<std::string> rdb_record_of_versioned_row(std::string_view key, std::string row, uint64_t now_ms,
                                                       bool& siblings) {
  std::string record;
  consensus::Stamp stamp;
  if (std::string_view text; decode_simple_string_row(row, stamp, text)) {
    rdb::put_expiry_type_and_key(record, rdb::Type::kString, key, 0);
    rdb::put_string(record, text);
    return record;
  }
  auto state = decode_row(row);
  if (!state) return std::nullopt;
  siblings = keep_newest_sibling(*state);
  if (siblings) row = encode_row(*state);
  const std::string dumped = run_on_versioned_row("DUMP", key, row, now_ms),
                    expiry = run_on_versioned_row("PEXPIRETIME", key, row, now_ms);
  if (dumped.starts_with('-')) return std::nullopt;
  std::string_view payload = dumped, number = expiry;
  payload = take_head(payload).text;
  if (payload.size() <= rdb::kFooterBytes) return record;
  const auto expire_ms = static_cast<uint64_t>(std::max<int64_t>(take_head(number).number, 0));
  rdb::put_expiry_type_and_key(record, static_cast<rdb::Type>(payload[0]), key, expire_ms);
  return record += payload.substr(1, payload.size() - 1 - rdb::kFooterBytes);
}
}  // namespace

Result<KeyPage> read_key_page(storage::PinnedRows& rows, const sharding::RangeDescriptor& range,
                              const ExportPageRequest& page_request) {
  const rdb::Dialect* dialect = rdb::find_rdb_dialect(page_request.dialect);
  if (dialect == nullptr) return Error{ErrorCode::kUnsupported, "a node writes no file for " + page_request.dialect};
  return PageReader(rows, range, page_request, *dialect).read();
}

Result<std::string> read_versioned_rows(storage::PinnedRows& rows, const sharding::RangeDescriptor& range,
                                        std::string_view start_position) {
  PageRows found;
  std::string out;
  put_bytes(out,
            collect_page_rows(
                rows, meta_rows_page_request(range, range.keyspace_id, start_position, kVersionedPageBytes), found));
  if (rows.error()) return *rows.error();
  for (const auto& [key, value] : found) {
    put_bytes(out, key);
    put_bytes(out, value);
  }
  return out;
}

Result<KeyPage> merge_replica_rows_into_page(std::span<const std::string> versioned_rows,
                                             const sharding::RangeDescriptor& range,
                                             const ExportPageRequest& page_request) {
  KeyPage page;
  std::map<std::string_view, std::string> merged;
  std::set<std::string_view> malformed;
  for (const std::string& encoded : versioned_rows) {
    Decoder in(encoded);
    if (const std::string_view behind = in.bytes(); !behind.empty() && (page.place.empty() || behind < page.place))
      page.place = behind;
    while (!in.at_end()) {
      const std::string_view key = in.bytes();
      MergedRow both = merge_rows(merged[key], in.bytes());
      if (!in.ok()) return unreadable_key_error(range, key);
      if (both.malformed) malformed.insert(key);
      if (both.changed) merged[key] = std::move(both.row);
    }
  }
  std::optional<uint64_t> named;
  std::string name;
  for (auto& [key, row] : merged) {
    if (!page.place.empty() && key >= page.place) break;  // Some replica has not been read up to this key yet.
    if ((row.empty() && !malformed.contains(key)) || !sharding::user_key_of_meta_row(key, name)) continue;
    bool siblings = false;
    const auto record = malformed.contains(key)
                            ? std::nullopt
                            : rdb_record_of_versioned_row(name, std::move(row), page_request.now_ms, siblings);
    if (!record) CAIRN_TRY_VOID(skip_unreadable_key_or_fail(page, range, page_request, range.number, name));
    if (!record || record->empty()) continue;
    ++page.keys;
    const bool expires = record->starts_with(static_cast<char>(rdb::kExpiryRecord));
    if (page_request.counts)
      page.census.add_key({range.number, expires ? KeyClass::kExpiring : KeyClass::kLasting},
                          rdb::compute_crc64(*record));
    if (siblings) page.odd.push_back({Odd::Kind::kSiblings, range.number, name});
    const uint64_t database = database_in_file(page_request, range.number, name);
    note_key_beside_rules(page, page_request, database);
    if (!page_request.survey && !page_request.only_counts)
      append_rdb_select_if_needed(page, named, database) += *record;
  }
  if (!page_request.counts) page.checksum = rdb::compute_crc64(page.bytes, page_request.checksum);
  return page;
}

Result<KeyPage> read_local_page(std::span<storage::PinnedRows* const> replicas, const sharding::RangeDescriptor& range,
                                const ExportPageRequest& page_request) {
  if (!consensus::is_convergent(range.keyspace_id)) return read_key_page(*replicas.front(), range, page_request);
  std::vector<std::string> rows;
  for (storage::PinnedRows* copy : replicas) {
    CAIRN_TRY(rows.emplace_back(), read_versioned_rows(*copy, range, page_request.place));
  }
  return merge_replica_rows_into_page(rows, range, page_request);
}

// The dialect is part of the format of backups, because digests depend on it.
ExportPageRequest make_count_and_digest_request(uint64_t now_ms) {
  constexpr uint64_t kCensusPageBytes = 1U << 20;
  return {.dialect = "redis-7.4",
          .now_ms = now_ms,
          .bytes = kCensusPageBytes,
          .skips_unreadable = true,
          .counts = true,
          .only_counts = true};
}

void fields(auto& io, ExportPageRequest& r) {
  bool has_retention = r.retention_ms != 0, has_prefixes = !r.prefixes.empty(), has_rules = !r.ruled_prefixes.empty();
  bool leaves_out = !r.left_out.empty();
  io(r.dialect, as_bits<uint64_t>(r.survey, r.skips_unreadable, r.only_counts, has_retention, has_prefixes, has_rules,
                                  leaves_out));
  io(r.now_ms, r.bytes, r.checksum);
  io.require(r.bytes > 0);
  if (has_retention) io(r.retention_ms);
  if (has_prefixes) io(r.prefixes);
  if (has_rules) io(r.ruled_prefixes);
  if (leaves_out) io(r.left_out);
  io.rest(r.place);
  if (io.kReads) r.counts = r.only_counts;
}
std::string ExportPageRequest::encode() const { return to_bytes(*this); }
std::optional<ExportPageRequest> ExportPageRequest::decode(std::string_view encoded) {
  return from_bytes<ExportPageRequest>(encoded);
}

void fields(auto& io, KeyPage& page) {
  io(page.bytes, page.place, page.inside_key, page.keys, page.checksum);
  io.until_end(page.odd, [&](Odd& key) { io(as_fixed(key.kind), key.database, key.name); });
}
std::string KeyPage::encode() const { return to_bytes(*this); }
std::optional<KeyPage> KeyPage::decode(std::string_view encoded) { return from_bytes<KeyPage>(encoded); }

}  // namespace cairn::server
