#include "sharding/range_descriptor.h"

#include <algorithm>

#include "base/codec.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"

namespace cairn::sharding {
namespace {
constexpr uint8_t kFirstVersion = 1, kOrdersVersion = 2;
constexpr uint8_t kFlagWhole = 1;

void put_members(std::string& out, const Members& members) {
  put_varint(out, members.size());
  for (const auto& [node, replica] : members) {
    put_varint(out, node.value);
    put_varint(out, replica.value);
  }
}

Members get_members(Decoder& in) {
  Members members;
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    const NodeId node = in.number<NodeIdTag>();
    if (!members.empty() && members.back().first >= node) in.fail();
    members.emplace_back(node, in.number<ReplicaIdTag>());
  }
  return members;
}

void put_later_fields(std::string& out, const RangeDescriptor& d) {
  put_varint(out, d.serial);
  put_u8(out, static_cast<uint8_t>(d.order.kind));
  put_members(out, d.order.members);
  put_varint(out, d.order.slot);
  put_varint(out, d.order.other.value);
  put_members(out, d.joining);
  put_varint(out, d.last_replica.value);
  put_varint(out, d.preferred.value);
  put_varint(out, d.begins_at.value);
  put_varint(out, d.begins_term.value);
  put_varint(out, d.made_from.size());
  for (const auto& [range, serial] : d.made_from) {
    put_varint(out, range.value);
    put_varint(out, serial);
  }
  put_varint(out, d.decision.time_ms);
  put_u8(out, d.decision.by_operator ? 1 : 0);
  put_bytes(out, d.decision.text);
  const bool needs_fence_index = d.fence_index.value != 0 || d.downtime.total_ms != 0;
  const bool needs_feed = !d.feed.empty() || needs_fence_index;
  const bool has_tail = d.accept_quorum != 0 || d.index_version != 0 || needs_feed;
  if (d.order.key.empty() && !d.order.fences && d.number == 0 && d.fenced.empty() && !has_tail) return;
  put_bytes(out, d.order.key);
  put_u8(out, d.order.fences ? 1 : 0);
  put_varint(out, d.number);
  put_varint(out, d.fenced.size());
  for (const std::string& prefix : d.fenced) put_bytes(out, prefix);
  if (has_tail) put_varint(out, d.accept_quorum);
  if (d.index_version == 0 && !needs_feed) return;
  put_varint(out, d.index_version);
  put_bytes(out, d.indexes);
  if (needs_feed) put_bytes(out, d.feed);
  if (needs_fence_index) put_varint(out, d.fence_index.value);
  if (d.downtime.total_ms == 0) return;
  for (const uint64_t ms : {d.downtime.total_ms, d.downtime.oldest_ms, d.downtime.oldest_until_ms}) put_varint(out, ms);
}

void get_later_fields(Decoder& in, RangeDescriptor& d) {
  d.serial = in.varint();
  d.order.kind = static_cast<RangeOrder::Kind>(in.u8());
  d.order.members = get_members(in);
  const uint64_t slot = in.varint();
  d.order.slot = static_cast<uint32_t>(slot);
  d.order.other = in.number<RangeIdTag>();
  d.joining = get_members(in);
  d.last_replica = in.number<ReplicaIdTag>();
  d.preferred = in.number<NodeIdTag>();
  d.begins_at = in.number<LogIndexTag>();
  d.begins_term = in.number<TermTag>();
  const uint64_t parents = in.varint();
  if (d.order.kind > RangeOrder::Kind::kPrepareMerge || parents > 2) return in.fail();
  for (uint64_t i = 0; i < parents; ++i) {
    const RangeId range = in.number<RangeIdTag>();
    d.made_from.emplace_back(range, in.varint());
  }
  d.decision.time_ms = in.varint();
  d.decision.by_operator = in.u8() != 0;
  d.decision.text = in.bytes();
  if (!in.at_end()) {
    d.order.key = in.bytes();
    d.order.fences = in.u8() != 0;
    d.number = static_cast<uint32_t>(in.varint());
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) d.fenced.emplace_back(in.bytes());
  }
  if (!in.at_end()) d.accept_quorum = static_cast<uint32_t>(in.varint());
  if (!in.at_end()) {
    d.index_version = in.varint();
    d.indexes = in.bytes();
  }
  if (!in.at_end()) d.feed = in.bytes();
  if (!in.at_end()) d.fence_index = in.number<LogIndexTag>();
  if (!in.at_end()) d.downtime = {in.varint(), in.varint(), in.varint()};
  if (d.order.kind == RangeOrder::Kind::kSplit && (slot >= kSlots || !splits_at(d, d.order.slot, d.order.key)))
    in.fail();
}
}  // namespace

