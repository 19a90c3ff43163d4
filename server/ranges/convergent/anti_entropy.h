// Replicas compare their Merkle trees, and each fetches the rows of the leaves in which another one differs. The same
// fills a replica that is new or was corrupt, and ends a move (docs/using/convergent.md).
#pragma once

#include <bitset>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "server/ranges/convergent/convergent_range_table.h"

namespace cairn::server {

class AntiEntropy : DataPlanePart {
 public:
  AntiEntropy(const DataPlanePart& part, PeerExchange& exchange, ConvergentRangeTable& ranges,
              ConvergentMetrics& metrics)
      : DataPlanePart(part), exchange_(exchange), ranges_(ranges), metrics_(metrics) {}

  void start_due_comparisons();
  // The peer is reachable again, so its replicas are compared at once.
  void schedule_immediate_comparisons(NodeId peer);
  void forget(RangeId range) { known_.erase(range); }
  void serve_hashes_or_rows(ConvergentRange& range, const Note& request, const Source& source);

  // `ok`: the local replica now has all rows that the peer had when the fetch began. `filled`: the peer's replica was
  // complete, and not a new or corrupt one that still has to copy rows.
  using Fetched = std::function<void(bool ok, bool filled)>;
  void fetch_all(RangeId range, NodeId peer, Fetched done) {
    start_comparison_session(range, peer, true, std::move(done));
  }

  // Whether the local replica has copied the rows of the range's former replicas, for the membership change `epoch`.
  bool has_synced_for_epoch(RangeId range, uint64_t epoch) const;
  // An unreachable node whose rows the local replica still needs to end a move or its initial sync, or 0.
  NodeId awaited_unreachable_source(const ConvergentRange& range) const;
  // Whether the peer's replica was still incomplete (new or corrupt) at the last comparison.
  bool is_peer_in_initial_sync(RangeId range, NodeId peer) const;
  // Whether the comparisons with the peer's replica have succeeded without a break for at least `time`.
  bool has_compared_continuously_for(RangeId range, NodeId peer, Duration time) const;

 private:
  using Leaves = std::bitset<consensus::MerkleTree::kLeaves>;
  struct Peer {
    Instant next_at = 0;
    bool busy = false;
    bool filled = true;
    // The Merkle leaves that differed in the last comparison. A routine comparison fetches the rows of a leaf only if
    // it differs twice in a row.
    std::unique_ptr<Leaves> suspects;
    uint64_t agreed_root = 0;
    // The times of the first comparison since the last failure, and of the latest one.
    Instant first_compared = kNever, last_compared = 0;
  };
  // What this node remembers about the comparisons of one range.
  struct Known {
    std::map<NodeId, Peer> peers;
    // `fetched` and `since` are valid only for this writer id of the local replica and this version of the replica set.
    uint64_t actor = 0, epoch = 0;
    LogIndex restore;  // The fence index of the newest restore that had ended before these fetches began.
    // The peers whose rows were all fetched, and whether each peer's replica was complete.
    std::map<NodeId, bool> fetched;
    Instant since = 0;
    uint64_t copied_epoch = 0;
    bool concluding = false;
  };
  // One comparison with one peer.
  struct Session {
    RangeId range;
    NodeId peer;
    bool thorough = false;  // Leaves that differ are fetched at once.
    Fetched done;
    uint64_t actor = 0, epoch = 0;
    bool filled = true;
    uint64_t branches = 0;  // One bit for each branch of the tree that differs.
    Leaves leaves = {};     // The leaves whose rows are to be fetched.
    size_t first = 0, end = 0;
    std::string after = {};
    int failures = 0;
  };
  using SessionPointer = std::shared_ptr<Session>;
  using Next = void (AntiEntropy::*)(const SessionPointer&, ConvergentRange&, const Note&, const Source&);

  void start_due_comparison(ConvergentRange& range);
  void compare_with_peer(ConvergentRange& range, NodeId node, bool thorough);
  bool is_filling(const ConvergentRange& range, const Known& known) const;
  bool has_synced_from_enough_peers(const ConvergentRange& range, const Known& known) const;
  bool has_fetched_restored_rows(const ConvergentRange& range, const Known& known) const;
  void finish_initial_sync(ConvergentRange& range, Known& known);

  void start_comparison_session(RangeId id, NodeId peer, bool thorough, Fetched done);
  // Returns null if the local replica has started over, or the range's replica set has changed, since the comparison
  // began.
  ConvergentRange* find_range_if_unchanged(const Session& session);
  void send_request(const SessionPointer& session, Note request, Next next);
  void compare_branch_hashes(const SessionPointer& session, ConvergentRange& range, const Note& answer,
                             const Source& source);
  void compare_leaf_hashes(const SessionPointer& session, ConvergentRange& range, const Note& answer,
                           const Source& source);
  void merge_received_rows(const SessionPointer& session, ConvergentRange& range, const Note& answer,
                           const Source& source);
  void request_differing_rows(const SessionPointer& session);

  PeerExchange& exchange_;
  ConvergentRangeTable& ranges_;
  ConvergentMetrics& metrics_;
  std::map<RangeId, Known> known_;
  size_t sessions_ = 0;
  RangeId attended_;  // The last range for which a comparison was started.
};

}  // namespace cairn::server
