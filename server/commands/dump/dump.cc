// Writes each value in the oldest RDB encoding that can hold it, so that as many versions of Redis as possible read it.
#include "server/commands/dump/dump.h"

#include <algorithm>
#include <bit>

#include "server/commands/bloom/filter.h"
#include "server/commands/collection/members.h"
#include "server/commands/dump/bitmap_payload.h"
#include "server/commands/dump/rdb.h"
#include "server/commands/generic/value_commands.h"
#include "server/commands/hash/hash_access.h"
#include "server/commands/json/document.h"
#include "server/commands/json/printer.h"
#include "server/commands/list/list_rows.h"
#include "server/commands/series/payload.h"
#include "server/commands/sorted_set/sorted_set_rows.h"
#include "server/commands/stream/group_rows.h"

namespace cairn::server::rdb {
namespace {
using Expiries = Dialect::FieldExpiries;
using BackLengths = Dialect::BackLengths;
using Stage = DumpPlace::Stage;

constexpr Dialect kDialects[] = {{.documents = true},
                                 {"redis-7.0", Expiries::kNone},
                                 {"redis-7.2", Expiries::kNone, true},
                                 {"redis-7.4", Expiries::kRedis, true},
                                 {"redis-8.0", Expiries::kRedis, true, BackLengths::kPadded, true},
                                 {"redis-8.8", Expiries::kRedis, true, BackLengths::kShortest, true},
                                 {"redis-8", Expiries::kRedis, true, BackLengths::kDisputed, true},
                                 {"valkey-8", Expiries::kNone, true},
                                 {"valkey-9.0", Expiries::kValkey, true},
                                 {"valkey-9.1", Expiries::kValkey, true, BackLengths::kShortest},
                                 {"valkey-9", Expiries::kValkey, true, BackLengths::kDisputed},
                                 {"valkey-9.0-json", Expiries::kValkey, true, BackLengths::kPadded, true},
                                 {"valkey-9.1-json", Expiries::kValkey, true, BackLengths::kShortest, true},
                                 {"valkey-9-json", Expiries::kValkey, true, BackLengths::kDisputed, true},
                                 {"cairn", Expiries::kRedis, true, BackLengths::kShortest, true, true}};

// The nodes of a stream. Each entry names its own fields.
class StreamNodes {
 public:
  explicit StreamNodes(const Dialect& dialect) : back_lengths_(dialect.back_lengths) {}

  void add(StreamId id, Argv fields) {
    if (entries_++ == 0) base_ = id;
    for (const uint64_t number : {uint64_t{0}, id.ms - base_.ms, id.sequence - base_.sequence, fields.size() / 2})
      put_listpack_item(items_, static_cast<int64_t>(number));
    for (const std::string_view item : fields) add_item(item);
    put_listpack_item(items_, std::ssize(fields) + 4);
    if (items_.size() >= kNodeBytes) end_node();
  }
  void end_node() {
    if (entries_ == 0) return;
    std::string head;
    put_listpack_item(head, std::exchange(entries_, 0));
    for (int i = 0; i < 3; ++i)
      put_listpack_item(head, int64_t{0});  // deleted entries, shared fields, the end of these
    put_string(nodes_, row_name_for_stream_id({}, base_));
    put_string(nodes_, wrap_items_as_listpack(head + std::exchange(items_, {})));
    ++count_;
  }
  const std::string& bytes() const { return nodes_; }  // Returns the completed nodes.
  uint64_t count() const { return count_; }
  bool has_disputed_item() const { return has_disputed_item_; }

 private:
  static constexpr size_t kNodeBytes = 4096;

  void add_item(std::string_view item) {
    constexpr size_t kLongHeadBytes = 5;  // Only items with the longest head are near a disputed length.
    const size_t length = kLongHeadBytes + item.size();
    if (back_lengths_ == BackLengths::kDisputed && back_length_bytes(length, true) != back_length_bytes(length, false))
      has_disputed_item_ = true;
    put_listpack_item(items_, item, back_lengths_ != BackLengths::kPadded);
  }

  const BackLengths back_lengths_;
  bool has_disputed_item_ = false;
  std::string nodes_, items_;
  uint64_t count_ = 0;
  int64_t entries_ = 0;
  StreamId base_;
};

class Dump {
 public:
  Dump(Call& call, std::string_view key, const DumpForm& form, DumpPlace& place, std::string& out)
      : call_(call), name_(key), form_(form), place_(place), out_(out) {}

