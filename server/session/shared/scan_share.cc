#include "server/session/shared/scan_share.h"

#include <algorithm>

#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr ScanShare::Slots::value_type kEverySlot{0, sharding::kSlots - 1};
constexpr size_t kHeldStretchesMax = sharding::kSlots;  // Above this, the node assumes that it has had all slots.
constexpr Duration kListedFor = 10 * kSecond;
constexpr Duration kTellScansEvery = kSecond;

// The stretches are added in the order of their first slots.
void add_stretch(ScanShare::Slots& slots, ScanShare::Slots::value_type stretch) {
  if (slots.empty() || slots.back().second + 1 < stretch.first) return slots.push_back(stretch);
  slots.back().second = std::max(slots.back().second, stretch.second);
}
}  // namespace

bool ScanShare::contains(const Slots& slots, uint16_t slot) {
  const auto stretch = std::ranges::lower_bound(slots, slot, {}, &Slots::value_type::second);
  return stretch != slots.end() && stretch->first <= slot;
}

void ScanShare::follow(const sharding::SlotMap& map, NodeId self, Instant now) {
  if (map.version == version_ || self.value == 0) return;
  // After a restart or a snapshot, the node has not seen all earlier versions.
  if (map.version != version_ + 1 || held_.size() > kHeldStretchesMax) held_ = {{kEverySlot, map.version - 1}};
  std::set<NodeId> masters;
  for (const sharding::SlotOwner& entry : map.owners) masters.insert(entry.owner);
  // SCAN brings no MOVED. So a client that has an earlier map does not learn of a new master, and skips its slots.
  if (clients_have_map_ && version_ != 0 && !std::ranges::includes(masters_, masters))
    note_scan(version_, now + kIterationMax);
  masters_ = std::move(masters);
  version_ = map.version;
  advertised_.clear();
  for (const sharding::SlotOwner& entry : map.owners) {
    if (entry.owner == self)
      add_stretch(advertised_, {static_cast<uint16_t>(entry.first_slot), static_cast<uint16_t>(entry.last_slot)});
  }
  for (const auto& stretch : advertised_) held_[stretch] = version_;
  tell_page_at_ = 0;
}

void ScanShare::note_peer_after_restart(Instant now) {
  if (uninformed_until_ == 0) uninformed_until_ = now + 2 * kTellScansEvery;
}

const ScanShare::Slots& ScanShare::slots_for_page(Instant now) {
  forget_ended_scans(now);
  note_scan(version_, now + kIterationMax);
  has_untold_page_ = now >= tell_page_at_;
  listed_.clear();
  listed_until_ = now + kListedFor;
  // A newer version, which another node has used already, may have given any slot to this one.
  if (scans_.rbegin()->first > version_ || now < uninformed_until_) return listed_ = {kEverySlot};
  for (const auto& [stretch, version] : held_) {
    if (version >= scans_.begin()->first) add_stretch(listed_, stretch);
  }
  return listed_;
}

// Notices can be lost, and nodes can restart. So every node repeats the oldest version while that matters, and
// otherwise that clients have the map.
Notices ScanShare::take_due_notices(Instant now) {
  Notices due;
  const auto tell = [&](uint64_t version, Duration left) {
    due.push_back({.kind = Notice::Kind::kClusterScan, .sender = left / kMillisecond, .number = version});
  };
  if (std::exchange(has_untold_page_, false)) {
    tell(version_, kIterationMax + kTellScansEvery);  // That includes the pages which will not be told.
    tell_page_at_ = now + kTellScansEvery;
  }
  forget_ended_scans(now);
  const bool has_new_version = clients_have_map_ && std::exchange(told_of_map_in_, version_) != version_;
  if (now < repeat_at_ && !has_new_version) return due;
  if (!scans_.empty() && scans_.begin()->first < version_) {
    tell(scans_.begin()->first, scans_.begin()->second - now);
  } else if (clients_have_map_) {
    tell(version_, 0);
  } else {
    return due;
  }
  repeat_at_ = now + kTellScansEvery;
  return due;
}

// A repeated notice has aged on its way. If it prolonged the scan by that time, the nodes would keep each other's scans
// alive.
void ScanShare::hear(const Notice& notice, Instant now) {
  clients_have_map_ = true;
  const Duration left = std::min(notice.sender, (kIterationMax + kTellScansEvery) / kMillisecond) * kMillisecond;
  if (left > kIterationMax || (left != 0 && !scans_.contains(notice.number))) note_scan(notice.number, now + left);
}

void ScanShare::note_scan(uint64_t version, Instant until) { scans_[version] = std::max(scans_[version], until); }

void ScanShare::forget_ended_scans(Instant now) {
  std::erase_if(scans_, [now](const auto& scan) { return scan.second <= now; });
}

}  // namespace cairn::server
