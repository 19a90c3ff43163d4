#include "server/cluster/state/directory.h"

#include <algorithm>
#include <array>
#include <vector>

#include "base/checksum.h"
#include "base/codec.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/restore_fence.h"
#include "server/cluster/wire/address.h"
#include "server/commands/dump/load_marks.h"
#include "server/commands/import.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr uint8_t kVersion = 1;
constexpr char kClusterRow = 'c';
constexpr char kNodeRow = 'n';
constexpr char kRangeRow = 'r';
constexpr char kSlotMapRow = 's';
constexpr char kKeyspaceRow = 'k';
constexpr char kIndexesRow = 'x';
constexpr char kFeedRow = 'd';
constexpr char kLibrariesRow = 'f', kImportsRow = 'i', kImportHeartbeatRow = 'h';
constexpr char kEventClassesRow = 'e';
constexpr char kUsersRow = 'u', kOpenNodesRow = 'o';
constexpr char kBackupsRow = 'b';
constexpr char kRedisVersionRow = 'v';  // Only version 0.33 acts on it.
constexpr char kKeyMovesRow = 'm';
constexpr char kStandbyRow = 'z';
constexpr char kSettingsRow = 't', kPauseRow = 'w', kUpgradeRow = 'g';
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
std::string slot_map_row_key(KeyspaceId keyspace) {
  return is_default(keyspace) ? std::string(1, kSlotMapRow) : numbered(kSlotMapRow, keyspace.value);
}
std::string keyspace_row_key(KeyspaceId keyspace) { return numbered(kKeyspaceRow, keyspace.value); }

std::string redis_version_row_key() { return {kRedisVersionRow}; }
std::string key_moves_row_key() { return {kKeyMovesRow}; }
std::string indexes_row_key(KeyspaceId keyspace) { return numbered(kIndexesRow, keyspace.value); }
std::string feed_row_key(KeyspaceId keyspace) { return numbered(kFeedRow, keyspace.value); }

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
  const bool has_last_fields = !gathered.empty() || !minority_writes.empty();
  const bool has_later_fields = ranges_min != 0 || !crossing.empty() || sentinel_master.value != 0 || has_last_fields;
  if (last_keyspace == 0 && given_up.empty() && !cluster_ports && !has_later_fields) return out;
  put_varint(out, last_keyspace);
  put_varint(out, last_number);
  put_varint(out, last_range.value);
  put_varint(out, given_up.size());
  for (const NodeId node : given_up) put_varint(out, node.value);
  put_varint(out, dropped.size());
  for (const RangeId range : dropped) put_varint(out, range.value);
  if (cluster_ports || has_later_fields) put_u8(out, cluster_ports ? 1 : 0);
  if (!has_later_fields) return out;
  put_varint(out, ranges_min);
  put_varint(out, crossing.size());
  for (const KeyspaceId keyspace : crossing) put_varint(out, keyspace.value);
  if (sentinel_master.value != 0 || has_last_fields) put_varint(out, sentinel_master.value);
  if (has_last_fields) put_varint(out, gathered.size());
  for (const auto& [keyspace, node] : gathered) {
    put_varint(out, keyspace.value);
    put_varint(out, node.value);
  }
  if (!minority_writes.empty()) put_varint(out, minority_writes.size());
  for (const KeyspaceId keyspace : minority_writes) put_varint(out, keyspace.value);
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
  r.level = in.at_end() ? 0 : static_cast<uint32_t>(in.varint());
  if (!in.at_end()) r.rebalancing = static_cast<sharding::Rebalancing>(in.u8());
  if (!in.at_end()) {
    r.last_keyspace = static_cast<uint32_t>(in.varint());
    r.last_number = static_cast<uint32_t>(in.varint());
    r.last_range = in.number<RangeIdTag>();
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) r.given_up.insert(in.number<NodeIdTag>());
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) r.dropped.insert(in.number<RangeIdTag>());
  }
  if (in.ok() && !in.at_end()) r.cluster_ports = in.u8() != 0;
  if (in.ok() && !in.at_end()) {
    r.ranges_min = static_cast<uint32_t>(in.varint());
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left)
      r.crossing.insert(KeyspaceId{static_cast<uint32_t>(in.varint())});
  }
  if (in.ok() && !in.at_end()) r.sentinel_master = in.number<NodeIdTag>();
  for (uint64_t left = in.ok() && !in.at_end() ? in.varint() : 0; left > 0 && in.ok(); --left) {
    const KeyspaceId keyspace{static_cast<uint32_t>(in.varint())};
    r.gathered[keyspace] = in.number<NodeIdTag>();
  }
  for (uint64_t left = in.ok() && !in.at_end() ? in.varint() : 0; left > 0 && in.ok(); --left)
    r.minority_writes.insert(KeyspaceId{static_cast<uint32_t>(in.varint())});
  if (r.rebalancing > sharding::Rebalancing::kProportional) return std::nullopt;
  if (!in.ok() || r.uuid.size() != 16 || r.ranges == 0 || r.ranges > sharding::kSlots) return std::nullopt;
  return r;
}

