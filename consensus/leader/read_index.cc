// Linearizable reads without a lease: thesis 6.4.
#include <algorithm>

#include "consensus/leader/leader_log.h"

namespace cairn::consensus {

void LeaderLog::on_read(uint64_t id) {
  Leader* lead = as_leader();
  if (lead == nullptr || suspect_) {
    out_->reads.push_back({id, {}, false});
    return;
  }
  if (CAIRN_PLANTED("readindex-without-round")) {
    out_->reads.push_back({id, commit_, true});
    return;
  }
  // Before an entry of the own term is committed the commit index may be older than what clients were told.
  const bool round_under_way = lead->reads.round_under_way();
  lead->reads.add(id, std::max(commit_, lead->noop));
  // A round that began earlier proves nothing for this read; it joins the next one.
  if (!round_under_way) begin_round();
}

void LeaderLog::begin_round() {
  Leader& lead = *as_leader();
  ++lead.round;
  lead.reads.begin(lead.round);
  for (Progress& peer : lead.peers) {
    if (configuration().is_voter(peer.member.node)) send_new_round(peer);
  }
}

void LeaderLog::release_reads() {
  Leader& lead = *as_leader();
  if (lead.reads.empty() || commit_ < lead.noop) return;
  const uint64_t confirmed = accepted_value([&](NodeId node) -> uint64_t {
    if (node == self_) return lead.round;
    const Progress* peer = progress_of(node);
    return peer == nullptr || peer->suspect ? 0 : peer->round_acked;
  });
  lead.reads.release(confirmed, [&](const ReadQueue::Waiting& read) {
    out_->reads.push_back({read.id, read.index, true});
  });
  if (lead.reads.has_unassigned() && !lead.reads.round_under_way()) {
    begin_round();
  }
}

uint64_t LeaderLog::confirmed_round(std::span<const Witness> witnesses) const {
  const Leader* lead = as_leader();
  if (lead == nullptr || suspect_ || applied_ < lead->noop) return 0;
  // A follower that has restarted may have lost its votes without knowing it. Only its answer to an append can show
  // that, so it is no witness before it has acknowledged one in its present life.
  const auto counts_witness = [&](const Witness& witness) {
    if (witness.term != hard_.term && !CAIRN_PLANTED("witness-term-ignored")) return false;
    const auto peer = std::ranges::find(lead->peers, witness.member, &Progress::member);
    return peer != lead->peers.end() && !peer->suspect && peer->acknowledged &&
           peer->incarnation == witness.incarnation;
  };
  uint64_t newest = 0;
  const uint64_t reached = accepted_value([&](NodeId node) -> uint64_t {
    if (node == self_) return UINT64_MAX;
    const auto witness = std::ranges::find(witnesses, node, [](const Witness& one) { return one.member.node; });
    if (witness == witnesses.end() || !counts_witness(*witness)) return 0;
    newest = std::max(newest, witness->round);
    return witness->round;
  });
  return CAIRN_PLANTED("one-witness-is-a-quorum") ? newest : std::min(reached, newest);
}

}  // namespace cairn::consensus
