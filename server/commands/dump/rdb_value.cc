#include "server/commands/dump/rdb_value.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cmath>
#include <unordered_set>

#include "server/commands/bitmap/sparse_bitmap.h"
#include "server/commands/bloom/filter.h"
#include "server/commands/dump/cbor.h"
#include "server/commands/dump/exported_series.h"
#include "server/commands/dump/module_series.h"
#include "server/commands/dump/packed.h"
#include "server/commands/hash/hash_view.h"
#include "server/commands/json/printer.h"
#include "server/commands/json/text_parser.h"
#include "server/commands/series/codec/block.h"
#include "server/commands/sorted_set/sorted_set_rows.h"
#include "server/resp/number.h"
#include "server/resp/reply_limit.h"

namespace cairn::server::rdb {
namespace {
constexpr std::string_view kOfModule = "the value belongs to a module, and Cairn loads none";
constexpr std::string_view kMalformedFilter = "the Bloom filter is malformed";

// The first fault fails the input, which ends every loop.
class ValueReader {
 public:
  ValueReader(Input& in, uint16_t version, const Admit& admit, const PieceOptions& cutting)
      : in_(in), version_(version), admit_(admit), cutting_(cutting), long_texts_(in.long_texts()) {}

  Value read(Type type) {
    read_typed(type);
    check_piece();
    return std::move(value_);
  }

 private:
  using Container = bool (*)(std::string_view, const ItemSink&);

  bool need(bool condition, std::string_view fault = {}) { return in_.fail_unless(condition, fault); }
  uint64_t length() { return in_.length(); }
  std::string text() { return in_.read_string(admit_); }
  bool lacks_text() const { return in_.long_texts() != long_texts_; }

  void check_piece() {
    const bool hash = value_.type == ValueType::kHash;
    need(!hash || value_.items.size() % 2 == 0, "a field has no value");
    need(std::ranges::none_of(value_.scores, [](double score) { return std::isnan(score); }), "a score is no number");
    need(std::ranges::all_of(value_.expiries, [](uint64_t ms) { return ms <= kFieldExpiryMax; }),
         "the expiry of a field is out of range");
    if (lacks_text() || !(hash || value_.type == ValueType::kSet || value_.type == ValueType::kSortedSet)) return;
    std::unordered_set<std::string_view> names;
    for (size_t i = 0; i < value_.items.size() && in_.ok(); i += hash ? 2 : 1)
      need(names.insert(value_.items[i]).second, "a member or field occurs twice");
  }

  // Call this after each element, field or entry, which has `items` items. If it overfills the piece, it starts the
  // next piece.
  void end_element(size_t items) {
    const size_t before = std::exchange(ended_bytes_, piece_bytes_);
    if (piece_bytes_ <= cutting_.piece_bytes || value_.items.size() <= items) return;
    const auto move_last = [](auto& from, auto& to, size_t count) {
      const auto first = from.end() - static_cast<ptrdiff_t>(std::min(count, from.size()));
      to.assign(std::move_iterator(first), std::move_iterator(from.end()));
      from.erase(first, from.end());
    };
    Value next;
    next.type = value_.type;
    next.shape = value_.shape;
    next.has_shortened_expiries = value_.has_shortened_expiries;
    next.bitmap_bytes = value_.bitmap_bytes;
    move_last(value_.offsets, next.offsets, 1);
    move_last(value_.items, next.items, items);
    move_last(value_.scores, next.scores, 1);
    move_last(value_.expiries, next.expiries, 1);
    move_last(value_.entries, next.entries, 1);
    check_piece();
    need(in_.ok() && cutting_.take(value_));
    value_ = std::move(next);
    ended_bytes_ = piece_bytes_ -= before;
  }

  int64_t number_of(std::string_view item) {
    int64_t number = 0;
    need(parse_integer(item, number));
    return number;
  }

