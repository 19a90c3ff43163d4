// Runs the read rounds of all ranges that this node leads together. One small frame asks a peer about all of them, and
// only as many peers are asked as the quorums need, the nearest first.
//
// This is only a short cut. If a peer refuses or is late, the round goes to the range's consensus core, which asks all
// voters, repeats what is lost, and learns of newer terms.
//
// Invariant: a round is asked for only after its last read was evaluated, and an answer names the round of its request.
// Invariant: each peer has at most one request that is neither answered nor overdue. Later rounds gather behind it.
#pragma once

#include <map>
#include <set>
#include <string_view>
#include <vector>

#include "consensus/replicated_log.h"
#include "server/cluster/state/data_plane_part.h"
#include "server/node/data_plane/witness_frames.h"

namespace cairn::server {

class RangeStore;
class Replica;

// Thread safety: on the range loop.
class ReadRounds : DataPlanePart {
 public:
  // The constructor only keeps the reference, so the store may be made later.
  ReadRounds(const DataPlanePart& part, RangeStore& store) : DataPlanePart(part), store_(store) {}

  // ProposalBatcher::round_done() follows, unless the leadership ends first.
  void confirm(Replica& leader, uint64_t round);
  bool has_unsent() const { return has_unsent_; }
  void send_requests();
  void answer_request(NodeId from, std::string_view frame);
  void take_reply(const PeerIdentity& from, std::string_view frame);
  void forget(RangeId range) { ranges_.erase(range); }  // The range's replica is about to be destroyed.

 private:
  struct Rounds {
    Term term;
    uint64_t wanted = 0, confirmed = 0;
    std::vector<consensus::Witness> witnesses = {};  // The newest answer of each peer.
  };
  struct Peer {
    WitnessRequestFrame request;  // The newest one.
    Instant due = kNever;         // kNever: the peer is free for the next request.
    bool is_late = false;         // It is still asked, but others are asked too, until it answers in time again.
    std::set<RangeId> next;
  };

  bool choose_peers(const Replica& leader);
  void count_answer(const WitnessQuestion& question, const consensus::Witness& witness);
  bool is_still_asked(const WitnessQuestion& question) const;
  Rounds* find_unconfirmed(const WitnessQuestion& question);
  void leave_to_core(const WitnessQuestion& question);
  void free_peer(Peer& peer, bool is_late);
  void arm_timer(Instant due);
  void give_up_late_requests();

  RangeStore& store_;
  std::map<RangeId, Rounds> ranges_;
  std::map<NodeId, Peer> peers_;
  uint64_t last_number_ = 0;
  Instant timer_at_ = kNever;
  bool has_unsent_ = false;
  std::vector<consensus::Witness> candidates_;  // Only choose_peers() uses it. As a member it keeps its memory.
};

}  // namespace cairn::server
