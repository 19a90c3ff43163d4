// The slots that this node covers in the SCAN of a cluster client (docs/design/commands.md#scan-cursors). Pure.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "server/commands/rows/notice.h"
#include "sharding/slot_map.h"

namespace cairn::server {

// A cluster client scans one node after another. It would miss a slot that moves from a node which is still to come to
// one that is done. So the nodes tell each other under which versions of the slot map they have served such a SCAN.
// Invariant: for kIterationMax after any node has served a page under some version, this node's pages cover all slots
// that it has or may have had since that version. Without such a page, they cover only its advertised slots.
class ScanShare {
 public:
  using Slots = std::vector<std::pair<uint16_t, uint16_t>>;  // The first and last slot of each stretch, sorted.
  static constexpr Duration kIterationMax = 3600 * kSecond;
  static bool contains(const Slots& slots, uint16_t slot);

  void follow(const sharding::SlotMap& map, NodeId self, Instant now);
  void note_map_sent() { clients_have_map_ = true; }  // A client has asked this node for the slot map.
  // The node has forgotten the iterations that are under way. Its pages cover all slots until its first peer has had
  // the time to tell it.
  void note_peer_after_restart(Instant now);
  const Slots& advertised() const { return advertised_; }

  // Notes that this node serves a page now, and returns the slots to cover.
  const Slots& slots_for_page(Instant now);
  // Clients often send their next commands to the node that has listed the keys, and then cannot follow a MOVED.
  bool has_just_listed(uint16_t slot, Instant now) const { return now < listed_until_ && contains(listed_, slot); }

  Notices take_due_notices(Instant now);  // Returns what all other nodes have to be told now.
  void hear(const Notice& notice, Instant now);

 private:
  void note_scan(uint64_t version, Instant until);
  void forget_ended_scans(Instant now);

  uint64_t version_ = 0;
  Slots advertised_;
  std::set<NodeId> masters_;
  // Some node has sent the slot map to a client. All nodes learn that, because the one that has sent it may restart.
  bool clients_have_map_ = false;
  uint64_t told_of_map_in_ = 0;  // The version under which this node has last told the others of that.
  // For each stretch that this node has or may have had, the last version of the slot map that gave it to this node.
  std::map<Slots::value_type, uint64_t> held_;
  std::map<uint64_t, Instant> scans_;  // For each version, until when an iteration that has used it may go on.
  Slots listed_;
  Instant listed_until_ = 0;
  bool has_untold_page_ = false;
  Instant tell_page_at_ = 0, repeat_at_ = 0;
  Instant uninformed_until_ = 0;
};

}  // namespace cairn::server