  bool add(std::string_view item) {
    if (need(admit_(item.size()))) value_.items.emplace_back(item);
    piece_bytes_ += item.size() + cutting_.item_bytes;
    return in_.ok();
  }

  template <class Fn>
  void repeat(Fn read_one) {
    for (uint64_t left = length(); left > 0 && in_.ok(); --left) read_one();
  }

  // Reads a packed container whose elements have `items` items each. If `other` is set, it gets one further item of
  // each element.
  void unpack(Container container, size_t items = 1, const ItemSink& other = {}) {
    const size_t period = items + (other ? 1 : 0);
    const std::string packed = text();
    size_t count = 0;
    need(lacks_text() || container(packed, [&](std::string_view item) {
           const bool good = count++ % period == items ? other(item) : add(item);
           if (good && count % period == 0) end_element(items);
           return good && in_.ok();
         }));
    need(!other || count % period == 0);
  }

  ValueReader& as(ValueType type) {
    value_.type = type;
    return *this;
  }

  void read_string() {
    const std::optional<StringHeader> header = cutting_.take ? in_.read_string_header() : std::nullopt;
    if (!header) return void(add(text()));
    if (header->length > kBitmapBytesMax) {
      value_.unsupported = "a string of more than 512 MiB";
      return in_.skip(header->stored_bytes);
    }
    if (header->length > kStringBytesMax) {
      value_.bitmap_bytes = header->length;
      return in_.visit_string(*header, [&](uint64_t offset, std::string_view part) { add_bitmap_part(offset, part); });
    }
    std::string whole = in_.read_string(*header, admit_);
    if (whole.size() <= std::max(cutting_.piece_bytes, kBitmapBlockBytes) ||
        !is_sparse_text(whole, cutting_.item_bytes))
      return void(value_.items.push_back(std::move(whole)));
    value_.bitmap_bytes = whole.size();
    add_bitmap_part(0, whole);
  }

  // Adds each block as an item, without the zeros at its ends. Even a bitmap of zeros has one item.
  void add_bitmap_part(uint64_t offset, std::string_view part) {
    const size_t block_bytes = std::min(kBitmapBlockBytes, cutting_.piece_bytes);
    for (size_t at = 0; at < part.size() && in_.ok(); at += block_bytes) {
      const std::string_view block = without_trailing_zeros(part.substr(at, block_bytes));
      if (block.empty() && offset + at != 0) continue;
      const size_t zeros = block.empty() ? 0 : block.find_first_not_of('\0');
      value_.offsets.push_back(offset + at + zeros);
      if (add(block.substr(zeros))) end_element(1);
    }
  }

  void read_typed(Type type) {
    switch (is_known_type(type, version_) ? type : Type::kSeries) {
      case Type::kString: return read_string();
      case Type::kList: return as(ValueType::kList).repeat([&] { read_element(); });
      case Type::kListZiplist: return as(ValueType::kList).unpack(read_ziplist);
      case Type::kListZiplists: return as(ValueType::kList).repeat([&] { unpack(read_ziplist); });
      case Type::kListListpacks: return as(ValueType::kList).repeat([&] { read_list_node(); });
      case Type::kSet: return as(ValueType::kSet).repeat([&] { read_element(); });
      case Type::kSetIntset: return as(ValueType::kSet).unpack(read_intset);
      case Type::kSetListpack: return as(ValueType::kSet).unpack(read_listpack);
      case Type::kSortedSet:
      case Type::kSortedSetText: return as(ValueType::kSortedSet).repeat([&] { read_scored(type); });
      case Type::kSortedSetZiplist: return as(ValueType::kSortedSet).unpack_scored(read_ziplist);
      case Type::kSortedSetListpack: return as(ValueType::kSortedSet).unpack_scored(read_listpack);
      case Type::kHash: return as(ValueType::kHash).repeat([&] { read_element(2); });
      case Type::kHashZipmap: return as(ValueType::kHash).unpack(read_zipmap, 2);
      case Type::kHashZiplist: return as(ValueType::kHash).unpack(read_ziplist, 2);
      case Type::kHashListpack: return as(ValueType::kHash).unpack(read_listpack, 2);
      case Type::kExpiringHashEarly:
      case Type::kExpiringListpackEarly:
      case Type::kExpiringHash:
      case Type::kExpiringListpack: return as(ValueType::kHash).read_expiring_hash(type);
      case Type::kStream5:
      case Type::kStream:
      case Type::kStream72:
      case Type::kStream86:
      case Type::kStream88: return as(ValueType::kStream).read_stream(type);
      case Type::kModule: return read_module();
      case Type::kModuleEarly: need(false, kOfModule); break;
      case Type::kBloom: return as(ValueType::kBloom).read_bloom_filter();
      case Type::kArray:
      case Type::kSeries: break;
    }
    need(false, "Cairn does not know " + describe_unknown_type(type, version_));
  }

