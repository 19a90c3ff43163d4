#include "server/commands/stream/group_rows.h"

#include <algorithm>

#include "server/commands/rows/row_class.h"

namespace cairn::server {
namespace {
constexpr char kGroupPart = 'g', kConsumerPart = 'c', kDeliveryPart = 'p', kIndexPart = 'i', kClaimPart = 'r';
static_assert(std::ranges::equal(kConsumerGroupParts,
                                 std::array{kGroupPart, kConsumerPart, kDeliveryPart, kIndexPart, kClaimPart}));
constexpr uint64_t kSeenTimeResolutionMs = 3000;
constexpr uint64_t kDeliveriesAtFirst = 256;
constexpr uint64_t kIndexedInOneStep = 256;
constexpr uint64_t kPassedCountedMax = 65'536;  // This limit keeps the log entry of a step small.
constexpr uint8_t kWithoutCounts = 0x80;        // This bit is added to the height of an index.

void encode_pending_summary(std::string& out, const Pending& pending) {
  put_varint(out, pending.count);
  put_id(out, pending.low);
  put_id(out, pending.high);
}
Pending decode_pending_summary(Decoder& in) { return {in.varint(), get_id(in), get_id(in)}; }

void encode_tree_shape(std::string& out, CountedTree::Shape shape) {
  put_varint(out, shape.keys);
  put_u8(out, shape.height | (shape.counted ? 0 : kWithoutCounts));
}
CountedTree::Shape decode_tree_shape(Decoder& in) {
  const uint64_t keys = in.varint();
  const uint8_t height = in.u8();
  return {keys, static_cast<uint8_t>(height & ~kWithoutCounts), (height & kWithoutCounts) == 0};
}

void put_optional_varint(std::string& out, std::optional<uint64_t> number) {
  put_varint(out, number ? *number + 1 : 0);
}
std::optional<uint64_t> get_optional_varint(Decoder& in) {
  const uint64_t stored = in.varint();
  return stored != 0 ? std::optional(stored - 1) : std::nullopt;
}

void add_id_to_pending_summary(Pending& pending, StreamId id) {
  if (pending.count++ == 0) pending.low = pending.high = id;
  pending.low = std::min(pending.low, id);
  pending.high = std::max(pending.high, id);
}

Consumer decode_consumer(Call& call, std::string_view value) {
  Decoder in(value);
  Consumer consumer{in.varint(), {}, decode_pending_summary(in)};
  consumer.active_ms = consumer.seen_ms;
  if (!in.at_end()) {
    consumer.active_ms = get_optional_varint(in);
    consumer.pending.index = decode_tree_shape(in);
  }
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

std::string no_such_group_error(std::string_view key, std::string_view group) {
  return "NOGROUP No such consumer group '" + std::string(until_zero(group)) + "' for key name '" +
         std::string(until_zero(key)) + "'";
}

std::vector<std::string> group_names(Stream& stream) {
  std::vector<std::string> names =
      stream.rows.list_row_names(interval_with_prefix({&kGroupPart, 1}), End::kLow, stream.groups);
  for (std::string& name : names) name.erase(0, 1);
  return names;
}

Group::Group(Stream& stream, std::string_view name)
    : stream_(stream), rows_(stream.rows), row_(kGroupPart + std::string(name)) {
  const auto value = rows_.get_row(row_);
  if (!value) return;
  Decoder in(*value);
  number_ = in.varint();
  last_id = get_id(in);
  entries_read = get_optional_varint(in);
  consumer_count_ = in.varint();
  pending_ = decode_pending_summary(in);
  if (!in.at_end()) {
    pending_.index = decode_tree_shape(in);
    indexed_ = in.at_end() ? Indexed::kAll : Indexed::kPartly;
    if (indexed_ == Indexed::kPartly) unindexed_ = get_id(in);
    if (!in.at_end()) {
      indexed_ = Indexed::kButFirst;
      first_consumer_ = in.bytes();
    }
  }
  if (!in.ok()) rows_.call().refuse(kCorruptRow);
}

void Group::save() {
  if (indexed_ == Indexed::kNone) indexed_ = Indexed::kPartly;
  if (indexed_ == Indexed::kPartly) backfill_pending_indexes();
  if (lowest_gone_ && !is_index_complete(std::nullopt)) {
    for (const Delivery& lowest : list_pending_entries({.limit = 1})) pending_.low = lowest.id;
  }
  write_pending_index_changes(std::nullopt, pending_);
  if (indexed_ == Indexed::kButFirst && consumer_count_ > 1)
    backfill_pending_indexes();  // It walks the index just written.
  std::string value;
  put_varint(value, number_);
  put_id(value, last_id);
  put_optional_varint(value, entries_read);
  put_varint(value, consumer_count_);
  encode_pending_summary(value, pending_);
  encode_tree_shape(value, pending_.index);
  if (indexed_ != Indexed::kAll) put_id(value, unindexed_);
  if (indexed_ == Indexed::kButFirst) put_bytes(value, first_consumer_);
  rows_.put_row(row_, value);
  if (has_backdated_) rows_.remove_row(row_prefix(kClaimPart));
  for (auto& [name, consumer] : loaded_) {
    write_pending_index_changes(name, consumer.pending);
    value.clear();
    put_varint(value, consumer.seen_ms);
    encode_pending_summary(value, consumer.pending);
    put_optional_varint(value, consumer.active_ms);
    encode_tree_shape(value, consumer.pending.index);
    rows_.put_row(row_prefix(kConsumerPart) + name, value);
  }
}

std::string Group::index_prefix(std::optional<std::string_view> consumer) const {
  std::string out = row_prefix(kIndexPart);
  put_optional_varint(out, consumer.transform(&std::string_view::size));
  return out.append(consumer.value_or(""));
}

IdIndex& Group::index_for_update(std::optional<std::string_view> consumer, const Pending& pending) {
  const std::string name = index_prefix(consumer);
  CountedTree::Shape shape = pending.index;
  shape.counted = false;  // Old indexes have counts, but no command asks for the rank of a pending id.
  return changed_indexes_.try_emplace(name, rows_, name, shape).first->second;
}

bool Group::is_index_complete(std::optional<std::string_view> consumer) const {
  return indexed_ == Indexed::kAll || (indexed_ == Indexed::kButFirst && consumer != first_consumer_);
}

void Group::toggle_id_in_pending_indexes(const Delivery& delivery, bool also_group_index) {
  const bool reached = delivery.id < unindexed_;
  if (also_group_index && (reached || is_index_complete(std::nullopt)))
    index_for_update(std::nullopt, pending_).toggle_membership(delivery.id);
  if (!reached && !is_index_complete(delivery.consumer)) return;
  const Consumer* holder = find_consumer(delivery.consumer);
  if (holder == nullptr) return rows_.call().refuse(kCorruptRow);
  index_for_update(delivery.consumer, holder->pending).toggle_membership(delivery.id);
}

// A step takes more deliveries than its command has added or moved, so the indexes catch up. It also grows with those
// that the command has passed over, so that few commands pay for the lack of an index.
void Group::backfill_pending_indexes() {
  const uint64_t step = kIndexedInOneStep + handled_;
  std::vector<Delivery> next = list_pending_entries({.low = unindexed_, .limit = step + 1});
  const bool is_last = next.size() <= step;
  if (!is_last) {
    unindexed_ = next.back().id;
    next.pop_back();
  }
  const bool of_group = !is_index_complete(std::nullopt);
  std::erase_if(next, [this](const Delivery& delivery) { return is_index_complete(delivery.consumer); });
  if (is_last) indexed_ = Indexed::kAll;
  for (const Delivery& delivery : next) toggle_id_in_pending_indexes(delivery, of_group);
}

void Group::write_pending_index_changes(std::optional<std::string_view> consumer, Pending& pending) {
  if (auto changed = changed_indexes_.extract(index_prefix(consumer)))
    pending.index = changed.mapped().write_pending_changes();
  if (is_index_complete(consumer) && pending.index.keys != pending.count) rows_.call().refuse(kCorruptRow);
}

std::string Group::row_prefix(char part) const {
  std::string out(1, part);
  put_varint(out, number_);
  return out;
}

void Group::create() {
  number_ = ++stream_.groups_made;
  ++stream_.groups;
  indexed_ = Indexed::kButFirst;
}

void Group::destroy() {
  rows_.remove_row(row_);
  rows_.remove_row(row_prefix(kClaimPart));
  rows_.discard_rows_with_prefix(row_prefix(kConsumerPart));
  rows_.discard_rows_with_prefix(row_prefix(kDeliveryPart));
  if (indexed_ != Indexed::kNone) rows_.discard_rows_with_prefix(row_prefix(kIndexPart));
  --stream_.groups;
}

uint64_t Group::age_ms(uint64_t time_ms) const { return std::max(rows_.call().ctx.rows.now_ms(), time_ms) - time_ms; }

std::optional<uint64_t> Group::lag() const {
  if (stream_.size() == 0 || last_id == stream_.last_id()) return 0;
  if (last_id < stream_.first_id() && !stream_.has_gaps_from(kLowestId)) return stream_.size();
  const bool counted = entries_read && !stream_.has_gaps_from(last_id);
  return (counted ? entries_read : stream_.entries_added_up_to(last_id)).transform([&](uint64_t read) {
    return stream_.added - read;
  });
}

// The count of read entries cannot simply be incremented if the group has skipped deleted entries.
void Group::advance_last_delivered_id(StreamId id) {
  const bool counts_on =
      entries_read && id != stream_.last_id() && last_id >= stream_.first_id() && !stream_.has_gaps_from(last_id);
  entries_read = counts_on ? *entries_read + 1 : stream_.entries_added_up_to(id);
  last_id = id;
}

Consumer* Group::find_consumer(std::string_view name) {
  if (const auto known = loaded_.find(name); known != loaded_.end()) return &known->second;
  const auto value = rows_.get_row(row_prefix(kConsumerPart).append(name));
  return value ? &loaded_.emplace(name, decode_consumer(rows_.call(), *value)).first->second : nullptr;
}

std::map<std::string, Consumer> Group::read_all_consumers() {
  std::map<std::string, Consumer> all;
  const std::string part = row_prefix(kConsumerPart);
  rows_.scan_rows(interval_with_prefix(part), {.expected = consumer_count_ + 1},
                  [&](std::string_view row, std::string_view value) {
                    all.emplace(row.substr(part.size()), decode_consumer(rows_.call(), value));
                    return true;
                  });
  return all;
}

void Group::register_new_consumer(std::string_view name) {
  ++consumer_count_;
  if (indexed_ != Indexed::kButFirst) return;
  if (consumer_count_ == 1) {
    first_consumer_ = name;
    unindexed_ = {};
  } else if (pending_.count == 0) {
    indexed_ = Indexed::kAll;  // The first consumer's index has nothing to catch up on.
  }
}

void Group::touch_or_create_consumer(std::string_view name) {
  if (find_consumer(name) == nullptr) {
    register_new_consumer(name);
    rows_.announce("xgroup-createconsumer");
  }
  loaded_[std::string(name)].seen_ms = rows_.call().ctx.rows.now_ms();
}

bool Group::is_seen_time_outdated(std::string_view consumer) {
  const Consumer* known = find_consumer(consumer);
  return known == nullptr || age_ms(known->seen_ms) >= kSeenTimeResolutionMs;
}

void Group::update_consumer_active_time(std::string_view name) {
  loaded_[std::string(name)].active_ms = rows_.call().ctx.rows.now_ms();
}

void Group::restore_consumer(std::string_view name, const Consumer& times) {
  if (loaded_.emplace(name, times).second) register_new_consumer(name);
}

uint64_t Group::remove_consumer(std::string_view name) {
  const std::vector<Delivery> held = list_pending_entries({.consumer = name});
  for (const Delivery& delivery : held) acknowledge(delivery);
  if (auto gone = loaded_.extract(std::string(name))) write_pending_index_changes(name, gone.mapped().pending);
  rows_.remove_row(row_prefix(kConsumerPart).append(name));
  if (--consumer_count_ > 0 && indexed_ == Indexed::kButFirst && name == first_consumer_) indexed_ = Indexed::kAll;
  return held.size();
}

std::optional<Delivery> Group::find_pending_entry(StreamId id) {
  if (pending_.count == 0 || id < pending_.low || id > pending_.high) return std::nullopt;
  const auto value = rows_.get_row(row_name_for_stream_id(row_prefix(kDeliveryPart), id));
  return value ? std::optional(decode_delivery(rows_.call(), id, *value)) : std::nullopt;
}

std::vector<Delivery> Group::list_pending_entries(const Filter& filter) {
  const Consumer* holder = filter.consumer ? find_consumer(*filter.consumer) : nullptr;
  if (filter.consumer && holder == nullptr) return {};
  const Pending& among = holder != nullptr ? holder->pending : pending_;
  Filter bounded = filter;
  bounded.limit = std::min(filter.limit, among.count);
  if (bounded.limit == 0) return {};
  std::vector<Delivery> found;
  const auto see = [&](Delivery delivery) {
    const bool held = !filter.consumer || delivery.consumer == *filter.consumer;
    handled_ += !held && handled_ < kPassedCountedMax;
    const bool is_idle = age_ms(delivery.time_ms) >= filter.idle_ms;
    if (uint64_t* oldest = filter.oldest_skipped_ms; oldest != nullptr && !is_idle)
      *oldest = std::min(*oldest, delivery.time_ms);
    if (held && is_idle) found.push_back(std::move(delivery));
    return found.size() < bounded.limit;
  };
  is_index_complete(std::nullopt) ? visit_pending_using_indexes(bounded, among, see)
                                  : visit_pending_by_row_scan(bounded, among, see);
  return found;
}

ClaimSearch Group::load_claim_search_cursor() {
  const auto value = rows_.get_row(row_prefix(kClaimPart));
  if (!value) return {};
  Decoder in(*value);
  const ClaimSearch search{in.varint(), get_id(in)};
  if (!in.ok()) rows_.call().refuse(kCorruptRow);
  return search;
}

void Group::save_claim_search_cursor(const ClaimSearch& search) {
  std::string value;
  put_varint(value, search.oldest_ms);
  put_id(value, search.after);
  rows_.put_row(row_prefix(kClaimPart), value);
}

void Group::visit_pending_by_row_scan(const Filter& filter, const Pending& among, const SeeDelivery& visit) {
  const Interval rows{
      row_name_for_stream_id(row_prefix(kDeliveryPart), std::max({filter.low, among.low, pending_.low})),
      next_name(row_name_for_stream_id(row_prefix(kDeliveryPart), std::min(filter.high, among.high)))};
  rows_.scan_rows(rows, {filter.from, std::min(filter.limit, kDeliveriesAtFirst)},
                  [&](std::string_view row, std::string_view value) {
                    return visit(decode_delivery(rows_.call(), id_of_row(row), value));
                  });
}

// For the ids that the first consumer's index still lacks, the group's index serves.
void Group::visit_pending_using_indexes(const Filter& filter, const Pending& among, const SeeDelivery& visit) {
  if (is_index_complete(filter.consumer)) {
    visit_pending_in_one_index(filter.consumer, among.index, filter, visit);
    return;
  }
  Filter rest = filter;
  rest.low = std::max({filter.low, among.low, unindexed_});
  rest.high = std::min(filter.high, among.high);
  const auto walk_own = [&] { return visit_pending_in_one_index(filter.consumer, among.index, filter, visit); };
  const auto walk_rest = [&] { return visit_pending_in_one_index(std::nullopt, pending_.index, rest, visit); };
  if (filter.from == End::kLow) {
    if (walk_own()) walk_rest();
  } else {
    if (walk_rest()) walk_own();
  }
}

// Returns false if the walk was ended early. Once a delivery is missing, the walk only asks for further ones: for as
// many as are wanted and were passed.
bool Group::visit_pending_in_one_index(std::optional<std::string_view> owner, CountedTree::Shape shape,
                                       const Filter& filter, const SeeDelivery& visit) {
  uint64_t left = filter.limit;
  bool goes_on = true;
  IdIndex index(rows_, index_prefix(owner), shape);
  index.visit_ids(filter.low, filter.high, filter.from, filter.limit, [&](StreamId id) {
    std::optional<Delivery> found = find_pending_entry(id);
    if (!found) {
      rows_.call().refuse(kCorruptRow);
      return goes_on = --left > 0;
    }
    left += filter.idle_ms != 0 || (filter.consumer && found->consumer != *filter.consumer);
    return goes_on = visit(std::move(*found));
  });
  return goes_on && rows_.call().ok();
}

void Group::decrement_pending_counts(const Delivery& delivery) {
  Consumer* holder = find_consumer(delivery.consumer);
  if (holder == nullptr) return rows_.call().refuse(kCorruptRow);
  --holder->pending.count;
  --pending_.count;
}

void Group::add_or_reassign_pending_entry(const std::optional<Delivery>& before, const Delivery& updated) {
  touch_or_create_consumer(updated.consumer);
  has_backdated_ = has_backdated_ || age_ms(updated.time_ms) != 0;
  if (!before) return add_pending_entry(updated);
  decrement_pending_counts(*before);
  if (before->consumer != updated.consumer) {
    ++handled_;
    toggle_id_in_pending_indexes(*before, false);
    toggle_id_in_pending_indexes(updated, false);
  }
  store_and_count_pending_entry(updated);
}

void Group::add_pending_entry(const Delivery& delivery) {
  ++handled_;
  toggle_id_in_pending_indexes(delivery, true);
  store_and_count_pending_entry(delivery);
}

void Group::store_and_count_pending_entry(const Delivery& delivery) {
  add_id_to_pending_summary(loaded_[delivery.consumer].pending, delivery.id);
  add_id_to_pending_summary(pending_, delivery.id);
  std::string value;
  put_bytes(value, delivery.consumer);
  put_varint(value, delivery.time_ms);
  put_varint(value, delivery.count);
  rows_.put_row(row_name_for_stream_id(row_prefix(kDeliveryPart), delivery.id), value);
}

void Group::acknowledge(const Delivery& delivery) {
  decrement_pending_counts(delivery);
  toggle_id_in_pending_indexes(delivery, true);
  rows_.remove_row(row_name_for_stream_id(row_prefix(kDeliveryPart), delivery.id));
  lowest_gone_ = lowest_gone_ || delivery.id == pending_.low;
}

}  // namespace cairn::server
