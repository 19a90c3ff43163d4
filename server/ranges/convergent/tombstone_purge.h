// Removes the rows of deleted and expired keys, without a grace time (docs/using/convergent.md). The first replica of a
// range leads three rounds, and each needs every answer:
//   bury    all replicas merge the rows, and tell a mark: what they read from then on holds the deletions
//           an expired row that all of them have found dead, and had no more of, is buried again as a deletion
//   fence   all nodes refuse rows from before these marks, and have neither a hint nor a replaced replica of the range
//   purge   all replicas refuse rows from before the marks, and remove the rows that have not changed
// While some node is unreachable, only the first round runs. It frees the values of expired keys.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "server/ranges/convergent/convergent_range_table.h"
#include "server/ranges/convergent/hinted_handoff.h"

namespace cairn::server {

class TombstonePurge : DataPlanePart {
 public:
  TombstonePurge(const DataPlanePart& part, PeerExchange& exchange, ConvergentRangeTable& ranges, HintedHandoff& hints,
                 ConvergentMetrics& metrics)
      : DataPlanePart(part), exchange_(exchange), ranges_(ranges), handoff_(hints), metrics_(metrics) {}

  void start_next_due_sweep();
  void handle_purge_request(const Note& request, const Source& source);

 private:
  struct Sweep {
    RangeId range;
    size_t first = 0, end = 0;  // The sweep covers the Merkle leaves from `first` up to but without `end`.
    Instant began = 0;
    std::string next = {};  // The next page of rows begins after this row key.
    Source source = {};
    KeyRows rows = {};
    std::set<std::string> differing = {};  // The keys for which some replica has data that the row to be purged lacks.
    Marks marks = {};
    bool can_fence = false;  // All nodes were reachable when the page was read.
  };
  using SweepPointer = std::shared_ptr<Sweep>;
  using Served = std::move_only_function<void(bool ok, std::string_view differing)>;

  std::vector<NodeId> participants_of_phase(const ConvergentRange& range, Note::Kind phase) const;
  bool reaches_participants(const ConvergentRange& range, Note::Kind phase) const;
  void purge_next_page(const SweepPointer& sweep);
  void run_purge_phase(const SweepPointer& sweep, Note::Kind phase);
  void strip_values_or_start_fence(const SweepPointer& sweep);
  void continue_or_finish_sweep(const SweepPointer& sweep, bool ok);
  void execute_purge_request(const Note& request, const Source& source, Served done);
  void merge_tombstones(ConvergentRange& range, KeyRows rows, const Source& source, Served done);
  void delete_tombstones(ConvergentRange& range, KeyRows rows, Served done);
  bool is_tombstone_now(std::string_view row) const;

  PeerExchange& exchange_;
  ConvergentRangeTable& ranges_;
  HintedHandoff& handoff_;
  ConvergentMetrics& metrics_;
  Instant next_at_ = 0;
  RangeId range_;  // The next sweep begins in this range, at `leaf_`.
  size_t leaf_ = 0;
  std::set<RangeId> awaiting_fence_;  // These ranges have tombstones that no flag of a leaf tells of.
};

}  // namespace cairn::server