  void read_element(size_t items = 1) {
    for (size_t i = 0; i < items; ++i) add(text());
    end_element(items);
  }

  void read_module() {
    const uint64_t id = length(), version = id & kModuleVersionMask;
    ModuleParts parts(in_, admit_);
    const auto add_samples = [this](std::span<const series::Sample> block) { return add_block(block); };
    if (cutting_.take && id == exported_series_module_id()) {  // Only files have this form, and RESTORE does not.
      as(ValueType::kSeries);
      return void(need(read_exported_series(parts, value_.series, add_samples), "the time series is malformed"));
    }
    value_.unsupported = describe_module_if_unsupported(id);
    if (!value_.unsupported.empty()) return void(parts.expect_end_and_skip_remainder());
    if (module_name(id) == to_string(ValueType::kJson)) return as(ValueType::kJson).read_document(parts, version);
    as(ValueType::kSeries);
    value_.unsupported = read_module_series(parts, version, value_.series, add_samples);
  }

  // The text of a document may be six times as long as its stored form.
  void read_document(ModuleParts& parts, uint64_t version) {
    const size_t text_bytes_max = std::exchange(in_.text_bytes_max, std::max(in_.text_bytes_max, kReplyBytesMax));
    std::string bytes = parts.read_string();
    in_.text_bytes_max = text_bytes_max;
    if (!parts.expect_end_and_skip_remainder()) {
      value_.unsupported =
          lacks_text() ? "a JSON document of more than 256 MiB" : "a JSON document in an unknown layout";
      return;
    }
    Result<json::Parsed> parsed = version == kJsonAsText ? json::parse_json_text(bytes) : parse_cbor(bytes);
    if (parsed && parsed->bytes.size() > json::kDocumentBytesMax)
      parsed = Error{.message = std::string(json::kTooLarge)};
    if (!parsed) {
      const std::string& error = parsed.error().message;
      value_.unsupported = fmt::format("a JSON document that is refused ({})", error.substr(error.find(' ') + 1));
    } else if (cutting_.take) {
      cut_text(version == kJsonAsText ? std::move(bytes) : text_of(*parsed));
    } else {
      value_.document = std::move(*parsed);
    }
  }

  static std::string text_of(const json::Parsed& document) {
    WorkBudget unlimited;
    json::Source source(unlimited);
    source.raise_step_limit_for(document.bytes.size());
    return json::to_json_text(source, document.value());
  }

  void cut_text(std::string_view text) {
    for (; text.size() > cutting_.piece_bytes && in_.ok(); text.remove_prefix(cutting_.piece_bytes)) {
      value_.items.assign(1, std::string(text.substr(0, cutting_.piece_bytes)));
      need(cutting_.take(value_));
    }
    value_.items.assign(1, std::string(text));
  }