std::string numbered_name(const std::string& name, NodeId node) { return name + "-" + std::to_string(node.value); }

const std::string& NodeRecord::client_address(ListenerKind kind) const {
  const std::string& own = kind.tls ? addresses.tls : addresses.client;
  return kind.internal && !own.empty() ? internal.client : own;
}

// The cluster port takes the kinds that the other ports take, but a certificate is made for a host.
const std::string& NodeRecord::map_address(ListenerKind kind) const {
  const std::string& own = client_address(kind);
  if (kind.internal) return own.empty() ? own : internal.cluster;
  if (own.empty() || cluster_address.empty()) return own;
  return !kind.tls || split_address(own).first == split_address(cluster_address).first ? cluster_address : own;
}

bool NodeRecord::guesses_cluster_clients() const {
  return cluster_address.empty() || (!addresses.tls.empty() && map_address({.tls = true}) != cluster_address);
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
  // The empty fields at the end are left out.
  std::vector<std::string_view> added{
      cluster_address, addresses.tls, machine, name, internal.client, internal.cluster, is_written_off ? "1" : ""};
  while (!added.empty() && added.back().empty()) added.pop_back();
  for (const std::string_view field : added) put_bytes(out, field);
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
  if (in.ok() && !in.at_end()) r.cluster_address = in.bytes();
  if (in.ok() && !in.at_end()) r.addresses.tls = in.bytes();
  if (in.ok() && !in.at_end()) r.machine = in.bytes();
  if (in.ok() && !in.at_end()) r.name = in.bytes();
  if (in.ok() && !in.at_end()) r.internal.client = in.bytes();
  if (in.ok() && !in.at_end()) r.internal.cluster = in.bytes();
  if (in.ok() && !in.at_end()) r.is_written_off = !in.bytes().empty();
  if (!in.ok() || r.id.value == 0 || r.membership > Membership::kGone) return std::nullopt;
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
    case kSlotMapRow: return apply_slot_map({static_cast<uint32_t>(id)}, value);
    case kKeyspaceRow: return apply_keyspace({static_cast<uint32_t>(id)}, value);
    case kIndexesRow: return apply_indexes({static_cast<uint32_t>(id)}, value);
    case kKeyMovesRow: return apply_key_moves(value.value_or(""));
    case kFeedRow:
      ++ranges_version_;
      feeds_.erase({static_cast<uint32_t>(id)});
      if (value) feeds_.emplace(KeyspaceId{static_cast<uint32_t>(id)}, *value);
      return true;
    case kSettingsRow: {
      std::optional<StoredSettings> settings = StoredSettings::decode(value.value_or(""));
      if (!settings) return false;
      settings_ = std::move(*settings);
      ++ranges_version_;
      [[fallthrough]];
    }
    case kPauseRow:
    case kUpgradeRow:
    case kLibrariesRow:
    case kImportsRow:
    case kImportHeartbeatRow:
    case kUsersRow:
    case kOpenNodesRow:
    case kBackupsRow:
    case kRedisVersionRow:
    case kStandbyRow:
    case kLoadMarksRow:
    case kFenceBaseRow:
    case kEventClassesRow:
      shared_[key.front()] = {std::string(value.value_or("")), hash64(value.value_or(""))};
      return true;
    default: return false;
  }
}

