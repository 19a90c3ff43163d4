#include "server/commands/stream/group_rows.h"

#include <algorithm>

namespace cairn::server {
namespace {
constexpr char kGroupPart = 'g', kConsumerPart = 'c', kDeliveryPart = 'p';
constexpr uint64_t kDeliveriesAtFirst = 256;

void put_pending(std::string& out, const Pending& pending) {
  put_varint(out, pending.count);
  put_id(out, pending.low);
  put_id(out, pending.high);
}
Pending get_pending(Decoder& in) { return {in.varint(), get_id(in), get_id(in)}; }

void add_pending(Pending& pending, StreamId id) {
  if (pending.count++ == 0) pending.low = pending.high = id;
  pending.low = std::min(pending.low, id);
  pending.high = std::max(pending.high, id);
}

Consumer decode_consumer(Call& call, std::string_view value) {
  Decoder in(value);
  const Consumer consumer{in.varint(), get_pending(in)};
  if (!in.ok()) call.refuse(kCorruptRow);
  return consumer;
}

Delivery decode_delivery(Call& call, StreamId id, std::string_view value) {
  Decoder in(value);
  Delivery delivery{id, std::string(in.bytes()), in.varint(), in.varint()};
  if (!in.ok()) call.refuse(kCorruptRow);
  return delivery;
}
}  // namespace

std::string no_such_group(std::string_view key, std::string_view group) {
  return "NOGROUP No such consumer group '" + std::string(until_zero(group)) + "' for key name '" +
         std::string(until_zero(key)) + "'";
}

std::vector<std::string> group_names(Stream& stream) {
  std::vector<std::string> names = stream.rows.names(names_under({&kGroupPart, 1}), End::kLow, stream.groups);
  for (std::string& name : names) name.erase(0, 1);
  return names;
}

Group::Group(Stream& stream, std::string_view name)
    : stream_(stream), rows_(stream.rows), row_(kGroupPart + std::string(name)) {
  const auto value = rows_.get(row_);
  if (!value) return;
  Decoder in(*value);
  number_ = in.varint();
  last_id = get_id(in);
  if (const uint64_t read = in.varint(); read != 0) entries_read = read - 1;
  consumer_count_ = in.varint();
  pending_ = get_pending(in);
  if (!in.ok()) rows_.call().refuse(kCorruptRow);
}

void Group::save() {
  if (lowest_gone_) {
    for (const Delivery& lowest : deliveries({.limit = 1})) pending_.low = lowest.id;
  }
  std::string value;
  put_varint(value, number_);
  put_id(value, last_id);
  put_varint(value, entries_read ? *entries_read + 1 : 0);
  put_varint(value, consumer_count_);
  put_pending(value, pending_);
  rows_.put(row_, value);
  for (const auto& [name, consumer] : loaded_) {
    value.clear();
    put_varint(value, consumer.seen_ms);
    put_pending(value, consumer.pending);
    rows_.put(prefix(kConsumerPart) + name, value);
  }
}

std::string Group::prefix(char part) const {
  std::string out(1, part);
  put_varint(out, number_);
  return out;
}

void Group::create() {
  number_ = ++stream_.groups_made;
  ++stream_.groups;
}

void Group::destroy() {
  rows_.remove(row_);
  rows_.discard(prefix(kConsumerPart));
  rows_.discard(prefix(kDeliveryPart));
  --stream_.groups;
}

uint64_t Group::age_ms(uint64_t time_ms) const { return std::max(rows_.call().ctx.rows.now_ms(), time_ms) - time_ms; }

std::optional<uint64_t> Group::lag() const {
  const bool counted = entries_read && stream_.added > 0 && !stream_.has_gaps_from(last_id);
  return (counted ? entries_read : stream_.ordinal(last_id)).transform([&](uint64_t read) {
    return stream_.added - read;
  });
}

void Group::advance(StreamId id) {
  entries_read = entries_read && !stream_.has_gaps_from(id) ? *entries_read + 1 : stream_.ordinal(id);
  last_id = id;
}

Consumer* Group::find(std::string_view name) {
  if (const auto known = loaded_.find(name); known != loaded_.end()) return &known->second;
  const auto value = rows_.get(prefix(kConsumerPart).append(name));
  return value ? &loaded_.emplace(name, decode_consumer(rows_.call(), *value)).first->second : nullptr;
}

std::map<std::string, Consumer> Group::consumers() {
  std::map<std::string, Consumer> all;
  const std::string part = prefix(kConsumerPart);
  rows_.scan(names_under(part), {.expected = consumer_count_ + 1}, [&](std::string_view row, std::string_view value) {
    all.emplace(row.substr(part.size()), decode_consumer(rows_.call(), value));
    return true;
  });
  return all;
}

void Group::see_consumer(std::string_view name) {
  const uint64_t before = consumer_count_;
  restore_consumer(name, rows_.call().ctx.rows.now_ms());
  if (consumer_count_ != before) rows_.announce("xgroup-createconsumer");
}

void Group::restore_consumer(std::string_view name, uint64_t seen_ms) {
  if (find(name) == nullptr) ++consumer_count_;
  loaded_[std::string(name)].seen_ms = seen_ms;
}

uint64_t Group::remove_consumer(std::string_view name) {
  const std::vector<Delivery> held = deliveries({.consumer = name});
  for (const Delivery& delivery : held) acknowledge(delivery);
  loaded_.erase(std::string(name));
  rows_.remove(prefix(kConsumerPart).append(name));
  --consumer_count_;
  return held.size();
}

std::optional<Delivery> Group::delivery(StreamId id) {
  if (pending_.count == 0 || id < pending_.low || id > pending_.high) return std::nullopt;
  const auto value = rows_.get(id_row(prefix(kDeliveryPart), id));
  return value ? std::optional(decode_delivery(rows_.call(), id, *value)) : std::nullopt;
}

std::vector<Delivery> Group::deliveries(const Filter& filter) {
  const Consumer* holder = filter.consumer ? find(*filter.consumer) : nullptr;
  if (filter.consumer && holder == nullptr) return {};
  const Pending& among = holder != nullptr ? holder->pending : pending_;
  const uint64_t limit = std::min(filter.limit, among.count);
  if (limit == 0) return {};
  const Interval rows{id_row(prefix(kDeliveryPart), std::max({filter.low, among.low, pending_.low})),
                      next_name(id_row(prefix(kDeliveryPart), std::min(filter.high, among.high)))};
  std::vector<Delivery> found;
  rows_.scan(rows, {filter.from, std::min(limit, kDeliveriesAtFirst)},
             [&](std::string_view row, std::string_view value) {
               Delivery delivery = decode_delivery(rows_.call(), id_of_row(row), value);
               const bool held = !filter.consumer || delivery.consumer == *filter.consumer;
               if (held && age_ms(delivery.time_ms) >= filter.idle_ms) found.push_back(std::move(delivery));
               return found.size() < limit;
             });
  return found;
}

void Group::release(const Delivery& delivery) {
  Consumer* holder = find(delivery.consumer);
  if (holder == nullptr) return rows_.call().refuse(kCorruptRow);
  --holder->pending.count;
  --pending_.count;
}

void Group::deliver(const std::optional<Delivery>& before, const Delivery& now) {
  if (before) release(*before);
  see_consumer(now.consumer);
  add_delivery(now);
}

void Group::add_delivery(const Delivery& delivery) {
  add_pending(loaded_[delivery.consumer].pending, delivery.id);
  add_pending(pending_, delivery.id);
  std::string value;
  put_bytes(value, delivery.consumer);
  put_varint(value, delivery.time_ms);
  put_varint(value, delivery.count);
  rows_.put(id_row(prefix(kDeliveryPart), delivery.id), value);
}

void Group::acknowledge(const Delivery& delivery) {
  release(delivery);
  rows_.remove(id_row(prefix(kDeliveryPart), delivery.id));
  lowest_gone_ = lowest_gone_ || delivery.id == pending_.low;
}

}  // namespace cairn::server