ReplicaId RangeDescriptor::replica_on(NodeId node) const {
  for (const Members* list : {&members, &joining}) {
    for (const auto& [holder, replica] : *list) {
      if (holder == node) return replica;
    }
  }
  return {};
}

bool RangeDescriptor::has_removed(NodeId node, ReplicaId replica) const {
  return replica <= last_replica && replica_on(node) != replica;
}

void encode(std::string& out, const RangeDescriptor& d) {
  std::string later;
  put_later_fields(later, d);
  const bool first_version = later.find_first_not_of('\0') == std::string::npos;
  put_u8(out, first_version ? kFirstVersion : kOrdersVersion);
  put_varint(out, d.id.value);
  put_bytes(out, d.keyspace);
  put_varint(out, d.keyspace_id.value);
  put_varint(out, d.first_slot);
  put_varint(out, d.last_slot);
  put_bytes(out, d.start_key);
  put_bytes(out, d.end_key);
  put_varint(out, d.generation);
  put_members(out, d.members);
  put_u8(out, d.whole ? kFlagWhole : 0);
  if (!first_version) out += later;
}

std::optional<RangeDescriptor> decode_range_descriptor(std::string_view bytes) {
  Decoder in(bytes);
  const uint8_t version = in.u8();
  if (version != kFirstVersion && version != kOrdersVersion) return std::nullopt;
  RangeDescriptor d;
  d.id = in.number<RangeIdTag>();
  d.keyspace = in.bytes();
  const uint64_t keyspace_id = in.varint();
  const uint64_t first = in.varint();
  const uint64_t last = in.varint();
  if (keyspace_id > UINT32_MAX || first > last || last >= kSlots) return std::nullopt;
  d.keyspace_id.value = static_cast<uint32_t>(keyspace_id);
  d.first_slot = static_cast<uint32_t>(first);
  d.last_slot = static_cast<uint32_t>(last);
  d.start_key = in.bytes();
  d.end_key = in.bytes();
  d.generation = in.varint();
  d.members = get_members(in);
  const uint8_t flags = in.u8();
  d.whole = (flags & kFlagWhole) != 0;
  if (version == kOrdersVersion) get_later_fields(in, d);
  if (!in.ok() || !in.at_end() || (flags & ~kFlagWhole) != 0) return std::nullopt;
  if (!d.end_key.empty() && d.end_key <= d.start_key) return std::nullopt;
  return d;
}

RangeDescriptor make_slot_range(RangeId id, std::string keyspace, KeyspaceId keyspace_id, uint32_t first_slot,
                                uint32_t last_slot, std::vector<std::pair<NodeId, ReplicaId>> members) {
  RangeDescriptor d;
  d.id = id;
  d.keyspace = std::move(keyspace);
  d.keyspace_id = keyspace_id;
  d.first_slot = first_slot;
  d.last_slot = last_slot;
  d.start_key = slot_bound(keyspace_id, first_slot);
  d.end_key = slot_bound(keyspace_id, last_slot + 1);
  d.generation = 1;
  std::sort(members.begin(), members.end());
  d.members = std::move(members);
  return d;
}

RangeDescriptor make_ordered_range(RangeId id, std::string keyspace, KeyspaceId keyspace_id, Members members) {
  RangeDescriptor d = make_slot_range(id, std::move(keyspace), keyspace_id, 0, kSlots - 1, std::move(members));
  d.start_key = key_bound(keyspace_id, {});
  d.end_key = ordered_end(keyspace_id);
  return d;
}

bool splits_at(const RangeDescriptor& range, uint32_t slot, std::string_view key) {
  if (!is_ordered(range.keyspace_id)) return slot > range.first_slot && slot <= range.last_slot;
  const std::string bound = key_bound(range.keyspace_id, key);
  return bound > range.start_key && bound < range.end_key;
}

std::string bounds_text(const RangeDescriptor& range) {
  if (!is_ordered(range.keyspace_id))
    return "slots " + std::to_string(range.first_slot) + "-" + std::to_string(range.last_slot);
  const auto end = key_of_bound(range.end_key);
  return "keys from " + sharding::quoted(key_of_bound(range.start_key).value_or("")) +
         (end ? " below " + sharding::quoted(*end) : " on");
}

std::string quoted(std::string_view key) {
  constexpr size_t kShownMax = 64;
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string text = "\"";
  for (const char byte : key.substr(0, kShownMax)) {
    const bool plain = byte >= ' ' && byte <= '~' && byte != '"' && byte != '\\';
    const auto code = static_cast<uint8_t>(byte);
    text += plain ? std::string{byte} : std::string{'\\', 'x', kDigits[code / 16], kDigits[code % 16]};
  }
  return text + (key.size() > kShownMax ? "\"..." : "\"");
}

bool RangeDescriptor::contains_ordered_key(std::string_view key) const { return contains(key_bound(keyspace_id, key)); }

}  // namespace cairn::sharding
