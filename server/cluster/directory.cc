#include "server/cluster/directory.h"

#include <algorithm>
#include <array>

#include "base/checksum.h"
#include "base/codec.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr uint8_t kVersion = 1;
constexpr char kClusterRow = 'c';
constexpr char kNodeRow = 'n';
constexpr char kRangeRow = 'r';
constexpr char kSlotMapRow = 's';
constexpr char kKeyspaceRow = 'k';
constexpr char kLibrariesRow = 'f';
constexpr char kEventClassesRow = 'e';
constexpr KeyspaceId kDefaultKeyspace{0};
constexpr size_t kDecisionsKept = 200;

std::string numbered(char kind, uint64_t id) {
  std::string key(1, kind);
  put_big_u64(key, id);
  return key;
}
}  // namespace

std::string_view to_string(Membership membership) {
  constexpr std::array<std::string_view, 5> kNames{"up", "drained", "leaving", "lost", "gone"};
  return kNames.at(static_cast<size_t>(membership));
}

std::string cluster_row_key() { return std::string(1, kClusterRow); }
std::string node_row_key(NodeId node) { return numbered(kNodeRow, node.value); }
std::string range_row_key(RangeId range) { return numbered(kRangeRow, range.value); }
std::string slot_map_row_key() { return std::string(1, kSlotMapRow); }
std::string keyspace_row_key() { return numbered(kKeyspaceRow, kDefaultKeyspace.value); }

std::string ClusterRecord::encode() const {
  std::string out;
  put_u8(out, kVersion);
  put_bytes(out, uuid);
  put_varint(out, initial_nodes);
  put_u8(out, whole ? 1 : 0);
  put_varint(out, ranges);
  put_varint(out, replication_factor);
  put_varint(out, level);
  put_u8(out, static_cast<uint8_t>(rebalancing));
  return out;
}
std::optional<ClusterRecord> ClusterRecord::decode(std::string_view bytes) {
  Decoder in(bytes);
  if (in.u8() != kVersion) return std::nullopt;
  ClusterRecord r;
  r.uuid = in.bytes();
  r.initial_nodes = static_cast<uint32_t>(in.varint());
  r.whole = in.u8() != 0;
  r.ranges = static_cast<uint32_t>(in.varint());
  r.replication_factor = static_cast<uint32_t>(in.varint());
  if (!in.at_end()) r.level = static_cast<uint32_t>(in.varint());
  if (!in.at_end()) r.rebalancing = static_cast<sharding::Rebalancing>(in.u8());
  if (r.rebalancing > sharding::Rebalancing::kProportional) return std::nullopt;
  if (!in.ok() || r.uuid.size() != 16 || r.ranges == 0 || r.ranges > sharding::kSlots) return std::nullopt;
  return r;
}

std::string NodeRecord::encode() const {
  std::string out;
  put_u8(out, kVersion);
  put_varint(out, id.value);
  put_bytes(out, uuid);
  put_bytes(out, addresses.peer);
  put_bytes(out, addresses.client);
  put_bytes(out, addresses.admin);
  put_u8(out, static_cast<uint8_t>(membership));
  put_bytes(out, zone);
  put_varint(out, leaves_with);
  return out;
}
std::optional<NodeRecord> NodeRecord::decode(std::string_view bytes) {
  Decoder in(bytes);
  if (in.u8() != kVersion) return std::nullopt;
  NodeRecord r;
  r.id = in.number<NodeIdTag>();
  r.uuid = in.bytes();
  r.addresses.peer = in.bytes();
  r.addresses.client = in.bytes();
  r.addresses.admin = in.bytes();
  if (!in.at_end()) {
    r.membership = static_cast<Membership>(in.u8());
    r.zone = in.bytes();
    r.leaves_with = in.varint();
  }
  if (!in.ok() || r.id.value == 0 || r.membership > Membership::kGone) return std::nullopt;
  return r;
}

std::string KeyspaceRecord::encode() const {
  std::string out;
  put_u8(out, kVersion);
  put_bytes(out, strategy ? storage::to_string(*strategy) : std::string_view());
  put_bytes(out, compression ? storage::to_string(*compression) : std::string_view());
  if (!rebalancing && replication_factor == 0) return out;
  put_bytes(out, rebalancing ? sharding::to_string(*rebalancing) : std::string_view());
  put_varint(out, replication_factor);
  return out;
}
std::optional<KeyspaceRecord> KeyspaceRecord::decode(std::string_view bytes) {
  Decoder in(bytes);
  if (in.u8() != kVersion) return std::nullopt;
  KeyspaceRecord r;
  const std::string_view name = in.bytes();
  if (!name.empty()) {
    r.strategy = storage::parse_strategy_kind(name);
    if (!r.strategy) return std::nullopt;
  }
  // Earlier records end here.
  const std::string_view packing = in.at_end() ? std::string_view() : in.bytes();
  if (!packing.empty()) {
    r.compression = storage::parse_compression(packing);
    if (!r.compression) return std::nullopt;
  }
  if (!in.at_end()) {
    r.rebalancing = sharding::parse_rebalancing(in.bytes());
    r.replication_factor = static_cast<uint32_t>(in.varint());
  }
  if (!in.ok()) return std::nullopt;
  return r;
}