  bool run() {
    KeyAccess key(call_.ctx, name_);
    if (!call_.record_read_result(key.peek()) || !key.found()) return true;
    expire_ms_ = key.meta().expire_ms;
    switch (key.meta().type()) {
      case ValueType::kString: text(key); break;
      case ValueType::kHash: key.exploded() ? exploded_hash(key) : inline_hash(key); break;
      case ValueType::kList: list(); break;
      case ValueType::kSet: members(Encoding::kSet, Type::kSet); break;
      case ValueType::kSortedSet: members(Encoding::kSortedSet, Type::kSortedSet); break;
      case ValueType::kStream: stream(); break;
      case ValueType::kSeries: series::dump_series(call_, name_, begin(Type::kSeries)); break;
      case ValueType::kJson: document(); break;
      case ValueType::kBloom: bloom_filter(); break;
    }
    place_.has_disputed_item = has_disputed_item_;
    return !stopped_ || !call_.ok();
  }

 private:
  std::string& begin(Type type) {
    if (form_.record) {
      put_expiry_type_and_key(out_, type, name_, expire_ms_);
    } else {
      put_u8(out_, static_cast<uint8_t>(type));
    }
    place_.stage = Stage::kItems;
    return out_;
  }
  bool begun() const { return place_.stage != Stage::kStart; }
  // Returns false if the output is full; the next call then resumes at `item`. `more` counts bytes that are not in the
  // output yet.
  bool has_room(std::string_view item, size_t more = 0) {
    stopped_ = out_.size() + more >= form_.bytes_max;
    if (stopped_) place_.name = item;
    return !stopped_;
  }
  void add_id(StreamId id) {
    put_length(out_, id.ms);
    put_length(out_, id.sequence);
  }
  StreamId next_id() const { return {place_.ms, place_.sequence}; }
  void set_resume_id(StreamId id) { std::tie(place_.ms, place_.sequence) = std::pair(id.ms, id.sequence); }

  // A compressed string is written in one part, so its stored bytes must be few.
  static bool is_worth_compressing(const KeyAccess& key) {
    if (!key.chunked()) return false;
    const StringLayout layout = key.layout();
    return layout.counted_bytes() < std::min<uint64_t>(layout.length / 4 * 3, kStringBytesMax / 2);
  }

  // Of all strings, only a bitmap above kStringBytesMax comes in parts.
  void text(KeyAccess& key) {
    constexpr size_t kPartBytes = 1U << 20U;
    const size_t length = key.text_size();
    if (form_.record ? form_.compresses && !begun() && is_worth_compressing(key) : length > kStringBytesMax)
      return append_compressed_bitmap(call_, key, begin(Type::kString));
    if (place_.number > length) return call_.refuse(kCorruptRow);
    if (!begun()) put_length(begin(Type::kString), length);
    const size_t size = std::min(length - place_.number, length > kStringBytesMax ? kPartBytes : length);
    call_.record_read_result(key.append_part(place_.number, size, out_));
    place_.number += size;
    stopped_ = place_.number < length;
  }

  // Each part prints the whole text again. So a part is as large as the largest string, and there are at most six.
  void document() {
    json::Document document(call_, name_);
    const std::string text = document.status() ? json::to_json_text(document, document.root()) : "";
    if (!document.status() || place_.number > text.size()) return call_.refuse(kCorruptRow);
    if (!begun()) {
      put_length(begin(Type::kModule), module_id(json::kTypeName, kJsonAsText));
      put_length(out_, kModuleText);
      put_length(out_, text.size());
    }
    const std::string_view part =
        std::string_view(text).substr(place_.number, std::max<size_t>(form_.bytes_max, kStringBytesMax));
    out_ += part;
    place_.number += part.size();
    stopped_ = place_.number < text.size();
    if (!stopped_) put_length(out_, kModuleEnd);
  }

  void bloom_filter() {
    bloom::Filter filter(call_, name_);
    if (!call_.expect(filter.rows.count)) return;
    if (!begun()) {
      put_string(begin(Type::kBloom), filter.shape.encode());
      put_length(out_, filter.rows.count - 1);
    }
    filter.rows.scan_rows({std::exchange(place_.name, {}), "\xff"}, {},
                          [&](std::string_view name, std::string_view block) {
                            if (!has_room(name)) return false;
                            put_string(out_, name);
                            put_string(out_, block);
                            return true;
                          });
  }

  void list() {
    List list(call_, name_);
    if (!call_.expect(list.size())) return;
    if (!begun()) put_length(begin(Type::kList), list.size());
    list.visit_from_row(std::exchange(place_.name, {}), [&](std::string_view row, std::string_view element) {
      if (has_room(row)) put_string(out_, element);
      return !stopped_;
    });
  }