  // A few bytes can stand for thousands of samples, so a piece counts them with their size in memory.
  bool add_block(std::span<const series::Sample> samples) {
    if (piece_bytes_ != 0 && piece_bytes_ + samples.size_bytes() > cutting_.piece_bytes) {
      need(cutting_.take(value_));
      value_.series.blocks.clear();
      piece_bytes_ = 0;
    }
    std::string block;
    series::append_encoded_sample_block(block, samples, series::Codec::kDecimal);
    put_bytes(value_.series.blocks, block);
    piece_bytes_ += samples.size_bytes();
    return need(piece_bytes_ / sizeof(series::Sample) <= series::kDumpedSamplesMax,
                "the series has more than 100000000 samples");
  }

  void read_bloom_filter() {
    value_.shape = text();
    const std::optional<bloom::Shape> shape = bloom::Shape::decode(value_.shape);
    if (!need(shape.has_value(), kMalformedFilter)) return;
    std::string previous;
    repeat([&] {
      const std::string name = text(), block = text();
      need(name > previous && shape->is_valid_block_row(name, block), kMalformedFilter);
      add(previous = name);
      add(block);
      end_element(2);
    });
  }

  void read_list_node() {
    constexpr uint64_t kPlain = 1, kPacked = 2;
    const uint64_t form = length();
    if (need(form == kPlain || form == kPacked)) form == kPacked ? unpack(read_listpack) : read_element();
  }

  void read_scored(Type type) {
    constexpr uint8_t kInfinity = 254, kMinusInfinity = 255;
    add(text());
    double& score = value_.scores.emplace_back();
    if (type == Type::kSortedSet) {
      score = std::bit_cast<double>(in_.u64());
    } else {
      const uint8_t size = in_.u8();
      need(parse_score(size == kInfinity ? "inf" : size == kMinusInfinity ? "-inf" : in_.read_bytes(size), score));
    }
    end_element(1);
  }

  void unpack_scored(Container container) {
    unpack(container, 1, [&](std::string_view item) { return parse_score(item, value_.scores.emplace_back()); });
  }

  void read_expiring_hash(Type type) {
    const uint64_t earliest = type >= Type::kExpiringHash ? in_.u64() : 1;
    if (type == Type::kExpiringListpack || type == Type::kExpiringListpackEarly) {
      return unpack(read_listpack, 2, [&](std::string_view item) {
        value_.expiries.push_back(static_cast<uint64_t>(number_of(item)));
        return in_.ok();
      });
    }
    repeat([&] {
      const uint64_t later = version_ < kValkeyVersions ? length() : 0;
      add(text());
      add(text());
      const uint64_t ms = version_ >= kValkeyVersions ? in_.u64() : later == 0 ? 0 : earliest + later - 1;
      const bool is_too_late = version_ >= kValkeyVersions && ms > kFieldExpiryMax && ms <= INT64_MAX;
      value_.has_shortened_expiries = value_.has_shortened_expiries || is_too_late;
      value_.expiries.push_back(ms == UINT64_MAX ? 0 : is_too_late ? kFieldExpiryMax : ms);
      end_element(2);
    });
  }

  StreamId id() { return {length(), length()}; }
  static StreamId raw_id(auto& in) { return {std::byteswap(in.u64()), std::byteswap(in.u64())}; }

  void read_stream(Type type) {
    repeat([&] { read_stream_node(); });
    value_.miscounted = length() != entries_;
    value_.added = entries_;
    value_.last_id = id();
    need(newest_ <= value_.last_id, "the last id of the stream does not fit its entries");
    if (type >= Type::kStream) {
      id();  // Skips the id of the first entry.
      value_.highest_deleted = id();
      value_.added = length();
    }
    repeat([&] {
      const auto [group, fresh] = value_.groups.try_emplace(text());
      if (need(fresh && admit_(group->first.size()))) read_group(type, group->second);
    });
    if (type >= Type::kStream86) skip_producers();
  }

