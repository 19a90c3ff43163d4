#include "server/commands/dump/rdb_value.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cmath>
#include <unordered_set>

#include "server/commands/dump/packed.h"
#include "server/commands/dump/rdb.h"
#include "server/commands/hash/hash_view.h"
#include "server/commands/sorted_set/sorted_set_rows.h"
#include "server/resp/number.h"

namespace cairn::server::rdb {
namespace {
constexpr uint16_t kValkeyVersions = 80;

// The first fault fails the decoder, which ends every loop.
class ValueReader {
 public:
  ValueReader(std::string_view bytes, uint16_t version, const std::function<bool(size_t)>& admit)
      : in_(bytes), size_(bytes.size()), version_(version), admit_(admit) {}

  std::expected<Value, std::string> read() {
    value_.type = read_typed(static_cast<Type>(in_.u8()));
    const bool hash = value_.type == ValueType::kHash;
    need(in_.at_end(), "more bytes follow the value");
    need(!value_.items.empty() || value_.type == ValueType::kStream, "the collection is empty");
    need(!hash || value_.items.size() % 2 == 0, "a field has no value");
    need(std::ranges::none_of(value_.scores, [](double score) { return std::isnan(score); }), "a score is no number");
    need(std::ranges::all_of(value_.expiries, [](uint64_t ms) { return ms <= kFieldExpiryMax; }),
         "the expiry of a field is out of range");
    if (hash || value_.type == ValueType::kSet || value_.type == ValueType::kSortedSet) {
      std::unordered_set<std::string_view> names;
      for (size_t i = 0; i < value_.items.size() && in_.ok(); i += hash ? 2 : 1)
        need(names.insert(value_.items[i]).second, "a member or field occurs twice");
    }
    if (in_.ok()) return std::move(value_);
    return std::unexpected(fault_.empty() ? "the payload ends inside the value" : fault_);
  }

  std::optional<std::vector<std::string>> read_libraries() {
    while (in_.ok() && !in_.at_end()) {
      if (need(in_.u8() == kLibrary)) add(text());
    }
    return in_.ok() ? std::optional(std::move(value_.items)) : std::nullopt;
  }

 private:
  using Container = bool (*)(std::string_view, const ItemSink&);

  bool need(bool condition, std::string_view fault = {}) {
    if (!condition && in_.ok()) {
      fault_ =
          fault.empty() ? fmt::format("the value is malformed in front of byte {}", size_ - in_.remaining()) : fault;
      in_.fail();
    }
    return in_.ok();
  }

  uint64_t length() {
    const uint64_t first = in_.u8();
    if (first < 0x40) return first;
    if (first < 0x80) return first % 64 << 8 | in_.u8();
    need(first <= 0x81);
    return first == 0x80 ? std::byteswap(in_.u32()) : std::byteswap(in_.u64());
  }

  std::string text() {
    if (Decoder(in_).u8() < 0xc0) return std::string(in_.raw(length()));
    const unsigned form = in_.u8() % 64;
    if (form < 3) return signed_text(in_.raw(1u << form));
    const uint64_t packed = length(), size = length();
    std::string expanded;
    need(size <= kStringBytesMax, "a string has more than 33554432 bytes");
    need(form == 3 && admit_(size) && expand_lzf(in_.raw(packed), size, expanded));
    return expanded;
  }

  int64_t number_of(std::string_view item) {
    int64_t number = 0;
    need(parse_integer(item, number));
    return number;
  }

  bool add(std::string_view item) {
    if (need(admit_(item.size()))) value_.items.emplace_back(item);
    return in_.ok();
  }

  template <class Fn>
  void repeat(Fn read_one) {
    for (uint64_t left = length(); left > 0 && in_.ok(); --left) read_one();
  }

  // With a `period`, the last item of each goes to `other`.
  void unpack(Container container, size_t period = 0, const ItemSink& other = {}) {
    size_t count = 0;
    need(container(
        text(), [&](std::string_view item) { return period != 0 && ++count % period == 0 ? other(item) : add(item); }));
    need(period == 0 || count % period == 0);
  }

  ValueType read_typed(Type type) {
    switch (type) {
      case Type::kString: add(text()); return ValueType::kString;
      case Type::kList: repeat([&] { add(text()); }); return ValueType::kList;
      case Type::kListZiplist: unpack(read_ziplist); return ValueType::kList;
      case Type::kListZiplists: repeat([&] { unpack(read_ziplist); }); return ValueType::kList;
      case Type::kListListpacks: repeat([&] { read_list_node(); }); return ValueType::kList;
      case Type::kSet: repeat([&] { add(text()); }); return ValueType::kSet;
      case Type::kSetIntset: unpack(read_intset); return ValueType::kSet;
      case Type::kSetListpack: unpack(read_listpack); return ValueType::kSet;
      case Type::kSortedSet:
      case Type::kSortedSetText: repeat([&] { read_scored(type); }); return ValueType::kSortedSet;
      case Type::kSortedSetZiplist: unpack_scored(read_ziplist); return ValueType::kSortedSet;
      case Type::kSortedSetListpack: unpack_scored(read_listpack); return ValueType::kSortedSet;
      case Type::kHash: repeat([&] { read_field(); }); return ValueType::kHash;
      case Type::kHashZipmap: unpack(read_zipmap); return ValueType::kHash;
      case Type::kHashZiplist: unpack(read_ziplist); return ValueType::kHash;
      case Type::kHashListpack: unpack(read_listpack); return ValueType::kHash;
      case Type::kExpiringHashEarly:
      case Type::kExpiringListpackEarly:
      case Type::kExpiringHash:
      case Type::kExpiringListpack: read_expiring_hash(type); return ValueType::kHash;
      case Type::kStream5:
      case Type::kStream:
      case Type::kStream72:
      case Type::kStream86:
      case Type::kStream88: read_stream(type); return ValueType::kStream;
      case Type::kModuleEarly:
      case Type::kModule: need(false, "the value belongs to a module, and Cairn loads none"); break;
      case Type::kSeries: break;
    }
    need(false,
         fmt::format("Cairn does not know the value type {} of RDB version {}", static_cast<int>(type), version_));
    return {};
  }