  void members(Encoding encoding, Type type) {
    Collection rows(call_, name_, encoding);
    const std::string first = begun() ? row_name_for_member(place_.name) : "";
    if (!begun()) put_length(begin(type), rows.count);
    const auto add = [&](std::string_view member, std::string_view score) {
      if (!has_room(member)) return false;
      put_string(out_, member);
      if (encoding == Encoding::kSortedSet) put_u64(out_, std::bit_cast<uint64_t>(decode_score_from_key(score)));
      return true;
    };
    if (rows.packed() == nullptr) return visit_members(rows, add, first);
    // The order is always that of member rows. A restore may pack a collection, and its digest must not change.
    std::vector<std::pair<std::string, std::string>> in_order;
    visit_members(rows, [&](std::string_view member, std::string_view score) {
      in_order.emplace_back(row_name_for_member(member), score);
      return true;
    });
    std::ranges::sort(in_order);
    for (const auto& [row, score] : in_order) {
      if (row >= first && !add(member_from_row_name(row), score)) break;
    }
  }

  void inline_hash(const KeyAccess& key) {
    Fields& fields = fields_scratch();
    if (!call_.record_read_result(inline_fields(call_.ctx, key, fields))) return;
    put_length(begin(Type::kHash), fields.size());
    for (const HashField& field : fields) add_field(field.name, field.value, 0);
  }

  // Returns false if all fields have expired, or rows must be fetched first.
  bool begin_hash(KeyAccess& key) {
    const auto ahead = FieldExpiries(call_.ctx, key).count_expired_and_find_next();
    if (!ahead) call_.rows_missing();
    if (!ahead || ahead->due >= key.meta().count) return false;
    const Expiries form = ahead->next_ms == 0 ? Expiries::kNone : form_.dialect.field_expiries;
    begin(form == Expiries::kNone    ? Type::kHash
          : form == Expiries::kRedis ? Type::kExpiringHash
                                     : Type::kExpiringHashEarly);
    if (form != Expiries::kNone) place_.number = ahead->next_ms;
    if (form == Expiries::kRedis) put_u64(out_, ahead->next_ms);
    put_length(out_, key.meta().count - ahead->due);
    return true;
  }

  void exploded_hash(KeyAccess& key) {
    if (!call_.spend(key.meta().count)) return;
    const auto first = begun() ? std::optional(place_.name) : std::nullopt;
    if (!begun() && !begin_hash(key)) return;
    struct Field {
      std::string name, whole;
      ElementValue value;
    };
    std::vector<Field> fields;
    size_t bytes = 0;
    call_.record_read_result(
        walk_elements(call_.ctx, key, first, [&](std::string_view name, const ElementValue& value) {
          if (!has_room(name, bytes)) return false;
          bytes += 1 + name.size() + value.size();
          fields.push_back({std::string(name), std::string(value.whole), value});
          return true;
        }));
    if (!first && !stopped_ && fields.size() != key.meta().count) call_.refuse(kCorruptRow);
    if (!call_.ok()) return;
    for (Field& field : fields) {  // It asks for all missing rows together.
      const auto expiry = FieldExpiries(call_.ctx, key).find_expiry_ms(field.name);
      if (!expiry) call_.rows_missing();
      std::string_view text;
      field.value.whole = field.whole;
      const bool due = expiry && *expiry != 0 && *expiry <= call_.ctx.rows.expiry_clock_ms();
      if (!due &&
          call_.record_read_result(element_text(call_.ctx, key.key_prefix(), key.meta().version, field.value, text)))
        add_field(field.name, text, expiry.value_or(0));
    }
  }

  void add_field(std::string_view name, std::string_view value, uint64_t expiry) {
    const Expiries form = place_.number == 0 ? Expiries::kNone : form_.dialect.field_expiries;
    if (form == Expiries::kRedis) put_length(out_, expiry == 0 ? 0 : expiry - place_.number + 1);
    put_string(out_, name);
    put_string(out_, value);
    if (form == Expiries::kValkey) put_u64(out_, expiry == 0 ? UINT64_MAX : expiry);
  }

  void stream() {
    Stream stream(call_, name_);
    if (place_.stage < Stage::kGroup) add_entries(stream);
    if (stopped_) return;
    for (const auto names = group_names(stream); place_.number < names.size() && has_room(place_.name);) {
      add_group(Group(stream, names[place_.number]), names[place_.number]);
      if (stopped_) return;
      place_ = {Stage::kGroup, place_.number + 1};
    }
  }

