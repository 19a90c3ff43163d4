// DUMP. It writes the oldest encoding that holds the value, so that as many versions of Redis as possible read it.
#include <bit>

#include "server/commands/collection/members.h"
#include "server/commands/dump/rdb.h"
#include "server/commands/generic/value_commands.h"
#include "server/commands/hash/hash_view.h"
#include "server/commands/list/list_rows.h"
#include "server/commands/series/payload.h"
#include "server/commands/sorted_set/sorted_set_rows.h"
#include "server/commands/stream/group_rows.h"

namespace cairn::server {
namespace {

// The nodes of a stream. Each entry names its own fields.
class StreamNodes {
 public:
  void add(StreamId id, Argv fields) {
    if (entries_++ == 0) base_ = id;
    for (const uint64_t number : {uint64_t{0}, id.ms - base_.ms, id.sequence - base_.sequence, fields.size() / 2})
      rdb::put_packed(items_, static_cast<int64_t>(number));
    for (const std::string_view item : fields) rdb::put_packed(items_, item);
    rdb::put_packed(items_, std::ssize(fields) + 4);
    if (items_.size() >= kNodeBytes) end_node();
  }
  size_t bytes() const { return nodes_.size(); }
  void write(std::string& out) {
    if (entries_ > 0) end_node();
    rdb::put_length(out, count_);
    out += nodes_;
  }

 private:
  static constexpr size_t kNodeBytes = 4096;

  void end_node() {
    std::string head;
    rdb::put_packed(head, std::exchange(entries_, 0));
    for (int i = 0; i < 3; ++i) rdb::put_packed(head, int64_t{0});  // deleted entries, shared fields, the end of these
    rdb::put_string(nodes_, id_row({}, base_));
    rdb::put_string(nodes_, rdb::listpack(head + std::exchange(items_, {})));
    ++count_;
  }

  std::string nodes_, items_;
  uint64_t count_ = 0;
  int64_t entries_ = 0;
  StreamId base_;
};

class Dump {
 public:
  explicit Dump(Call& call) : call_(call), key_(call.argv[1]) {}

  void run() {
    KeyAccess key(call_.ctx, key_);
    if (!call_.take(key.load_text()) || !key.found()) return call_.reply.null();
    switch (key.meta().type()) {
      case ValueType::kString: begin(rdb::Type::kString, key.text_size()) += key.meta().payload; break;
      case ValueType::kHash: hash(key); break;
      case ValueType::kList: list(); break;
      case ValueType::kSet: members(Encoding::kSet, rdb::Type::kSet); break;
      case ValueType::kSortedSet: members(Encoding::kSortedSet, rdb::Type::kSortedSet); break;
      case ValueType::kStream: stream(); break;
      case ValueType::kSeries:
        series::dump_series(call_, key_, out_.assign(1, static_cast<char>(rdb::Type::kSeries)));
        break;
    }
    if (!call_.ok() || !call_.spend(out_.size() / 32)) return;
    const auto type = static_cast<rdb::Type>(out_[0]);
    rdb::put_footer(out_, type == rdb::Type::kExpiringHash ? 12 : type == rdb::Type::kStream ? 10 : 9);
    call_.item(out_);
  }

 private:
  std::string& begin(rdb::Type type, uint64_t count) {
    out_.assign(1, static_cast<char>(type));
    rdb::put_length(out_, count);
    return out_;
  }
  bool fits(size_t bytes) {
    if (bytes > kReplyBytesMax) call_.refuse(kReplyTooLong);
    return call_.ok();
  }
  bool add(std::string_view bytes) {
    rdb::put_string(out_, bytes);
    return fits(out_.size());
  }
  void add_id(StreamId id) {
    rdb::put_length(out_, id.ms);
    rdb::put_length(out_, id.sequence);
  }

  void list() {
    List list(call_, key_);
    begin(rdb::Type::kList, list.size());
    list.read({0, list.size()}, End::kLow, [&](std::string_view, std::string_view element) { return add(element); });
  }

  void members(Encoding encoding, rdb::Type type) {
    Collection rows(call_, key_, encoding);
    begin(type, rows.count);
    visit_members(rows, [&](std::string_view member, std::string_view score) {
      add(member);
      if (encoding == Encoding::kSortedSet) put_u64(out_, std::bit_cast<uint64_t>(score_of(score)));
      return call_.ok();
    });
  }

  void hash(KeyAccess& key) {
    struct Field {
      std::string name, value;
      uint64_t expiry = 0;
    };
    std::vector<Field> fields;
    if (!call_.take(visit_fields(
            call_.ctx, key, Values::kRead, [&](size_t) { fields.clear(); },
            [&](std::string_view name, std::string_view value) {
              fields.push_back({std::string(name), std::string(value)});
            })))
      return;
    HashView hash(call_, key_);
    uint64_t earliest = UINT64_MAX;
    for (Field& field : fields) {
      field.expiry = hash.expiry(field.name);
      if (field.expiry != 0) earliest = std::min(earliest, field.expiry);
    }
    const bool expiring = earliest != UINT64_MAX;
    out_.assign(1, static_cast<char>(expiring ? rdb::Type::kExpiringHash : rdb::Type::kHash));
    if (expiring) put_u64(out_, earliest);
    rdb::put_length(out_, fields.size());
    for (const Field& field : fields) {
      if (expiring) rdb::put_length(out_, field.expiry == 0 ? 0 : field.expiry - earliest + 1);
      add(field.name);
      add(field.value);
    }
  }

  void stream() {
    Stream stream(call_, key_);
    StreamNodes nodes;
    stream.visit_all([&](StreamId id, Argv fields) {
      nodes.add(id, fields);
      return fits(nodes.bytes());
    });
    nodes.write(out_.assign(1, static_cast<char>(rdb::Type::kStream)));
    rdb::put_length(out_, stream.size());
    for (const StreamId id : {stream.last_id(), stream.first_id(), stream.highest_deleted}) add_id(id);
    rdb::put_length(out_, stream.added);
    rdb::put_length(out_, stream.groups);
    for (const std::string& name : group_names(stream)) {
      add(name);
      add_group(Group(stream, name));
    }
  }

  void add_group(Group group) {
    add_id(group.last_id);
    rdb::put_length(out_, group.entries_read.value_or(UINT64_MAX));
    rdb::put_length(out_, group.pending().count);
    std::map<std::string, std::string> held;  // ids by consumer
    for (const Delivery& delivery : group.deliveries({})) {
      const std::string id = id_row({}, delivery.id);
      held[delivery.consumer] += id;
      put_u64(out_ += id, delivery.time_ms);
      rdb::put_length(out_, delivery.count);
    }
    rdb::put_length(out_, group.consumer_count());
    for (const auto& [name, consumer] : group.consumers()) {
      add(name);
      put_u64(out_, consumer.seen_ms);
      rdb::put_length(out_, consumer.pending.count);
      out_ += held[name];
    }
  }

  Call& call_;
  const std::string_view key_;
  std::string out_;
};

}  // namespace

void run_dump(Call& call) { Dump(call).run(); }

}  // namespace cairn::server
