// A replica that was replaced while its node was cut off may have writes that no other one has. It hands them to the
// present replicas before it is destroyed (docs/using/convergent.md#repair-and-deletion).
//
// It reads each key from all present replicas, and sends the values that it has written since they began to miss its
// writes. Some of those may have reached them and been deleted, so they purge no tombstone until it is destroyed.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/ranges/convergent/anti_entropy.h"
#include "server/ranges/convergent/hinted_handoff.h"

namespace cairn::server {

class Handover : DataPlanePart {
 public:
  Handover(const DataPlanePart& part, ConvergentHost& host, PeerExchange& exchange, ConvergentRangeTable& ranges,
           const HintedHandoff& hints, const AntiEntropy& anti_entropy)
      : DataPlanePart(part),
        host_(host),
        exchange_(exchange),
        ranges_(ranges),
        handoff_(hints),
        anti_entropy_(anti_entropy) {}

  // Whether the local replica, which has left its range, must not be destroyed yet. It starts the handover if
  // necessary.
  bool must_keep_for_handover(RangeId id);
  void forget(RangeId range) { walks_.erase(range); }
  void advance_handovers();

 private:
  struct Walk {
    std::string after;  // The next page of rows begins after this row key.
    Instant next_at = 0;
    bool done = false;
  };
  struct Page {
    RangeId range;
    uint64_t epoch = 0, since_ms = 0;
    std::vector<NodeId> receivers;
    WaitGroup all;
  };
  using PagePointer = std::shared_ptr<Page>;

  void clear_repaired_missed_writes(ConvergentRange& range);
  static std::optional<uint64_t> oldest_unreplicated_write_ms(const ConvergentRange& range);
  void hand_over_next_page(ConvergentRange& range, uint64_t since_ms);
  void send_row_if_peers_lack_it(const PagePointer& page, const std::string& key, const std::string& row);
  void send_row_to_receivers(const PagePointer& page, const std::string& key, const std::string& row);

  ConvergentHost& host_;
  PeerExchange& exchange_;
  ConvergentRangeTable& ranges_;
  const HintedHandoff& handoff_;
  const AntiEntropy& anti_entropy_;
  std::map<RangeId, std::shared_ptr<Walk>> walks_;  // One walk for each replica that still hands its writes over.
};

}  // namespace cairn::server