  // RDB has the number of nodes before the nodes. So a long stream is encoded twice, first only to count them.
  void add_entries(Stream& stream) {
    StreamNodes nodes(form_.dialect);
    stream.visit_entries_from(next_id(), [&](StreamId id, Argv fields) {
      stopped_ = nodes.bytes().size() >= form_.bytes_max;
      stopped_ ? set_resume_id(id) : nodes.add(id, fields);
      return !stopped_;
    });
    nodes.end_node();
    has_disputed_item_ = nodes.has_disputed_item();
    if (place_.stage != Stage::kItems) {
      const bool is_long = std::exchange(place_.stage, Stage::kCounting) == Stage::kCounting;
      place_.number += nodes.count();
      if (stopped_) return;
      put_length(begin(form_.dialect.active_times ? Type::kStream72 : Type::kStream), place_.number);
      set_resume_id(kLowestId);
      stopped_ = is_long;
      if (stopped_) return;
    }
    out_ += nodes.bytes();
    if (stopped_) return;
    put_length(out_, stream.size());
    for (const StreamId id : {stream.last_id(), stream.first_id(), stream.highest_deleted}) add_id(id);
    put_length(out_, stream.added);
    put_length(out_, stream.groups);
    place_ = {Stage::kGroup};
  }

  void add_group(Group group, std::string_view name) {
    if (place_.stage == Stage::kGroup) {
      put_string(out_, name);
      add_id(group.last_id);
      put_length(out_, group.entries_read.value_or(UINT64_MAX));
      put_length(out_, group.pending().count);
      place_.stage = Stage::kPending;
    }
    if (place_.stage == Stage::kPending) {
      if (!add_deliveries(group, std::nullopt)) return;
      put_length(out_, group.consumer_count());
    }
    const std::map<std::string, Consumer> consumers = group.read_all_consumers();
    for (auto at = consumers.lower_bound(place_.name); at != consumers.end() && has_room(at->first); ++at) {
      if (std::exchange(place_.stage, Stage::kHeld) != Stage::kHeld) {
        put_string(out_, place_.name = at->first);
        put_u64(out_, at->second.seen_ms);
        if (form_.dialect.active_times) put_u64(out_, at->second.active_ms.value_or(UINT64_MAX));
        put_length(out_, at->second.pending.count);
      }
      if (!add_deliveries(group, at->first)) return;
    }
  }

  // Writes the pending entries of the group, or only the pending ids of one consumer. Returns false if more remain.
  bool add_deliveries(Group& group, std::optional<std::string_view> consumer) {
    const size_t most = form_.bytes_max / sizeof(StreamId) + 1;
    std::vector<Delivery> deliveries =
        group.list_pending_entries({.low = next_id(), .limit = most + 1, .consumer = consumer});
    stopped_ = deliveries.size() > most;
    set_resume_id(stopped_ ? deliveries.back().id : kLowestId);
    stopped_ ? deliveries.pop_back() : void(place_.stage = Stage::kConsumer);
    for (const Delivery& delivery : deliveries) {
      out_ += row_name_for_stream_id({}, delivery.id);
      if (consumer) continue;
      put_u64(out_, delivery.time_ms);
      put_length(out_, delivery.count);
    }
    return !stopped_;
  }

  Call& call_;
  const std::string_view name_;
  const DumpForm& form_;
  DumpPlace& place_;
  std::string& out_;
  uint64_t expire_ms_ = 0;
  bool stopped_ = false, has_disputed_item_ = false;
};

}  // namespace

std::string Dialect::rdb_magic_and_version(bool has_field_expiries) const {
  if (!has_field_expiries || field_expiries == Expiries::kNone) return active_times ? "REDIS0011" : "REDIS0010";
  return field_expiries == Expiries::kRedis ? "REDIS0012" : "VALKEY080";
}

const Dialect* find_rdb_dialect(std::string_view name) {
  const Dialect* found = std::ranges::find(kDialects, name, &Dialect::name);
  return found != std::end(kDialects) ? found : nullptr;
}

bool append_next_dump_part(Call& call, std::string_view key, const DumpForm& form, DumpPlace& place, std::string& out) {
  return Dump(call, key, form, place, out).run();
}

}  // namespace cairn::server::rdb

namespace cairn::server {

void run_dump(Call& call) {
  if (KeyAccess key(call.ctx, call.argv[1]); !call.record_read_result(key.load()) || !key.found())
    return call.reply.null();
  std::string out;
  rdb::DumpPlace place;
  if (!rdb::append_next_dump_part(call, call.argv[1], {rdb::kDialects[0], kReplyBytesMax}, place, out))
    call.refuse(kReplyTooLong);
  if (!call.ok() || !call.spend(out.size() / 32)) return;
  const auto type = static_cast<rdb::Type>(out[0]);
  rdb::append_version_and_crc_footer(out, type == rdb::Type::kExpiringHash ? 12 : type == rdb::Type::kStream ? 10 : 9);
  call.reply_bulk(out);
}

}  // namespace cairn::server
