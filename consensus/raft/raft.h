// Raft (Ongaro, Ousterhout 2014). Only a replica whose log is as new as those of a majority wins a term (5.4.1), so
// entries never travel towards a leader.
#pragma once

#include "base/plant.h"
#include "consensus/leader/leader_log.h"

namespace cairn::consensus {

class Raft final : public LeaderLog {
 public:
  using LeaderLog::LeaderLog;

 private:
  void ask_for_term(const VoteRequest& claim) override { send_to_voters(claim); }

  void on_own_message(NodeId from, const Message& message) override {
    if (const auto* reply = std::get_if<VoteReply>(&message)) return on_vote_reply(from, *reply);
    const auto* claim = std::get_if<VoteRequest>(&message);
    if (claim == nullptr || !give_term(from, *claim, may_win(*claim))) return;
    if (CAIRN_PLANTED("vote-before-sync")) return send(from, VoteReply{hard_.term, false, true});
    send_gated(from, VoteReply{hard_.term, false, true});
  }
};

}  // namespace cairn::consensus