bool Directory::apply_indexes(KeyspaceId id, std::optional<std::string_view> value) {
  auto record = value ? IndexRecord::decode(*value) : std::nullopt;
  if (value && !record) return false;
  ++ranges_version_;
  indexes_.erase(id);
  if (!record) return true;
  const auto catalog = std::make_shared<const indexing::Catalog>(record->catalog());
  indexes_[id] = {std::move(*record), catalog, catalog->encode()};
  return true;
}

bool Directory::apply_key_moves(std::string_view value) {
  std::optional<KeyMoves> moves = KeyMoves::decode(value);
  if (!moves) return false;
  const auto stage_of = [](const KeyMoves& all) {
    return all.running ? std::optional(all.running->stage) : std::nullopt;
  };
  if (stage_of(*moves) != stage_of(key_moves())) ++ranges_version_;
  key_moves_ = std::make_shared<const KeyMoves>(std::move(*moves));
  return true;
}

const KeyMoves& Directory::key_moves() const {
  static const KeyMoves kNone;
  return key_moves_ ? *key_moves_ : kNone;
}

const KnownIndexes& Directory::indexes(KeyspaceId id) const {
  static const KnownIndexes none;
  const auto found = indexes_.find(id);
  return found == indexes_.end() ? none : found->second;
}

