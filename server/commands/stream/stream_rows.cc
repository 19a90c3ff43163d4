#include "server/commands/stream/stream_rows.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "base/append.h"
#include "server/commands/transaction.h"

namespace cairn::server {
namespace {
constexpr size_t kIdBytes = 16;
constexpr uint64_t kEntriesAtFirst = 1024;
// More entries are removed by prefix deletions, of which a trim needs about this many.
constexpr uint64_t kTrimmedOneByOne = 1024;
}  // namespace

std::string row_name_for_stream_id(std::string prefix, StreamId id) {
  prefix.reserve(prefix.size() + kIdBytes + 1);
  put_big_u64(prefix, id.ms);
  put_big_u64(prefix, id.sequence);
  return prefix;
}

StreamId id_of_row(std::string_view row) {
  const char* id = row.substr(row.size() - kIdBytes).data();
  return {get_big_u64(id), get_big_u64(id + sizeof(uint64_t))};
}

void put_id(std::string& out, StreamId id) {
  put_varint(out, id.ms);
  put_varint(out, id.sequence);
}

StreamId get_id(Decoder& in) { return {in.varint(), in.varint()}; }

Stream::Stream(Call& call, std::string_view key) : rows(call, key, Encoding::kStream) {
  if (!exists() || rows.wrong_type()) return;
  Decoder in(rows.header());
  for (StreamId* id : {&first_, &last_, &highest_deleted}) *id = get_id(in);
  for (uint64_t* number : {&added, &groups, &groups_made, &generation_}) *number = in.varint();
  if (!in.ok()) call.refuse(kCorruptRow);
}

void Stream::save() {
  // Groups need rows of their own, because a write of the meta row modifies the key for WATCH and for client caches.
  if (groups > 0) rows.use_row_layout();
  std::string header;
  header.reserve(3 * 2 * sizeof(uint64_t) + 4 * kVarintBytesMax);
  for (const StreamId id : {first_, last_, highest_deleted}) put_id(header, id);
  for (const uint64_t number : {added, groups, groups_made, generation_}) put_varint(header, number);
  rows.save_or_delete_if_empty(header);
}

std::string Stream::entry_prefix() const {
  std::string prefix = "x";
  put_varint(prefix, generation_);
  return prefix;
}

Interval Stream::entry_row_interval(StreamId low, StreamId high) const {
  if (size() == 0) return {};
  if (std::max(low, first_) > std::min(high, last_)) return {};
  // No row lies above the last id, so use a constant bound there. The last id may change before a retry, and a page
  // fetched from disk is reused only for equal bounds.
  const StreamId end = high >= last_ ? kHighestId : high;
  return {row_name_for_stream_id(entry_prefix(), std::max(low, first_)),
          next_name(row_name_for_stream_id(entry_prefix(), end))};
}

std::optional<StreamId> Stream::newest_entry_id() {
  if (read_entry_fields(last_)) return last_;
  return rows.row_name_at_offset(entry_row_interval(first_, last_), End::kHigh).transform(id_of_row);
}

std::optional<std::string_view> Stream::read_entry_fields(StreamId id) {
  if (size() == 0 || id < first_ || id > last_) return std::nullopt;
  return rows.get_row(row_name_for_stream_id(entry_prefix(), id));
}

std::vector<StreamId> Stream::list_entry_ids(StreamId low, StreamId high, uint64_t limit) {
  std::vector<StreamId> found;
  rows.scan_rows(entry_row_interval(low, high), {End::kLow, limit, false}, [&](std::string_view row, std::string_view) {
    found.push_back(id_of_row(row));
    return found.size() < limit;
  });
  return found;
}

void Stream::visit_entries_from(StreamId from, const std::function<bool(StreamId, Argv)>& visit) {
  if (!rows.call().expect(size())) return;
  std::vector<std::string_view> words;
  rows.scan_rows(entry_row_interval(from, last_), {.expected = size()},
                 [&](std::string_view row, std::string_view fields) {
                   Decoder in(fields);
                   const uint64_t items = in.varint();
                   if (!read_words(in.rest(), words) || words.size() != items) rows.call().refuse(kCorruptRow);
                   return rows.call().ok() && visit(id_of_row(row), words);
                 });
}

void Stream::append_entry_to_reply(StreamId id, std::optional<std::string_view> fields,
                                   std::span<const uint64_t> trailing_integers) {
  Call& call = rows.call();
  call.reply.array(2 + trailing_integers.size());
  call.reply.bulk(id.text());
  if (!fields) return call.reply.null_array();
  Decoder in(*fields);
  uint64_t items = in.varint();
  call.reply.array(items);
  for (; items > 0 && in.ok(); --items) call.reply_bulk(in.bytes());
  for (const uint64_t number : trailing_integers) call.count(number);
  if (!in.ok()) call.refuse(kCorruptRow);
}

std::vector<StreamId> Stream::append_entries_to_reply(StreamId low, StreamId high, End from, uint64_t limit,
                                                      std::span<const uint64_t> trailing_integers) {
  std::vector<StreamId> ids;
  rows.scan_rows(entry_row_interval(low, high), {from, std::min(limit, kEntriesAtFirst)},
                 [&](std::string_view row, std::string_view fields) {
                   append_entry_to_reply(ids.emplace_back(id_of_row(row)), fields, trailing_integers);
                   return ids.size() < limit && rows.call().ok();
                 });
  return ids;
}

void Stream::reply_with_entry_array(StreamId low, StreamId high, End from, uint64_t limit) {
  const size_t start = rows.call().reply.size();
  rows.call().insert_array_header(start, append_entries_to_reply(low, high, from, limit).size());
}

void Stream::store_entry_fields(StreamId id, Argv fields) {
  std::string& value = value_scratch();
  put_varint(value, fields.size());
  for (const std::string_view item : fields) put_bytes(value, item);
  // This builds the name of row_name_for_stream_id() in place, which saves an allocation for each entry.
  const std::string prefix = entry_prefix();
  const size_t name_bytes = prefix.size() + kIdBytes;
  char* const name = rows.name_room(name_bytes);
  write_fixed(write_fixed(write_raw(name, prefix), std::byteswap(id.ms)), std::byteswap(id.sequence));
  rows.put_row({name, name_bytes}, value);
}

void Stream::append(StreamId id, Argv fields) {
  store_entry_fields(id, fields);
  if (rows.count++ == 0) first_ = id;
  last_ = id;
  ++added;
}

void Stream::set_first_id_from_row(const std::optional<std::string>& row) {
  if (!row && size() > 0) rows.call().refuse(kCorruptRow);
  if (rows.call().ok()) first_ = row ? id_of_row(*row) : kLowestId;
}

bool Stream::erase(StreamId id) {
  if (!read_entry_fields(id)) return false;
  rows.remove_row(row_name_for_stream_id(entry_prefix(), id));
  --rows.count;
  highest_deleted = std::max(highest_deleted, id);
  if (id == first_) set_first_id_from_row(rows.row_name_at_offset(entry_row_interval(id, last_), End::kLow));
  return true;
}

void Stream::trim_listed_entries(std::span<const StreamId> trimmed_ids) {
  if (trimmed_ids.empty()) return;
  const std::vector<StreamId> first = list_entry_ids(first_, trimmed_ids.back(), trimmed_ids.size());
  if (!rows.call().ok()) return;
  const auto oldest = static_cast<size_t>(std::ranges::mismatch(trimmed_ids, first).in1 - trimmed_ids.begin());
  trim_oldest(oldest);
  for (const StreamId id : trimmed_ids.subspan(oldest)) {
    rows.remove_row(row_name_for_stream_id(entry_prefix(), id));
    --rows.count;
    highest_deleted = std::max(highest_deleted, id);
  }
}

uint64_t Stream::count_below(StreamId id, uint64_t limit) {
  if (id <= first_) return 0;
  if (id > last_) return std::min(size(), limit);
  uint64_t count = 0;
  rows.scan_rows(entry_row_interval(first_, id.previous()), {.values = false},
                 [&](std::string_view, std::string_view) { return ++count < limit; });
  return count;
}

void Stream::trim_oldest(uint64_t count) {
  // In a busy stream the next entry is of the same millisecond, and a lookup finds it faster than a scan.
  for (; count > 0 && count <= kTrimmedOneByOne && read_entry_fields(first_.next()); --count, --rows.count)
    rows.remove_row(row_name_for_stream_id(entry_prefix(), std::exchange(first_, first_.next())));
  if (count == 0) return;
  const Interval all = entry_row_interval(first_, last_);
  rows.count -= count;
  std::optional<std::string> survivor;
  if (count <= kTrimmedOneByOne) {
    const std::vector<std::string> oldest = rows.list_row_names(all, End::kLow, count + 1);
    for (size_t i = 0; i < std::min<size_t>(count, oldest.size()); ++i) rows.remove_row(oldest[i]);
    if (oldest.size() > count) survivor = oldest.back();
  } else if (size() == 0) {
    rows.discard_rows_with_prefix(entry_prefix());
  } else {
    survivor = count < size() ? rows.row_name_at_offset(all, End::kLow, count)
                              : rows.row_name_at_offset(all, End::kHigh, size() - 1);
    if (survivor) rows.discard_rows_between(all.from, *survivor);
  }
  set_first_id_from_row(survivor);
}

void Stream::set_last_id(StreamId id) {
  if (size() == 0 && id < last_) ++generation_;
  last_ = id;
}

std::optional<uint64_t> Stream::entries_added_up_to(StreamId id) const {
  if (added == 0 || id == last_ || (size() == 0 && id < last_)) return added;
  if (id > first_ || has_gaps_from(kLowestId)) return std::nullopt;
  return added - size() + (id == first_ ? 1 : 0);
}

}  // namespace cairn::server