void Directory::clear() {
  Directory empty;
  empty.own_cluster_ = std::move(own_cluster_);
  empty.ranges_version_ = ranges_version_ + 1;
  *this = std::move(empty);
}

void Directory::set_own_cluster(const std::string& uuid) {
  if (own_cluster_ == uuid) return;
  own_cluster_ = uuid;
  rebuild_nodes();
}

bool Directory::apply(std::string_view key, std::optional<std::string_view> value) {
  if (key.empty()) return false;
  const uint64_t id = key.size() == 9 ? get_big_u64(key.data() + 1) : 0;
  switch (key.front()) {
    case kClusterRow: {
      if (!value) return false;
      auto record = ClusterRecord::decode(*value);
      if (!record) return false;
      cluster_ = std::move(record);
      rebuild_nodes();
      return true;
    }
    case kNodeRow: {
      if (!value) {
        recorded_.erase(NodeId{id});
        rebuild_nodes();
        return true;
      }
      auto record = NodeRecord::decode(*value);
      if (!record || record->id.value != id) return false;
      recorded_[record->id] = std::move(*record);
      rebuild_nodes();
      return true;
    }
    case kRangeRow: return apply_range(RangeId{id}, value);
    case kSlotMapRow: {
      if (!value) return false;
      auto map = sharding::decode_slot_map(*value);
      if (!map) return false;
      if (map->version < slot_map_.version) return true;
      slot_map_ = std::move(*map);
      owners_.clear();
      for (const auto& entry : slot_map_.owners) owners_[entry.range] = entry.owner;
      return true;
    }
    case kKeyspaceRow: {
      if (id != kDefaultKeyspace.value) return false;
      auto record = value ? KeyspaceRecord::decode(*value) : KeyspaceRecord{};
      if (!record) return false;
      keyspace_ = *record;
      return true;
    }
    case kLibrariesRow:
    case kEventClassesRow:
      shared_[key.front()] = {std::string(value.value_or("")), hash64(value.value_or(""))};
      return true;
    default: return false;
  }
}

bool Directory::apply_range(RangeId id, std::optional<std::string_view> value) {
  auto record = value ? sharding::decode_range_descriptor(*value) : std::nullopt;
  if (value && (!record || record->id != id)) return false;
  ++ranges_version_;
  range_map_.reset();
  ordered_.erase(id);
  if (!record) {
    ranges_.erase(id);
    return true;
  }
  if (record->order.kind != sharding::RangeOrder::Kind::kNone) ordered_.insert(id);
  sharding::RangeDescriptor& known = ranges_[id];
  const sharding::Decision& decision = record->decision;
  const auto same = [&](const RangeDecision& seen) { return seen.decision == decision; };  // both halves name it
  if (decision != known.decision && !decision.text.empty() && std::ranges::none_of(decisions_, same)) {
    const auto time_of = [](const RangeDecision& seen) { return seen.decision.time_ms; };
    decisions_.insert(std::ranges::upper_bound(decisions_, decision.time_ms, {}, time_of), {id, decision});
    if (decisions_.size() > kDecisionsKept) decisions_.pop_front();
  }
  known = std::move(*record);
  return true;
}

const sharding::RangeDescriptor* Directory::find_range(RangeId range) const {
  const auto found = ranges_.find(range);
  return found == ranges_.end() ? nullptr : &found->second;
}

sharding::Rebalancing Directory::rebalancing() const {
  if (whole() || !cluster_) return sharding::Rebalancing::kFixed;
  return keyspace_.rebalancing.value_or(cluster_->rebalancing);
}

uint32_t Directory::replication_factor() const {
  if (keyspace_.replication_factor != 0) return keyspace_.replication_factor;
  return cluster_ ? cluster_->replication_factor : 1;
}

void Directory::rebuild_nodes() {
  nodes_ = recorded_;
  std::erase_if(nodes_, [](const auto& node) { return node.second.membership == Membership::kGone; });
  if (!foreign()) return;
  for (auto& [id, node] : nodes_) node.addresses = {};
}

const sharding::RangeMap& Directory::range_map() const {
  if (!range_map_) range_map_.emplace(ranges_);
  return *range_map_;
}

const Directory::Shared& Directory::shared(char key) const {
  static const Shared kNothing;
  const auto found = shared_.find(key);
  return found == shared_.end() ? kNothing : found->second;
}

const NodeRecord* Directory::node_by_uuid(std::string_view uuid) const {
  for (const auto& [id, node] : nodes_) {
    if (node.uuid == uuid) return &node;
  }
  return nullptr;
}

NodeId Directory::owner(RangeId range) const {
  const auto found = owners_.find(range);
  return found == owners_.end() ? NodeId{} : found->second;
}

}  // namespace cairn::server
