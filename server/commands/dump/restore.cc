// RESTORE.
#include "server/commands/dump/bitmap_payload.h"
#include "server/commands/dump/rdb.h"
#include "server/commands/dump/rdb_value.h"
#include "server/commands/eviction.h"
#include "server/commands/generic/value_commands.h"
#include "server/commands/hash/hash_view.h"
#include "server/commands/json/path_command.h"
#include "server/commands/list/list_rows.h"
#include "server/commands/set/set_rows.h"
#include "server/commands/sorted_set/sorted_set_rows.h"

namespace cairn::server {
namespace {

struct RestoreOptions {
  bool replace = false, absolute = false;
};

// IDLETIME and FREQ are only checked here. They change no row, and KeyUses takes them from the arguments.
bool parse_restore_options(Call& call, RestoreOptions& options) {
  int64_t idle = -1, frequency = -1;
  for (size_t at = 4; at < call.argv.size(); ++at) {
    const bool has_value = at + 1 < call.argv.size();
    if (call.is(at, "REPLACE")) {
      options.replace = true;
    } else if (call.is(at, "ABSTTL")) {
      options.absolute = true;
    } else if (has_value && frequency < 0 && call.is(at, "IDLETIME")) {
      if (!call.parse_integer_argument(++at, idle)) return false;
      if (idle < 0) return call.reject_with_error("ERR Invalid IDLETIME value, must be >= 0");
    } else if (has_value && idle < 0 && call.is(at, "FREQ")) {
      if (!call.parse_integer_argument(++at, frequency)) return false;
      if (frequency < 0 || frequency > 255)
        return call.reject_with_error("ERR Invalid FREQ value, must be >= 0 and <= 255");
    } else {
      return call.reject_with_error(kSyntaxError);
    }
  }
  return true;
}

bool is_redis_timeseries_payload(std::string_view body) {
  rdb::Input in(body);
  return static_cast<rdb::Type>(in.u8()) == rdb::Type::kModule &&
         rdb::module_name(in.length()) == to_string(ValueType::kSeries);
}

std::optional<rdb::Value> parse_series_as_rdb_value(Call& call, std::string_view bytes) {
  auto dumped = series::parse_dumped_series(call, bytes);
  if (!dumped) return std::nullopt;
  rdb::Value value;
  value.type = ValueType::kSeries;
  value.series = std::move(*dumped);
  return value;
}

bool payload_starts_with_byte(std::string_view payload, uint8_t first) {
  return payload.starts_with(static_cast<char>(first));
}

// Reads the list whose elements are the parts of a document's text.
std::optional<rdb::Value> parse_document_from_list_parts(Call& call, std::string_view end) {
  rdb::Input in(end);
  const uint64_t parts = in.length();
  List list(call, call.argv[1]);
  if (!list.usable()) return std::nullopt;
  if (!in.ok() || !in.at_end() || parts == 0 || parts != list.size()) {
    call.reject_with_error("ERR Bad data format: the key is no list with the parts of this document");
    return std::nullopt;
  }
  std::string text;
  list.visit_from_row({}, [&](std::string_view /*row*/, std::string_view part) {
    if (text.size() + part.size() > kReplyBytesMax) call.refuse(json::kTooLarge);
    if (call.ok()) text += part;
    return call.reserve_memory(part.size());
  });
  Result<json::Parsed> parsed = call.ok() ? json::parse_json_value_argument(call, text) : Error{};
  if (!parsed && call.ok()) call.reject_with_error(parsed.error().message);
  if (!parsed) return std::nullopt;
  rdb::Value value;
  value.type = ValueType::kJson;
  value.document = std::move(*parsed);
  return value;
}

std::optional<rdb::Value> parse_bitmap_as_rdb_value(Call& call, std::string_view body,
                                                    std::optional<rdb::RestoredBitmap>& bitmap) {
  if (bitmap = rdb::parse_bitmap_payload(call, body); !bitmap) return std::nullopt;
  if (!is_above_limit(call.ctx.rows, bitmap->length)) return rdb::Value();
  call.reject_with_error(kValueAboveLimit);
  return std::nullopt;
}

// Returns nothing if the command must stop. A string above kStringBytesMax goes to `bitmap`, and its Value is empty.
std::optional<rdb::Value> verify_and_parse_restore_payload(Call& call, std::string_view payload,
                                                           std::optional<rdb::RestoredBitmap>& bitmap) {
  const bool string = payload.starts_with('\0');  // Long strings can be written only on the event loop.
  if (!string && !call.spend(payload.size() / 32)) return std::nullopt;
  const auto checked = rdb::verify_and_strip_dump_footer(payload);
  if (!checked) {
    call.reject_with_error("ERR DUMP payload version or checksum are wrong");
    return std::nullopt;
  }
  if (rdb::is_bitmap_payload(checked->body)) return parse_bitmap_as_rdb_value(call, checked->body, bitmap);
  if (payload_starts_with_byte(checked->body, rdb::kDocumentEnd))
    return parse_document_from_list_parts(call, checked->body.substr(1));
  const bool marked = payload_starts_with_byte(checked->body, rdb::kStreamEnd) ||
                      payload_starts_with_byte(checked->body, rdb::kAddition);
  const std::string_view body = checked->body.substr(marked ? 1 : 0);
  if (body.starts_with(static_cast<char>(rdb::Type::kSeries))) return parse_series_as_rdb_value(call, body.substr(1));
  // The size of such a payload does not tell how many samples it has.
  if (is_redis_timeseries_payload(body) && !call.expect(WorkBudget::kBackground)) return std::nullopt;
  auto value = rdb::parse_dump_payload_value(body, checked->version, [&](size_t bytes) {
    return string || (call.spend(WorkBudget::kRow + WorkBudget::of_scanned(bytes)) && call.reserve_memory(bytes));
  });
  if (!value) {
    call.reject_with_error("ERR Bad data format: " + value.error());
    return std::nullopt;
  }
  if (value->type != ValueType::kSeries) return std::move(*value);
  std::string own_form;
  series::encode_dumped_series(value->series, own_form);
  return parse_series_as_rdb_value(call, own_form);
}

void restore_hash(Call& call, const rdb::Value& value, uint64_t expire_ms) {
  HashView hash(call, call.argv[1]);
  hash.set(std::vector<std::string_view>(value.items.begin(), value.items.end()), {});
  for (size_t i = 0; i < value.expiries.size(); ++i) {
    if (value.expiries[i] != 0) hash.expire(value.items[2 * i], value.expiries[i]);
  }
  call.wrote_row();
  KeyAccess key(call.ctx, call.argv[1]);
  if (expire_ms != 0 && call.record_read_result(key.load()) && key.found()) key.set_expiry(expire_ms);
}

// Consumers and deliveries that the stream has already stay as they are.
void restore_stream_ids_and_groups(Stream& stream, const rdb::Value& value) {
  stream.set_last_id(value.last_id);
  stream.highest_deleted = value.highest_deleted;
  stream.added = value.added;
  for (const auto& [name, dumped] : value.groups) {
    Group group(stream, name);
    const bool is_new = !group.exists();
    if (is_new) group.create();
    group.last_id = dumped.last_id;
    group.entries_read = dumped.entries_read;
    for (const auto& [consumer, times] : dumped.consumers) {
      if (is_new || group.consumer(consumer) == nullptr) group.restore_consumer(consumer, times);
    }
    for (const Delivery& delivery : dumped.deliveries) {
      if (is_new || !group.find_pending_entry(delivery.id)) group.add_pending_entry(delivery);
    }
    group.save();
  }
}

void restore_stream(Call& call, const rdb::Value& value, uint64_t expire_ms) {
  Stream stream(call, call.argv[1]);
  const std::vector<std::string_view> items(value.items.begin(), value.items.end());
  size_t at = 0;
  for (const auto& [id, count] : value.entries)
    stream.append(id, Argv(items).subspan(std::exchange(at, at + count), count));
  restore_stream_ids_and_groups(stream, value);
  stream.rows.expire_ms = expire_ms;
  stream.save();
}

// The stream keeps its entries and its expiry.
void restore_metadata_into_existing_stream(Call& call, const rdb::Value& value) {
  if (value.type != ValueType::kStream || !value.entries.empty())
    return call.reply.error("ERR Bad data format: the end of a stream has only ids and groups");
  Stream stream(call, call.argv[1]);
  if (!stream.usable()) return;
  if (stream.newest_entry_id() > value.last_id)
    return call.reply.error("ERR Bad data format: the last id of the stream does not fit its entries");
  restore_stream_ids_and_groups(stream, value);
  stream.save();
  notify(call.ctx, kGenericEvent, "restore", call.argv[1]);
  call.reply.ok();
}

// The old value is deleted already. If the document turns out too large, the command is refused, which rolls that
// deletion back.
void restore_json_document(Call& call, const rdb::Value& value, uint64_t expire_ms) {
  json::Document document(call, call.argv[1]);
  document.set_expiry(expire_ms);
  const Result<void> stored = document.replace_root(value.document, {});
  if (!stored) call.refuse(call.ctx.rows.keep(stored.error().message));
}

void restore_bloom_filter(Call& call, const rdb::Value& value, uint64_t expire_ms) {
  Collection rows(call, call.argv[1], Encoding::kBloom);
  rows.count = 1 + value.items.size() / 2;
  rows.expire_ms = expire_ms;
  rows.use_row_layout_if_large(rows.count);
  for (size_t i = 0; i < value.items.size(); i += 2) rows.put_row(value.items[i], value.items[i + 1]);
  rows.save_or_delete_if_empty(value.shape);
}

// Returns false if the command must stop.
bool extend_bloom_filter(Call& call, const rdb::Value& value) {
  Collection rows(call, call.argv[1], Encoding::kBloom);
  if (!rows.usable()) return false;
  if (rows.header() != value.shape)
    return call.reject_with_error("ERR Bad data format: the blocks are of another Bloom filter");
  for (size_t i = 0; i < value.items.size(); i += 2) rows.count += rows.get_row(value.items[i]) ? 0 : 1;
  for (size_t i = 0; i < value.items.size(); i += 2) rows.put_row(value.items[i], value.items[i + 1]);
  rows.save_or_delete_if_empty(value.shape);
  return call.ok();
}

// Adds the blocks of a time series or Bloom filter to an existing key, which keeps its expiry.
void extend_series_or_bloom_and_reply(Call& call, const rdb::Value& value) {
  const bool added = value.type == ValueType::kSeries ? series::merge_dump_into_series(call, call.argv[1], value.series)
                                                      : extend_bloom_filter(call, value);
  if (!added) return;
  notify(call.ctx, kGenericEvent, "restore", call.argv[1]);
  call.reply.ok();
}

void restore_bitmap(Call& call, const rdb::RestoredBitmap& bitmap, uint64_t expire_ms) {
  notify(call.ctx, kNewKeyEvent, "new", call.argv[1]);
  KeyAccess key(call.ctx, call.argv[1]);
  bitmap.bits.store(key, bitmap.length, expire_ms);
}

// Creates the key from `value`. Requires: the key does not exist.
void restore_value(Call& call, const rdb::Value& value, uint64_t expire_ms) {
  const std::string_view key = call.argv[1];
  switch (value.type) {
    case ValueType::kString: {
      notify(call.ctx, kNewKeyEvent, "new", key);
      KeyAccess string(call.ctx, key);
      return put_string_keeping_sparse(call, string, value.items[0], expire_ms);
    }
    case ValueType::kHash: return restore_hash(call, value, expire_ms);
    case ValueType::kStream: return restore_stream(call, value, expire_ms);
    case ValueType::kSeries: return series::restore_series(call, key, value.series, expire_ms);
    case ValueType::kJson: return restore_json_document(call, value, expire_ms);
    case ValueType::kBloom: return restore_bloom_filter(call, value, expire_ms);
    case ValueType::kList: {
      List list(call, key);
      list.rows().use_row_layout_if_large(value.items.size());
      for (const std::string& element : value.items) list.push(End::kHigh, element);
      list.rows().expire_ms = expire_ms;
      return list.save();
    }
    case ValueType::kSet: {
      Collection set(call, key, Encoding::kSet);
      fill_set(set, value.items);
      set.expire_ms = expire_ms;
      return set.save_or_delete_if_empty();
    }
    case ValueType::kSortedSet: {
      SortedSet set(call, key);
      std::vector<std::string> order_keys;
      for (size_t i = 0; i < value.items.size() && call.reserve_memory(value.items[i].size()); ++i)
        order_keys.push_back(encode_score_member_key(value.scores[i], value.items[i]));
      set.fill(order_keys);
      set.rows.expire_ms = expire_ms;
      return set.save();
    }
  }
}

}  // namespace

void run_restore(Call& call) {
  RestoreOptions options;
  KeyAccess key(call.ctx, call.argv[1]);
  if (!parse_restore_options(call, options) || !call.record_read_result(key.load())) return;
  if (key.found() && !options.replace) return call.reply.error("BUSYKEY Target key name already exists.");
  int64_t ttl = 0;
  if (!call.parse_integer_argument(2, ttl)) return;
  if (ttl < 0) return call.reply.error("ERR Invalid TTL value, must be >= 0");
  std::optional<rdb::RestoredBitmap> bitmap;
  const auto value = verify_and_parse_restore_payload(call, call.argv[3], bitmap);
  if (!value) return;
  const bool adds = payload_starts_with_byte(call.argv[3], rdb::kAddition);
  if (payload_starts_with_byte(call.argv[3], rdb::kStreamEnd))
    return restore_metadata_into_existing_stream(call, *value);
  if (adds && value->type != ValueType::kSeries && value->type != ValueType::kBloom)
    return call.reply.error("ERR Bad data format: only a time series and a Bloom filter take more blocks");
  if (adds && key.found()) return extend_series_or_bloom_and_reply(call, *value);
  const uint64_t now = call.ctx.rows.now_ms();
  const uint64_t expire_ms =
      std::min<uint64_t>(static_cast<uint64_t>(ttl) + (ttl == 0 || options.absolute ? 0 : now), kIntegerMax);
  call.reply.ok();
  if (expire_ms != 0 && expire_ms <= call.ctx.rows.deletes_by_ms()) return key.erase();
  key.drop();
  bitmap ? restore_bitmap(call, *bitmap, expire_ms) : restore_value(call, *value, expire_ms);
  notify(call.ctx, kGenericEvent, "restore", call.argv[1]);
}

}  // namespace cairn::server
