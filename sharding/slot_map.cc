#include "sharding/slot_map.h"

#include <algorithm>
#include <set>

#include "base/codec.h"
#include "sharding/slot.h"

namespace cairn::sharding {
namespace {

constexpr uint8_t kSlotMapVersion = 1;
constexpr size_t kOwnerBytesMin = 4;

bool has(const std::vector<NodeId>& nodes, NodeId node) {
  return std::find(nodes.begin(), nodes.end(), node) != nodes.end();
}

NodeFacts facts_of(const std::map<NodeId, NodeFacts>& nodes, NodeId node) {
  const auto it = nodes.find(node);
  return it == nodes.end() ? NodeFacts{true, kNever} : it->second;
}

// A node that the map names stays in it until it is down. Any other node enters it when it has settled.
std::vector<NodeId> advertisable(const SlotMap& current, const std::map<NodeId, NodeFacts>& nodes,
                                 const SlotMapPolicy& policy) {
  std::set<NodeId> named;
  for (const SlotOwner& owner : current.owners) named.insert(owner.owner);
  for (const LentSlot& lent : current.lent) named.insert(lent.borrower);
  std::vector<NodeId> found;
  for (const auto& [node, facts] : nodes) {
    const bool stays = named.contains(node) && (facts.reachable || facts.since < policy.down_after);
    if (stays || (facts.reachable && facts.since >= policy.return_after)) found.push_back(node);
  }
  return found;
}

}  // namespace

const SlotOwner* SlotMap::find(uint32_t slot) const {
  const auto after = std::upper_bound(owners.begin(), owners.end(), slot,
                                      [](uint32_t s, const SlotOwner& owner) { return s < owner.first_slot; });
  if (after == owners.begin()) return nullptr;
  const SlotOwner& candidate = *(after - 1);
  return slot <= candidate.last_slot ? &candidate : nullptr;
}

NodeId SlotMap::borrower_of(uint32_t slot) const {
  const auto found = std::ranges::lower_bound(lent, slot, {}, &LentSlot::slot);
  return found != lent.end() && found->slot == slot ? found->borrower : NodeId{};
}

std::vector<LentSlot> lend_slots(const SlotMap& map, std::span<const NodeId> borrowers) {
  std::map<uint32_t, NodeId> taken;
  for (const NodeId node : borrowers) {
    if (std::ranges::find(map.owners, node, &SlotOwner::owner) != map.owners.end()) continue;
    // Node 1 gets the last slot, node 2 the one before it, and so on. The first slot of a range stays with its owner.
    for (uint64_t tries = 0; tries < kSlots; ++tries) {
      const auto slot = static_cast<uint32_t>(kSlots - 1 - (node.value - 1 + tries) % kSlots);
      const SlotOwner* range = map.find(slot);
      if (range != nullptr && range->first_slot != slot && taken.try_emplace(slot, node).second) break;
    }
  }
  std::vector<LentSlot> lent;
  lent.reserve(taken.size());
  for (const auto& [slot, node] : taken) lent.push_back({slot, node});
  return lent;
}

void encode(std::string& out, const SlotMap& map) {
  put_u8(out, kSlotMapVersion);
  put_varint(out, map.version);
  put_varint(out, map.owners.size());
  for (const SlotOwner& owner : map.owners) {
    put_varint(out, owner.first_slot);
    put_varint(out, owner.last_slot);
    put_varint(out, owner.range.value);
    put_varint(out, owner.owner.value);
  }
  if (map.lent.empty()) return;
  put_varint(out, map.lent.size());
  for (const LentSlot& lent : map.lent) {
    put_varint(out, lent.slot);
    put_varint(out, lent.borrower.value);
  }
}

std::optional<SlotMap> decode_slot_map(std::string_view bytes) {
  Decoder in(bytes);
  if (in.u8() != kSlotMapVersion) return std::nullopt;
  SlotMap map;
  map.version = in.varint();
  const uint64_t count = in.varint();
  if (count > in.remaining() / kOwnerBytesMin) return std::nullopt;
  uint64_t next = 0;
  for (uint64_t i = 0; i < count; ++i) {
    const uint64_t first = in.varint();
    const uint64_t last = in.varint();
    SlotOwner owner;
    owner.range = in.number<RangeIdTag>();
    owner.owner = in.number<NodeIdTag>();
    if (!in.ok() || first < next || last < first || last >= kSlots) return std::nullopt;
    owner.first_slot = static_cast<uint32_t>(first);
    owner.last_slot = static_cast<uint32_t>(last);
    next = last + 1;
    map.owners.push_back(owner);
  }
  for (uint64_t left = in.at_end() ? 0 : in.varint(); left > 0; --left) {
    const uint64_t slot = in.varint();
    const NodeId borrower = in.number<NodeIdTag>();
    if (!in.ok() || slot >= kSlots || (!map.lent.empty() && slot <= map.lent.back().slot)) return std::nullopt;
    map.lent.push_back({static_cast<uint32_t>(slot), borrower});
  }
  if (!in.ok() || !in.at_end()) return std::nullopt;
  return map;
}

std::optional<SlotMap> next_slot_map(const SlotMap& current, std::span<const RangeFacts> ranges,
                                     const std::map<NodeId, NodeFacts>& nodes, const SlotMapPolicy& policy) {
  const auto down = [&](NodeId node) {
    const NodeFacts facts = facts_of(nodes, node);
    return !facts.reachable && facts.since >= policy.down_after;
  };
  const auto settled = [&](NodeId node) {
    const NodeFacts facts = facts_of(nodes, node);
    return facts.reachable && facts.since >= policy.return_after;
  };
  std::map<RangeId, NodeId> owner_now;
  for (const SlotOwner& owner : current.owners) owner_now[owner.range] = owner.owner;

  std::vector<RangeFacts> sorted(ranges.begin(), ranges.end());
  std::sort(sorted.begin(), sorted.end(), [](const auto& a, const auto& b) { return a.first_slot < b.first_slot; });

  // First what stays, so that substitutes are spread with all the rest in view.
  std::vector<SlotOwner> owners;
  std::vector<size_t> open;
  std::map<NodeId, uint32_t> advertised;
  for (size_t i = 0; i < sorted.size(); ++i) {
    const RangeFacts& range = sorted[i];
    SlotOwner next{range.first_slot, range.last_slot, range.range, {}};
    const auto known = owner_now.find(range.range);
    const NodeId now = known == owner_now.end() || !has(range.replicas, known->second) ? NodeId{} : known->second;
    const bool preferred_fits = has(range.replicas, range.preferred);
    if (now.value == 0) {
      if (preferred_fits && !down(range.preferred)) next.owner = range.preferred;
    } else if (now != range.preferred && preferred_fits && settled(range.preferred)) {
      next.owner = range.preferred;
    } else if (!down(now)) {
      next.owner = now;
    }
    if (next.owner.value == 0) {
      open.push_back(i);
    } else {
      ++advertised[next.owner];
    }
    owners.push_back(next);
  }
  for (const size_t i : open) {
    const RangeFacts& range = sorted[i];
    NodeId best;
    for (const NodeId node : range.replicas) {
      if (down(node)) continue;
      if (node == range.leader) {
        best = node;
        break;
      }
      if (best.value == 0 || advertised[node] < advertised[best]) best = node;
    }
    if (best.value == 0) {  // nobody is up: moving the slots would help nobody
      const auto known = owner_now.find(range.range);
      best = known != owner_now.end() ? known->second : range.preferred;
    }
    owners[i].owner = best;
    ++advertised[best];
  }
  SlotMap next{current.version + 1, std::move(owners)};
  if (policy.lends) next.lent = lend_slots(next, advertisable(current, nodes, policy));
  if (next.owners == current.owners && next.lent == current.lent && current.version > 0) return std::nullopt;
  return next;
}

}  // namespace cairn::sharding
