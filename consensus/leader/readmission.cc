// Followers whose logs have lost what they had acknowledged: how a leader notices, and how it takes them back. Why that
// is safe is written in docs/internals/consensus.md, "Damage".
#include <algorithm>

#include "base/assert.h"
#include "base/plant.h"
#include "consensus/leader/leader_log.h"

namespace cairn::consensus {

// ---- leader ----

// Updates whether the follower is suspected of having lost entries. Returns false if the reply must be ignored.
bool LeaderLog::heed(Progress& peer, const AppendReply& reply, const SuspectReply* suspect) {
  if (reply.incarnation < peer.life) return false;
  const bool new_life = reply.incarnation > peer.life;
  if (suspect != nullptr) {
    // The reply predates the follower's readmission.
    if (!peer.suspect && !new_life && reply.read_seq < peer.settled_round) return false;
    if (!peer.says_so || new_life || (peer.uncertain && !suspect->uncertain)) {
      distrust(peer, reply.incarnation, true);
      peer.uncertain = suspect->uncertain;
    }
    return true;
  }
  if (!peer.suspect) return true;
  if (!new_life && peer.readmitted_from != 0 && reply.read_seq >= peer.readmitted_from) {
    // The follower was readmitted, but its confirmation is lost or late. A reply with a match index is sent only after
    // a disk sync, so it serves as confirmation.
    if (reply.match.value != 0) trust(peer);
    return true;
  }
  if (!new_life) return !peer.says_so;  // If the follower has since admitted a loss, this reply is outdated.
  if (peer.readmitted_from != 0) {
    trust(peer);  // The follower was readmitted, and restarted before confirming.
  } else {
    // The follower may have restarted before it persisted that it is suspect.
    distrust(peer, reply.incarnation, false);
  }
  return true;
}

void LeaderLog::distrust(Progress& peer, Incarnation incarnation, bool self_reported) {
  CAIRN_ASSERT(as_leader());
  if (!peer.suspect) {
    const char* why = self_reported ? "its log is corrupt" : "entries are gone that it had acknowledged";
    event(Event::Kind::kFollowerSuspect, peer.member.node, peer.match, why);
    show({.kind = Step::kFollowerSuspect, .node = peer.member.node, .why = why});
    out_->status_changed = true;
  }
  if (!self_reported) peer.wanted = std::max({peer.wanted, peer.match, commit_});
  peer.distrust(incarnation, self_reported);
  if (peer.state != Progress::State::kSnapshot) peer.to_probe(peer.next);
}

void LeaderLog::trust(Progress& peer) {
  CAIRN_ASSERT_MSG(as_leader() && peer.suspect, "a follower would be readmitted twice");
  peer.trust(++as_leader()->round);
  event(Event::Kind::kFollowerReadmitted, peer.member.node, peer.match);
  show({Step::kFollowerReadmitted, peer.member.node});
  out_->status_changed = true;
  maybe_commit();
}

// Accompanies every message to a suspect follower, until the follower confirms that it has lost entries.
void LeaderLog::tell_lost(const Progress& peer) {
  if (peer.suspect && !peer.says_so) send(peer.member.node, LostEntries{hard_.term, peer.life, peer.wanted});
}

void LeaderLog::readmit_followers() {
  Leader& lead = *as_leader();
  const auto waits = [](const Progress& peer) { return peer.suspect && peer.says_so; };
  if (std::none_of(lead.peers.begin(), lead.peers.end(), waits)) return;
  const bool settled = commit_ >= lead.noop && !configuration().joint() && configuration_index() <= commit_;
  // If the trusted voters are no quorum, nothing commits until uncertain ones count again. So these cannot wait for it.
  const bool lacks_quorum = 0 == accepted_value([&](NodeId node) -> uint64_t {
                              const Progress* voter = progress_of(node);
                              return voter != nullptr && voter->suspect ? 0 : 1;
                            });
  for (Progress& peer : lead.peers) {
    if (!waits(peer)) continue;
    if (!settled && !(peer.uncertain && lacks_quorum)) {
      peer.settled_round = 0;
      peer.readmit_at = kNever;
      continue;
    }
    if (peer.settled_round == 0) begin_readmission(peer);
    if (peer.match < peer.wanted || !is_readmission_safe(peer)) {
      peer.readmit_at = kNever;
    } else if (peer.readmit_at == kNever || now_ >= peer.readmit_at) {
      send(peer.member.node, Readmission{hard_.term, peer.life, peer.wanted, configuration().encode()});
      if (peer.readmitted_from == 0) peer.readmitted_from = peer.settled_round;
      peer.readmit_at = now_ + options_.retry_interval;
    }
  }
}

// The follower's earlier incarnations have stopped. Whatever they acknowledged is either committed by now, or has moved
// another voter to a later term.
void LeaderLog::begin_readmission(Progress& peer) {
  CAIRN_ASSERT_MSG(peer.suspect && peer.says_so, "a follower is readmitted only when it knows of its loss");
  Leader& lead = *as_leader();
  peer.wanted = CAIRN_PLANTED("readmitted-at-once") ? LogIndex{} : std::max(commit_, lead.noop);
  peer.settled_round = ++lead.round;
  for (Progress& other : lead.peers) {
    if (&other == &peer || !configuration().is_voter(other.member.node)) continue;
    other.round_wanted = lead.round;
    send_empty(other);
  }
}

// Readmission is safe if every other voter has confirmed this term since the follower restarted, and the voters that
// lost data do not form a majority. Uncertain voters do not hold each other back, because a power failure can leave all
// of them in that state.
bool LeaderLog::is_readmission_safe(const Progress& peer) {
  if (CAIRN_PLANTED("readmitted-at-once")) return true;
  const Leader& lead = *as_leader();
  for (const Progress& other : lead.peers) {
    if (&other == &peer || !deciders().is_voter(other.member.node)) continue;
    if (peer.uncertain && liveness_.given_up(other.member.node)) continue;
    if (other.round_acked < peer.settled_round) return false;
  }
  return 0 == accepted_value([&](NodeId node) -> uint64_t {
           const Progress* voter = progress_of(node);
           return voter != nullptr && voter->suspect && !(peer.uncertain && voter->uncertain) ? 1 : 0;
         });
}

void LeaderLog::on_readmitted(NodeId from, const Readmitted& message) {
  if (message.term > hard_.term) return become_follower(message.term, {});
  Progress* peer = progress_of(from);
  if (peer == nullptr || message.term < hard_.term || !peer->suspect || message.incarnation != peer->life) return;
  trust(*peer);
  replicate(*peer);
}

// ---- follower ----

void LeaderLog::on_lost_entries(NodeId from, const LostEntries& message) {
  if (message.term != hard_.term || leader() != from || message.incarnation != incarnation_) return;
  if (message.term == readmitted_in_) return;  // A delayed message from before the readmission.
  on_suspect("entries up to " + std::to_string(message.index.value) + " are gone that it had acknowledged");
}

void LeaderLog::on_readmission(NodeId from, const Readmission& message) {
  if (message.term != hard_.term || leader() != from || message.incarnation != incarnation_) return;
  if (suspect_) {
    auto configuration = Configuration::decode(message.configuration);
    // Under Multi-Paxos the durable index ends with the chosen slots, and none is chosen while a quorum is uncertain.
    if (!configuration || (state_lost_ && durable_index_ < message.index)) return;
    const bool was_lost = std::exchange(state_lost_, false);
    suspect_ = false;
    readmitted_in_ = hard_.term;
    // The configuration at the start of this log may be outdated, so adopt the leader's. Entries after `index` still
    // apply.
    const auto in_force = std::find_if(configurations_.rbegin(), configurations_.rend(),
                                       [&](const auto& known) { return known.first <= message.index; });
    if (was_lost && in_force != configurations_.rend() && in_force->second != *configuration) {
      in_force->second = std::move(*configuration);
      write(CompactOp{log_.start_index(), log_.start_term(), configurations_.front().second.encode()});
      configuration_changed();
    }
    hard_.voted_for = from;
    hard_.voted_incarnation = liveness_.peer(from).incarnation;
    save_hard_state(true);
    event(Event::Kind::kMended);
    show({Step::kMended});
    out_->status_changed = true;
    may_campaign_again();
  }
  send_gated(from, Readmitted{hard_.term, incarnation_});
}

}  // namespace cairn::consensus