  // Redis remembers what each producer has sent lately, for an option of XADD that Cairn lacks.
  void skip_producers() {
    length();  // how long ids are remembered
    length();  // how many ids are remembered per producer
    repeat([&] {
      value_.had_producers = true;
      text();
      repeat([&] {
        text();
        id();
      });
    });
    length();  // the number of entries added with this option
    length();  // the number of duplicates
  }

  // The entries of a node store their ids relative to the node's id, and may omit the field names that the node lists.
  void read_stream_node() {
    // A node holds at least one whole entry, whose fields and values together may be as large as the largest command.
    constexpr size_t kNodeBytesMax = size_t{80} << 20;
    const size_t text_bytes_max = in_.text_bytes_max;
    if (cutting_.take) in_.text_bytes_max = std::max(text_bytes_max, kNodeBytesMax);
    const std::string key = text(), packed = text();
    in_.text_bytes_max = text_bytes_max;
    if (lacks_text()) return;
    Decoder key_bytes(key);
    const StreamId base = raw_id(key_bytes);
    std::vector<std::string> items;
    need(key_bytes.ok() && key_bytes.at_end() &&
         read_listpack(packed, [&](std::string_view item) { return admit_(items.emplace_back(item).size()); }));
    size_t at = 0;
    const auto next = [&] { return need(at < items.size()) ? std::string_view(items[at++]) : ""; };
    const auto number = [&] { return static_cast<uint64_t>(number_of(next())); };
    const uint64_t live = number(), deleted = number();
    std::vector<std::string_view> fields;
    for (uint64_t left = number(); left > 0 && in_.ok(); --left) fields.push_back(next());
    need(number() == 0);
    for (uint64_t left = live + deleted; left > 0 && in_.ok(); --left) {
      const int64_t flags = number_of(next());
      const StreamId id{base.ms + number(), base.sequence + number()};
      const bool shared = (flags & kEntryHasNodeFields) != 0;
      const size_t before = value_.items.size(), pairs = shared ? fields.size() : number();
      for (size_t i = 0; i < pairs && add(shared ? fields[i] : next()); ++i) add(next());
      number();  // Skips the entry's item count, which Redis uses to iterate backwards.
      (flags & kEntryDeleted) != 0 ? drop_entry(before) : add_entry(id, 2 * pairs);
    }
    need(at == items.size());
  }

  void drop_entry(size_t first_item) {
    value_.items.resize(first_item);
    piece_bytes_ = ended_bytes_;
  }

  void add_entry(StreamId id, size_t items) {
    if (!need(items > 0 && id > newest_)) return;
    newest_ = id;
    if (entries_++ == 0) oldest_ = id;
    value_.entries.emplace_back(id, items);
    end_element(items);
  }

  // Groups of Redis 5 and 6 do not say how many entries they have read. That is plain only at the ends of the stream.
  uint64_t entries_up_to(StreamId id) const {
    if (entries_ == 0 || id == value_.last_id) return entries_;
    return id > oldest_ ? UINT64_MAX : id == oldest_;
  }

  void read_group(Type type, StreamGroup& group) {
    group.last_id = id();
    if (const uint64_t read = type >= Type::kStream ? length() : entries_up_to(group.last_id); read != UINT64_MAX)
      group.entries_read = read;
    std::map<StreamId, Delivery> unowned;
    repeat([&] {
      const Delivery delivery{raw_id(in_), {}, in_.u64(), length()};
      need(unowned.emplace(delivery.id, delivery).second);
    });
    const auto read_owned = [&](const std::string& consumer) {
      repeat([&] {
        const auto delivery = unowned.extract(raw_id(in_));
        if (need(!delivery.empty(), "a consumer holds an entry that is not pending") && need(admit_(consumer.size())))
          group.deliveries.emplace_back(delivery.mapped()).consumer = consumer;
      });
    };
    repeat([&] {
      const std::string consumer = text();
      Consumer times{in_.u64(), {}, {}};
      const uint64_t active_ms = type >= Type::kStream72 ? in_.u64() : times.seen_ms;
      if (active_ms != UINT64_MAX) times.active_ms = active_ms;
      need(group.consumers.emplace(consumer, times).second, "a consumer occurs twice");
      read_owned(consumer);
    });
    // Deliveries that XNACK has given back belong to nobody. Here the consumer with the empty name holds them.
    if (const size_t before = group.deliveries.size(); type >= Type::kStream88) {
      read_owned({});
      if (group.deliveries.size() > before) group.consumers.try_emplace({});
    }
    need(unowned.empty(), "a pending entry has no consumer");
  }