bool Directory::apply_range(RangeId id, std::optional<std::string_view> value) {
  auto record = value ? sharding::decode_range_descriptor(*value) : std::nullopt;
  if (value && (!record || record->id != id)) return false;
  ++ranges_version_;
  range_map_.reset();
  with_orders_.erase(id);
  if (!record) {
    ranges_.erase(id);
    return true;
  }
  if (record->order.kind != sharding::RangeOrder::Kind::kNone) with_orders_.insert(id);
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

bool Directory::apply_slot_map(KeyspaceId id, std::optional<std::string_view> value) {
  auto map = value ? sharding::decode_slot_map(*value) : std::nullopt;
  if (!map && (value || is_default(id))) return false;
  if (map && map->version < slot_map(id).version) return true;
  for (const auto& entry : slot_map(id).owners) owners_.erase(entry.range);
  slot_maps_.erase(id);
  if (!map) return true;
  for (const auto& entry : map->owners) owners_[entry.range] = entry.owner;
  slot_maps_.emplace(id, std::move(*map));
  return true;
}

bool Directory::apply_keyspace(KeyspaceId id, std::optional<std::string_view> value) {
  auto record = value ? KeyspaceRecord::decode(*value) : KeyspaceRecord{};
  if (!record || (value && record->name.empty() != is_default(id))) return false;
  ++ranges_version_;
  keyspaces_[id] = std::move(*record);
  if (!value && !is_default(id)) keyspaces_.erase(id);
  return true;
}

const sharding::SlotMap& Directory::slot_map(KeyspaceId id) const {
  static const sharding::SlotMap kNone;
  const auto found = slot_maps_.find(id);
  return found == slot_maps_.end() ? kNone : found->second;
}

const KeyspaceRecord& Directory::keyspace(KeyspaceId id) const {
  static const KeyspaceRecord kNone;
  const auto found = keyspaces_.find(id);
  return found == keyspaces_.end() ? kNone : found->second;
}

std::optional<KeyspaceId> Directory::keyspace_named(std::string_view name) const {
  for (const auto& [id, record] : keyspaces_) {
    if (name == (is_default(id) ? std::string_view("default") : record.name)) return id;
  }
  return std::nullopt;
}

sharding::Rebalancing Directory::rebalancing(KeyspaceId id) const {
  if (!cluster_ || (is_default(id) ? whole() : keyspace(id).sharding == Sharding::kWhole))
    return sharding::Rebalancing::kFixed;
  // A keyspace of Multi-Paxos or ZAB that names no policy was created when its ranges could not split.
  if (consensus::protocol_of(id) != consensus::Protocol::kRaft)
    return keyspace(id).rebalancing.value_or(sharding::Rebalancing::kFixed);
  return keyspace(id).rebalancing.value_or(is_default(id) ? cluster_->rebalancing : sharding::Rebalancing::kDynamic);
}

uint32_t Directory::first_ranges(KeyspaceId id) const {
  return is_default(id) && cluster_ ? cluster_->ranges : keyspace(id).ranges;
}

uint32_t Directory::ranges_min(KeyspaceId id) const {
  if (keyspace(id).ranges_min != 0) return keyspace(id).ranges_min;
  return is_default(id) && cluster_ && cluster_->ranges_min != 0 ? cluster_->ranges_min : first_ranges(id);
}

uint32_t Directory::replication_factor(KeyspaceId id) const {
  if (keyspace(id).replication_factor != 0) return keyspace(id).replication_factor;
  return cluster_ ? cluster_->replication_factor : 1;
}

void Directory::rebuild_nodes() {
  nodes_ = recorded_;
  std::erase_if(nodes_, [](const auto& node) { return node.second.membership == Membership::kGone; });
  if (!foreign()) return;
  for (auto& [id, node] : nodes_) {
    node.addresses = {};
    node.cluster_address.clear();
    node.internal = {};
  }
}

const sharding::RangeMap& Directory::range_map() const {
  if (!range_map_) range_map_.emplace(ranges_);
  return *range_map_;
}

Imports Directory::imports() const {
  Imports all = decode_imports(shared(kImportsRow).bytes);
  const RestoreFence fence = RestoreFence::of_row(shared(kBackupsRow).bytes);
  if (!fence.databases.empty()) {
    for (const auto& [id, record] : keyspaces_) {
      if (id != kCursorKeyspace && std::ranges::count(fence.databases, record.number) != 0) all[id] = fence.import;
    }
  }
  for (const KeyspaceId id : LoadMarks::partial_keyspaces_in(shared(kLoadMarksRow).bytes)) {
    if (std::string& import = all[id]; !is_load(import_number(import))) import = kPartialLoadId;
  }
  return all;
}

uint64_t Directory::import_of(KeyspaceId keyspace) const {
  if (const KeyMoves& moves = key_moves(); moves.running && moves.is_unfinished(keyspace))
    return moves.running->import();
  const Imports all = imports();
  const auto found = all.find(keyspace);
  return found != all.end() ? import_number(found->second) : 0;
}

LogIndex Directory::fence_index_at(LogIndex system_index) const {
  const std::string& row = shared(kFenceBaseRow).bytes;
  return {system_index.value + (row.empty() ? 0 : Decoder(row).varint())};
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

std::string Directory::granted_name(NodeId node, const std::string& wanted) const {
  const auto own = nodes_.find(node);
  if (own != nodes_.end() && own->second.name == wanted) return wanted;
  const auto has_it = [&](const auto& member) {
    return member.second.name == wanted && member.second.membership != Membership::kLost;
  };
  return std::ranges::any_of(nodes_, has_it) ? numbered_name(wanted, node) : wanted;
}

NodeId Directory::owner(RangeId range) const {
  const auto found = owners_.find(range);
  return found == owners_.end() ? NodeId{} : found->second;
}

const NodeRecord* Directory::other_owner(KeyPlace place, NodeId self) const {
  const std::optional<RangeId> range = range_map().locate(place);
  if (!range) return nullptr;
  NodeId node = owner(*range);
  const NodeId borrower = slot_map(place.keyspace).borrower_of(place.slot);
  if (node != self && nodes_.contains(borrower)) node = borrower;
  const auto record = node == self ? nodes_.end() : nodes_.find(node);
  return record == nodes_.end() || record->second.addresses.any_client().empty() ? nullptr : &record->second;
}

}  // namespace cairn::server
