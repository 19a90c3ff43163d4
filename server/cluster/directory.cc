#include "server/cluster/directory.h"

#include <algorithm>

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

std::string numbered(char kind, uint64_t id) {
  std::string key(1, kind);
  put_big_u64(key, id);
  return key;
}
}  // namespace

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
  if (!in.ok() || r.id.value == 0) return std::nullopt;
  return r;
}

std::string KeyspaceRecord::encode() const {
  std::string out;
  put_u8(out, kVersion);
  put_bytes(out, strategy ? storage::to_string(*strategy) : std::string_view());
  put_bytes(out, compression ? storage::to_string(*compression) : std::string_view());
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
  if (!in.ok()) return std::nullopt;
  return r;
}

void Directory::clear() {
  Directory empty;
  empty.own_cluster_ = std::move(own_cluster_);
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
    case kRangeRow: {
      if (!value) {
        ranges_.erase(RangeId{id});
      } else {
        auto record = sharding::decode_range_descriptor(*value);
        if (!record || record->id.value != id) return false;
        ranges_[record->id] = std::move(*record);
      }
      range_map_.reset();
      return true;
    }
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

void Directory::rebuild_nodes() {
  nodes_ = recorded_;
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
