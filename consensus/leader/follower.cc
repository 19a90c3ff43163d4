// The receiving side of replication: Raft 5.3, 5.5.
#include <algorithm>

#include "base/assert.h"
#include "consensus/leader/leader_log.h"

namespace cairn::consensus {

bool well_formed(const AppendRequest& request) {
  LogIndex index = request.prev_index;
  Term term = request.prev_term;
  if (term > request.term) return false;
  for (const Entry& entry : request.entries) {
    index = index.next();
    if (entry.index != index || entry.term < term || entry.term > request.term) return false;
    if (entry.type == EntryType::kConfiguration && !Configuration::decode(entry.payload.view())) return false;
    term = entry.term;
  }
  return request.prev_index.value <= (~uint64_t{0} >> 1);
}

void LeaderLog::on_append_request(NodeId from, const AppendRequest& request) {
  if (request.term < hard_.term) {  // a deposed leader learns the term
    AppendReply reply;
    reply.term = hard_.term;
    reply.hint_index = log_.last_index();
    reply.hint_term = log_.last_term();
    reply.incarnation = incarnation_;
    send(from, reply);
    return;
  }
  if (!well_formed(request)) return;
  if (as_leader() && request.term == hard_.term) return;  // no second leader of our own term can be genuine
  accept_leader(from, request.term);
  // Until it is mended it keeps what it gets and applies nothing: there has to be an end to that.
  if (damaged_ && !request.entries.empty() && log_.bytes() > options_.damaged_bytes_max) return;
  append_entries(from, request);
}

void LeaderLog::accept_leader(NodeId from, Term term) {
  const auto* follower = std::get_if<Follower>(&role_);
  const PeerLiveness& peer = liveness_.peer(from);
  if (follower == nullptr || term > hard_.term || follower->leader != from) {
    become_follower(term, from);
  } else {
    auto& known = std::get<Follower>(role_);
    known.lost = false;
    known.incarnation = peer.incarnation;
  }
  // From here until the link withdraws this epoch no other leader gets a vote: what an acknowledgement says.
  if (peer.granted.value != 0) {
    promise_ = {from, peer.incarnation, peer.granted, term};
    election_deadline_ = kNever;
  } else {
    promise_ = {};  // one to an earlier leader is void: a later term's leader was elected in spite of it
    election_deadline_ = may_campaign() ? std::max(silent_until_, now_ + election_wait()) : kNever;
  }
}

void LeaderLog::follow_commit(LogIndex told) {
  if (damaged_) {
    told_commit_ = std::max(told_commit_, told);  // a leader that falls silent will not say it again
  } else {
    advance_commit(std::max(commit_, told));
  }
}

void LeaderLog::answer_append(NodeId to, const AppendRequest& request, LogIndex match) {
  if (request.entries.empty() && request.read_seq > 0 && durable_ < issued_) {
    // A round asks who leads, not what is durable: it is answered at once, and reads do not wait for this
    // disk.
    AppendReply heard;
    heard.term = hard_.term;
    heard.ok = true;
    heard.read_seq = request.read_seq;
    heard.incarnation = incarnation_;
    if (promise_.node == to && promise_holds()) heard.support_epoch = promise_.epoch;
    send(to, answer(heard));
  }
  acknowledge(to, match, request.read_seq);
}

void LeaderLog::refuse_append(NodeId to, const AppendRequest& request, LogIndex hint_index, Term hint_term) {
  AppendReply reply;
  reply.term = hard_.term;
  reply.hint_index = hint_index;
  reply.hint_term = hint_term;
  reply.read_seq = request.read_seq;  // says only that this term's leader was heard
  reply.incarnation = incarnation_;
  send(to, answer(reply));
}

Message LeaderLog::answer(const AppendReply& reply) const {
  if (suspect_) return SuspectReply{reply, !state_lost_};
  return reply;
}

void LeaderLog::acknowledge(NodeId to, LogIndex match, uint64_t read_seq) {
  AppendReply reply;
  reply.term = hard_.term;
  reply.ok = true;
  reply.match = match;
  reply.read_seq = read_seq;
  reply.incarnation = incarnation_;
  if (promise_.node == to && promise_holds()) reply.support_epoch = promise_.epoch;
  if (CAIRN_PLANTED("append-ack-before-sync")) {
    send(to, answer(reply));
  } else {
    send_gated(to, answer(reply));
  }
}

}  // namespace cairn::consensus
