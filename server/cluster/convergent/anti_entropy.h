// Replicas compare their Merkle trees, and each fetches the rows of the leaves in which another one differs. The same
// fills a replica that is new or was damaged, and ends a move (docs/using/convergent.md).
#pragma once

#include <bitset>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "server/cluster/convergent/range_table.h"

namespace cairn::server {

class AntiEntropy : ShardPart {
 public:
  AntiEntropy(const ShardPart& part, PeerExchange& exchange, RangeTable& ranges, ConvergentMetrics& metrics)
      : ShardPart(part), exchange_(exchange), ranges_(ranges), metrics_(metrics) {}

  void tick();
  void met(NodeId peer);  // it is back
  void forget(RangeId range) { known_.erase(range); }
  void serve(ConvergentRange& range, const Note& request, const Source& source);

  // `ok`: the replica here has all that the other one had at this call. `filled`: that one was.
  using Fetched = std::function<void(bool ok, bool filled)>;
  void fetch_all(RangeId range, NodeId peer, Fetched done) { start(range, peer, true, std::move(done)); }

  bool has_copied(RangeId range, uint64_t epoch) const;  // what the old replicas of that move have
  bool lags(RangeId range, NodeId peer) const;           // that replica is not filled
  // Every comparison with it has succeeded for so long.
  bool has_compared_for(RangeId range, NodeId peer, Duration time) const;

 private:
  using Leaves = std::bitset<consensus::MerkleTree::kLeaves>;
  struct Peer {
    Instant next_at = 0;
    bool busy = false;
    bool filled = true;
    std::unique_ptr<Leaves> suspects;  // differed at the last look
    uint64_t agreed_root = 0;
    Instant first_compared = kNever, last_compared = 0;  // since the last failure
  };
  struct Known {
    std::map<NodeId, Peer> peers;
    uint64_t actor = 0, epoch = 0;   // for which the next two hold
    std::map<NodeId, bool> fetched;  // all rows; whether that replica was filled
    Instant since = 0;
    uint64_t copied_epoch = 0;
    bool concluding = false;
  };
  struct Session {
    RangeId range;
    NodeId peer;
    bool thorough = false;
    Fetched done;
    uint64_t actor = 0, epoch = 0;
    bool filled = true;
    uint64_t branches = 0;  // that differ
    Leaves leaves = {};     // to fetch
    size_t first = 0, end = 0;
    std::string after = {};
    int failures = 0;
  };
  using SessionPointer = std::shared_ptr<Session>;
  using Next = void (AntiEntropy::*)(const SessionPointer&, ConvergentRange&, const Note&, const Source&);

  void attend(ConvergentRange& range);
  void compare(ConvergentRange& range, NodeId node, bool thorough);
  bool has_fetched_enough(const ConvergentRange& range, const Known& known) const;
  void conclude(ConvergentRange& range, Known& known);

  void start(RangeId id, NodeId peer, bool thorough, Fetched done);
  ConvergentRange* range_of(const Session& session);  // null: it has changed
  void ask(const SessionPointer& session, Note request, Next next);
  void on_branches(const SessionPointer& session, ConvergentRange& range, const Note& answer, const Source& source);
  void on_leaves(const SessionPointer& session, ConvergentRange& range, const Note& answer, const Source& source);
  void on_rows(const SessionPointer& session, ConvergentRange& range, const Note& answer, const Source& source);
  void ask_rows(const SessionPointer& session);

  PeerExchange& exchange_;
  RangeTable& ranges_;
  ConvergentMetrics& metrics_;
  std::map<RangeId, Known> known_;
  size_t sessions_ = 0;
  RangeId attended_;  // the last range that got a session
};

}  // namespace cairn::server