  void read_list_node() {
    constexpr uint64_t kPlain = 1, kPacked = 2;
    const uint64_t form = length();
    form == kPacked ? unpack(read_listpack) : void(need(form == kPlain && add(text())));
  }

  void read_scored(Type type) {
    constexpr uint8_t kInfinity = 254, kMinusInfinity = 255;
    add(text());
    if (type == Type::kSortedSet) return value_.scores.push_back(std::bit_cast<double>(in_.u64()));
    const uint8_t size = in_.u8();
    need(parse_score(size == kInfinity        ? "inf"
                     : size == kMinusInfinity ? "-inf"
                                              : in_.raw(size),
                     value_.scores.emplace_back()));
  }

  void unpack_scored(Container container) {
    unpack(container, 2, [&](std::string_view item) { return parse_score(item, value_.scores.emplace_back()); });
  }

  void read_field() {
    add(text());
    add(text());
  }

  void read_expiring_hash(Type type) {
    const uint64_t earliest = type >= Type::kExpiringHash ? in_.u64() : 1;
    if (type == Type::kExpiringListpack || type == Type::kExpiringListpackEarly) {
      return unpack(read_listpack, 3, [&](std::string_view item) {
        value_.expiries.push_back(static_cast<uint64_t>(number_of(item)));
        return in_.ok();
      });
    }
    repeat([&] {
      const uint64_t later = version_ < kValkeyVersions ? length() : 0;
      read_field();
      const uint64_t ms = version_ >= kValkeyVersions ? in_.u64() : later == 0 ? 0 : earliest + later - 1;
      value_.expiries.push_back(ms == UINT64_MAX ? 0 : ms);
    });
  }

  StreamId id() { return {length(), length()}; }
  static StreamId raw_id(Decoder& in) { return {std::byteswap(in.u64()), std::byteswap(in.u64())}; }

  void read_stream(Type type) {
    repeat([&] { read_stream_node(); });
    value_.added = length();
    value_.last_id = id();
    need(value_.added == value_.entries.size() &&
             (value_.entries.empty() || value_.entries.back().first <= value_.last_id),
         "the length or the last id of the stream does not fit its entries");
    value_.counts_reads = type >= Type::kStream;
    if (type >= Type::kStream) {
      id();  // of the first entry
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
    length();  // for how long
    length();  // how many of each
    repeat([&] {
      text();
      repeat([&] {
        text();
        id();
      });
    });
    length();  // the entries that came so
    length();  // and the repeated ones
  }

  // Its entries give their ids as differences to that of the node, and may leave out the fields that the node names.
  void read_stream_node() {
    const std::string key = text();
    Decoder key_bytes(key);
    const StreamId base = raw_id(key_bytes);
    std::vector<std::string> items;
    need(key_bytes.ok() && key_bytes.at_end() &&
         read_listpack(text(), [&](std::string_view item) { return admit_(items.emplace_back(item).size()); }));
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
      number();  // of the entry's items, for going backwards
      (flags & kEntryDeleted) != 0 ? value_.items.resize(before) : add_entry(id, 2 * pairs);
    }
    need(at == items.size());
  }

  void add_entry(StreamId id, size_t items) {
    need(items > 0 && id > (value_.entries.empty() ? kLowestId : value_.entries.back().first));
    value_.entries.emplace_back(id, items);
  }

  void read_group(Type type, StreamGroup& group) {
    group.last_id = id();
    if (const uint64_t read = type >= Type::kStream ? length() : UINT64_MAX; read != UINT64_MAX)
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

  Decoder in_;
  const size_t size_;
  const uint16_t version_;
  const std::function<bool(size_t)>& admit_;
  Value value_;
  std::string fault_;  // empty where the decoder has failed by itself
};
}  // namespace

std::expected<Value, std::string> read_value(std::string_view bytes, uint16_t version,
                                             const std::function<bool(size_t)>& admit) {
  return ValueReader(bytes, version, admit).read();
}

std::optional<std::vector<std::string>> read_libraries(std::string_view bytes, size_t bytes_max) {
  size_t taken = 0;  // a compressed text counts twice
  return ValueReader(bytes, 0, [&](size_t more) { return (taken += more) <= 2 * bytes_max; }).read_libraries();
}

}  // namespace cairn::server::rdb