  Input& in_;
  const uint16_t version_;
  const Admit& admit_;
  const PieceOptions& cutting_;
  const uint64_t long_texts_;  // The input's count of oversized strings before this value began.
  Value value_;
  size_t piece_bytes_ = 0, ended_bytes_ = 0;  // The size of `value_`, with and without the element that is being read.
  uint64_t entries_ = 0;                      // The number of stream entries in all pieces so far.
  StreamId oldest_, newest_;
};
}  // namespace

bool is_known_type(Type type, uint16_t version) {
  constexpr auto kUnused = static_cast<Type>(8);
  if (version >= kValkeyVersions) return type <= Type::kExpiringHashEarly && type != kUnused;
  return (type <= Type::kArray && type != kUnused) || type == Type::kBloom;
}

std::string describe_unknown_type(Type type, uint16_t version) {
  return fmt::format("the value type {} of RDB version {}", static_cast<int>(type), version);
}

std::expected<Value, std::string> parse_dump_payload_value(std::string_view bytes, uint16_t version,
                                                           const Admit& can_allocate) {
  Input in(bytes);
  const auto type = static_cast<Type>(in.u8());
  Value value = ValueReader(in, version, can_allocate, {}).read(type);
  in.fail_unless(value.unsupported.empty(), value.unsupported.empty() ? "" : "Cairn cannot take " + value.unsupported);
  in.fail_unless(in.long_texts() == 0, "a string has more than 33554432 bytes");
  in.fail_unless(in.at_end(), "more bytes follow the value");
  in.fail_unless(!value.is_empty(), "the collection is empty");
  in.fail_unless(!value.miscounted, "the length of the stream does not fit its entries");
  if (in.ok()) return value;
  return std::unexpected(in.fault().empty() ? "the payload ends inside the value" : in.fault());
}

Value read_rdb_value_in_pieces(Input& in, Type type, uint16_t version, const PieceOptions& piece_options) {
  return ValueReader(
             in, version, [](size_t) { return true; }, piece_options)
      .read(type);
}

// Appends a stream without entries, which has the ids and counters of `stream`, and then the footer of the payload.
static std::string finish_stream_metadata_payload(std::string out, const Value& stream,
                                                  const std::map<std::string, StreamGroup>& groups) {
  put_u8(out, static_cast<uint8_t>(Type::kStream72));
  out.append(2, '\0');  // the number of nodes, and the length
  for (const StreamId id : {stream.last_id, kLowestId, stream.highest_deleted}) {
    put_length(out, id.ms);
    put_length(out, id.sequence);
  }
  put_length(out, stream.added);
  put_length(out, groups.size());
  for (const auto& [name, group] : groups) {
    put_string(out, name);
    for (const uint64_t number : {group.last_id.ms, group.last_id.sequence, group.entries_read.value_or(UINT64_MAX)})
      put_length(out, number);
    put_length(out, group.deliveries.size());
    std::map<std::string_view, std::string> held;  // ids by consumer
    for (const Delivery& delivery : group.deliveries) {
      const std::string id = row_name_for_stream_id({}, delivery.id);
      held[delivery.consumer] += id;
      put_u64(out += id, delivery.time_ms);
      put_length(out, delivery.count);
    }
    put_length(out, group.consumers.size());
    for (const auto& [consumer, times] : group.consumers) {
      put_string(out, consumer);
      put_u64(out, times.seen_ms);
      put_u64(out, times.active_ms.value_or(UINT64_MAX));
      put_length(out, held[consumer].size() / sizeof(StreamId));
      out += held[consumer];
    }
  }
  append_version_and_crc_footer(out, 11);
  return out;
}

std::string empty_stream_with_groups_payload(const std::map<std::string, StreamGroup>& groups) {
  return finish_stream_metadata_payload({}, {}, groups);
}

std::vector<std::string> stream_metadata_restore_payloads(const Value& stream, size_t bytes_max) {
  constexpr size_t kItemBytes = 64;  // The estimated size of a group, consumer or pending entry, without names.
  std::vector<std::string> payloads;
  std::map<std::string, StreamGroup> part;
  size_t bytes = 0;
  const auto end_part = [&] {
    payloads.push_back(
        finish_stream_metadata_payload({static_cast<char>(kStreamEnd)}, stream, std::exchange(part, {})));
    bytes = 0;
  };
  for (const auto& [name, group] : stream.groups) {
    // Returns the group in the current payload, after starting a new payload if one more item would not fit.
    const auto group_with_room = [&](size_t name_bytes) -> StreamGroup& {
      if (bytes != 0 && bytes + kItemBytes + name_bytes > bytes_max) end_part();
      bytes += kItemBytes + name_bytes;
      return part.try_emplace(name, StreamGroup{group.last_id, group.entries_read, {}, {}}).first->second;
    };
    group_with_room(name.size());
    for (const auto& consumer : group.consumers) group_with_room(consumer.first.size()).consumers.insert(consumer);
    for (const Delivery& delivery : group.deliveries) {
      StreamGroup& into = group_with_room(delivery.consumer.size());
      into.consumers.try_emplace(delivery.consumer, group.consumers.at(delivery.consumer));
      into.deliveries.push_back(delivery);
    }
  }
  end_part();
  return payloads;
}

std::string payload_for_appending_blocks(const Value& piece) {
  std::string out(1, static_cast<char>(kAddition));
  if (piece.type == ValueType::kSeries) {
    put_u8(out, static_cast<uint8_t>(Type::kSeries));
    series::encode_dumped_series(piece.series, out);
  } else {
    put_u8(out, static_cast<uint8_t>(Type::kBloom));
    put_string(out, piece.shape);
    put_length(out, piece.items.size() / 2);
    for (const std::string& item : piece.items) put_string(out, item);
  }
  append_version_and_crc_footer(out, 9);
  return out;
}

std::string payload_for_joining_json_parts(uint64_t parts) {
  std::string out(1, static_cast<char>(kDocumentEnd));
  put_length(out, parts);
  append_version_and_crc_footer(out, 9);
  return out;
}

std::string read_pre_ga_function_library(Input& in) {
  const std::string name = in.read_string(), engine = in.read_string();
  if (in.length() != 0) in.read_string();  // a description
  return "#!" + engine + " name=" + name + "\n" + in.read_string();
}

std::optional<std::vector<std::string>> parse_function_dump_libraries(std::string_view bytes, size_t bytes_max) {
  Input in(bytes);
  std::vector<std::string> texts;
  for (size_t taken = 0; !in.at_end();) {
    const uint8_t kind = in.u8();
    in.fail_unless(kind == kLibrary || kind == kEarlyLibrary);
    const auto admit = [&](size_t more) { return taken + more <= bytes_max; };
    taken += texts.emplace_back(kind == kLibrary ? in.read_string(admit) : read_pre_ga_function_library(in)).size();
    in.fail_unless(taken <= bytes_max && in.long_texts() == 0);
  }
  return in.ok() ? std::optional(std::move(texts)) : std::nullopt;
}

}  // namespace cairn::server::rdb
