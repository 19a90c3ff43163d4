// Hinted handoff (docs/using/convergent.md). The coordinator of a write notes the key for each replica that has not
// taken it, and later sends the row as it is then: so such a hint never brings back an old value. With sloppy quorums a
// substitute node keeps the row itself, on its disk.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/wait_group.h"
#include "server/ranges/convergent/convergent_range_table.h"

namespace cairn::server {

class HintedHandoff : DataPlanePart {
 public:
  HintedHandoff(const DataPlanePart& part, PeerExchange& exchange, ConvergentRangeTable& ranges,
                ConvergentMetrics& metrics)
      : DataPlanePart(part), exchange_(exchange), ranges_(ranges), metrics_(metrics) {}

  void add_hint(RangeId range, NodeId node, std::string_view key);
  bool owes(RangeId range, NodeId node) const { return owed_.contains({range, node}); }
  uint64_t bytes() const { return bytes_; }
  void deliver_pending_hints();

  // Keeps a row on disk for a replica that does not answer. This node acts as its stand-in.
  void store_hint_from_peer(ConvergentRange& range, const Note& request, const Source& source);
  bool is_known_free_of_hints(const ConvergentRange& range);

 private:
  using Debtor = std::pair<RangeId, NodeId>;
  struct Owed {
    std::set<std::string, std::less<>> keys;
    bool sending = false;
    Instant again_at = 0;
  };
  void send_hint_batch(const Debtor& debtor);
  void record_hint_delivered_metrics(RangeId range);
  void send_hinted_key(const Debtor& debtor, const std::string& key, const std::shared_ptr<WaitGroup>& all);
  std::vector<NodeId> stored_hint_recipients(const ConvergentRange& range) const;
  void deliver_stored_hints(RangeId holder, RangeId range);
  void deliver_stored_hint(RangeId holder, RangeId range, const std::pair<std::string, std::string>& hint,
                           const Source& source, const std::shared_ptr<WaitGroup>& all);

  PeerExchange& exchange_;
  ConvergentRangeTable& ranges_;
  ConvergentMetrics& metrics_;
  std::map<Debtor, Owed> owed_;
  uint64_t bytes_ = 0;
  size_t sending_ = 0;
  Instant hand_on_at_ = 0;
  size_t handing_on_ = 0;
};

}  // namespace cairn::server
