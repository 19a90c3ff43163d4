#include "consensus/leader/leader_log.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::consensus {

namespace {
// The commit index is written along with other writes once it has moved this far: it only saves work after a
// restart.
constexpr uint64_t kCommitWriteEvery = 64;

// The term its sender was in; 0 where the message does not say.
Term own_term(const Message& message) {
  return std::visit(
      [](const auto& m) -> Term {
        using T = std::decay_t<decltype(m)>;
        if constexpr (std::is_same_v<T, VoteRequest>) {
          return m.pre && m.term.value > 0 ? m.term.prev() : m.term;
        } else if constexpr (std::is_same_v<T, VoteReply>) {
          return m.pre && m.granted ? Term{} : m.term;
        } else if constexpr (std::is_same_v<T, SuspectReply>) {
          return m.reply.term;
        } else if constexpr (std::is_same_v<T, History>) {
          return m.part.term;
        } else if constexpr (std::is_same_v<T, Prepare> || std::is_same_v<T, NewEpoch>) {
          return m.claim.term;
        } else {
          return m.term;
        }
      },
      message);
}

// Whether the message shows that its sender no longer leads `term`. A leader without a quorum steps down, but cannot
// raise its term, because it wins no pre-vote. So its pre-vote is the only sign that its followers get. A replica never
// leads the term in which it has asked for pre-votes.
bool has_left_lead(const Message& message, Term term) {
  const auto* request = std::get_if<VoteRequest>(&message);
  const bool campaigns = request != nullptr && request->pre && !CAIRN_PLANTED("deposed-leader-keeps-promises");
  return campaigns ? own_term(message) >= term : own_term(message) > term;
}
}  // namespace

LeaderLog::LeaderLog(const ReplicaSetup& setup, RecoveredState recovered, uint32_t accept_quorum)
    : self_(setup.self),
      replica_(setup.replica),
      incarnation_(setup.incarnation),
      options_(setup.options),
      liveness_(*setup.liveness),
      random_(*setup.random),
      accepting_{accept_quorum, false},
      electing_{accept_quorum, true},
      hard_(recovered.hard_state),
      log_(recovered.start_index, recovered.start_term),
      last_time_ms_(recovered.time_ms),
      state_lost_(recovered.suspect),
      damaged_(recovered.damaged) {
  configurations_.emplace_back(recovered.start_index, std::move(recovered.start_configuration));
  // A snapshot of a newer term was marked in the log, and the end came before the term followed. Nobody was voted for
  // in it: a vote would have been written first.
  if (hard_.term < recovered.start_term) hard_ = {recovered.start_term, {}, {}, hard_.commit};
  for (Entry& entry : recovered.entries) {
    if (entry.index != log_.last_index().next() || entry.term < log_.last_term()) {
      state_lost_ = true;  // a hole or a step back: what follows cannot be trusted
      break;
    }
    if (entry.type == EntryType::kConfiguration) {
      if (auto decoded = Configuration::decode(entry.payload.view())) {
        configurations_.emplace_back(entry.index, std::move(*decoded));
      } else {
        state_lost_ = true;
        break;
      }
    }
    last_time_ms_ = std::max(last_time_ms_, entry.time_ms);
    log_.append(std::move(entry));
  }
  if (std::max(recovered.applied, hard_.commit) > log_.last_index()) state_lost_ = true;
  if (hard_.term < log_.last_term()) state_lost_ = true;  // an entry is never written before its term
  suspect_ = state_lost_ || recovered.uncertain;
  applied_ = std::min(std::max(recovered.applied, log_.start_index()), log_.last_index());
  commit_ = std::max(applied_, std::min(hard_.commit, log_.last_index()));
  delivered_ = applied_;
  durable_index_ = log_.last_index();
  now_ = setup.now;
  find_survivors();
  // A suspect's configuration may be an old one.
  const bool alone = !state_lost_ && configuration().voters.size() == 1 && !configuration().joint() && self_is_voter();
  if (!alone) silent_until_ = now_ + options_.boot_silence;
  if (may_campaign()) {
    election_deadline_ = alone ? now_ : std::max(silent_until_, now_ + election_wait());
  }
}

void LeaderLog::step(Instant now, const Input& input, Output& out) {
  now_ = std::max(now_, now);
  out_ = &out;
  writes_begin_ = out.writes.size();
  if (state_lost_ && !std::exchange(suspect_written_, true)) write(SuspectOp{});
  std::visit(
      [this](const auto& in) {
        using T = std::decay_t<decltype(in)>;
        if constexpr (std::is_same_v<T, TimeReached>) on_time();
        if constexpr (std::is_same_v<T, Received>) on_received(in.from, in.message);
        if constexpr (std::is_same_v<T, Propose>) on_propose(in.proposal);
        if constexpr (std::is_same_v<T, StorageDone>) on_storage_done(in.up_to);
        if constexpr (std::is_same_v<T, Applied>) applied_ = std::max(applied_, std::min(in.applied, commit_));
        if constexpr (std::is_same_v<T, Compact>) on_compact(in);
        if constexpr (std::is_same_v<T, Read>) on_read(in.id);
        if constexpr (std::is_same_v<T, ChangeConfig>) on_change_config(in);
        if constexpr (std::is_same_v<T, Transfer>) on_transfer(in.to);
        if constexpr (std::is_same_v<T, SnapshotSent>) on_snapshot_sent(in);
        if constexpr (std::is_same_v<T, SnapshotInstalled>) on_snapshot_installed(in);
        if constexpr (std::is_same_v<T, LivenessChanged>) on_liveness(in.node);
        if constexpr (std::is_same_v<T, Campaign>) on_campaign();
        if constexpr (std::is_same_v<T, Inherit>) on_inherit();
        if constexpr (std::is_same_v<T, Suspect>) on_suspect({});
        if constexpr (std::is_same_v<T, Damaged>) on_damaged();
        if constexpr (std::is_same_v<T, Removed>) on_removed(in.node);
      },
      input);
  finish_step();
  out.writes_up_to = issued_;
  out_ = nullptr;
}

// ---- writes ----

void LeaderLog::save_hard_state(bool urgent) {
  hard_.commit = commit_;
  if (state_lost_) return;  // it attests to nothing, and the next one written says that the log is sound again
  // Term and vote often change one after the other in one step; nothing was gated in between, so one record
  // does.
  if (out_->writes.size() > writes_begin_) {
    if (auto* last = std::get_if<HardStateOp>(&out_->writes.back())) {
      last->state = hard_;
      last->urgent = last->urgent || urgent;
      return;
    }
  }
  write(HardStateOp{hard_, urgent});
}

void LeaderLog::truncate_log(LogIndex from) {
  CAIRN_ASSERT_MSG(from > commit_, "a committed entry would be dropped");
  event(Event::Kind::kLogTruncated, {}, from);
  show({.kind = Step::kTruncated, .index = from});
  log_.truncate_from(from);
  while (!not_durable_.empty() && not_durable_.back().second >= from) not_durable_.pop_back();
  durable_index_ = std::min(durable_index_, from.prev());
  bool reverted = false;
  while (configuration_index() >= from && configurations_.size() > 1) {
    configurations_.pop_back();
    reverted = true;
  }
  if (reverted) configuration_changed();
}

void LeaderLog::on_storage_done(WriteSeq up_to) {
  durable_ = std::max(durable_, std::min(up_to, issued_));
  while (!not_durable_.empty() && not_durable_.front().first <= durable_) {
    durable_index_ = std::max(durable_index_, not_durable_.front().second);
    not_durable_.pop_front();
  }
  if (std::holds_alternative<Candidate>(role_)) check_ballots();
  if (as_leader()) maybe_commit();
}

void LeaderLog::on_compact(const Compact& input) {
  release_log(input.held_bytes_max);
  // Only what the state machine has, and what this disk has: a log may never end before its state machine.
  LogIndex up_to = std::min({input.up_to, applied_, delivered_, durable_index_});
  // Multi-Paxos also commits on followers that have gaps. Without the entries that fill those, no quorum could go on
  // before a snapshot has arrived, and on full disks none fits.
  if (as_leader()) up_to = std::min(up_to, matched_by_quorum());
  if (up_to <= log_.start_index()) return;
  log_.compact_to(up_to);
  while (configurations_.size() > 1 && configurations_[1].first <= up_to) configurations_.pop_front();
  write(CompactOp{up_to, log_.start_term(), configurations_.front().second.encode()});
}

void LeaderLog::on_snapshot_installed(const SnapshotInstalled& input) {
  auto decoded = Configuration::decode(input.configuration);
  if (!decoded) return;
  const bool mends = damaged_ && input.index == commit_ && log_.term_at(commit_) == input.term;
  if (input.index <= commit_ && !mends) {  // an older state never replaces a newer one; the leader learns what is here
    if (const NodeId to = leader(); to.value != 0 && to != self_) acknowledge(to, commit_, 0);
    return;
  }
  // A log that holds the snapshot's last entry keeps what follows it (7); any other log is worthless.
  const bool keep = log_.term_at(input.index) == input.term;
  if (keep) {
    advance_commit(input.index);
    log_.compact_to(input.index);
    while (configurations_.size() > 1 && configurations_[1].first <= input.index) configurations_.pop_front();
    configurations_.front() = {input.index, std::move(*decoded)};
  } else {
    if (as_leader()) step_down("a snapshot shows entries that this leader never had");
    if (log_.last_index() > log_.start_index()) {
      event(Event::Kind::kLogTruncated, {}, log_.first_index(), "snapshot");
      show({.kind = Step::kTruncated, .index = log_.first_index(), .why = "a snapshot replaces it"});
    }
    log_.reset(input.index, input.term);
    configurations_.clear();
    configurations_.emplace_back(input.index, std::move(*decoded));
    not_durable_.clear();
    durable_index_ = input.index;
    commit_ = input.index;
  }
  durable_index_ = std::max(durable_index_, input.index);
  delivered_ = applied_ = input.index;
  last_time_ms_ = std::max(last_time_ms_, input.time_ms);
  write(CompactOp{input.index, input.term, configurations_.front().second.encode()});
  if (hard_.term < input.term) become_follower(input.term, {});  // the term of a committed entry exists
  save_hard_state(false);
  show({.kind = Step::kSnapshotInstalled, .index = input.index});
  mended();
  configuration_changed();
  if (const NodeId to = leader(); to.value != 0 && to != self_) acknowledge(to, input.index, 0);
}

void LeaderLog::mended() {
  if (!std::exchange(damaged_, false)) return;
  event(Event::Kind::kMended);
  show({Step::kMended});
  out_->status_changed = true;
  advance_commit(std::min(std::exchange(told_commit_, {}), log_.last_index()));
  may_campaign_again();
}

void LeaderLog::may_campaign_again() {
  if (!as_leader() && !promise_holds() && may_campaign()) {
    election_deadline_ = std::max(silent_until_, now_ + election_wait());
  }
}

// ---- time, links, messages ----

void LeaderLog::on_time() {
  if (Leader* lead = as_leader()) {
    if (now_ >= lead->quorum_deadline) {
      if (!may_campaign()) hand_over();  // Its followers would wait for it, and it will not stand again by itself.
      step_down("no quorum is reachable");
      return;
    }
    if (now_ >= lead->transfer_deadline) {
      event(Event::Kind::kTransferFailed, lead->transfer_to, {}, "timed out");
      show({.kind = Step::kTransferFailed, .node = lead->transfer_to, .why = "timed out"});
      lead->transfer_to = {};
      lead->transfer_deadline = kNever;
      lead->timeout_now_sent = false;
      out_->status_changed = true;
    }
    if (now_ >= lead->notice_at) send_notices_if_quiet();
    for (Progress& peer : lead->peers) {
      if (now_ >= peer.retry_at) retry(peer);
    }
    return;
  }
  if (now_ >= handover_.at) send_handover();
  if (now_ >= election_deadline_) campaign(false);
}

void LeaderLog::on_liveness(NodeId node) {
  const PeerLiveness& peer = liveness_.peer(node);
  if (liveness_.given_up(node)) find_survivors();
  if (Leader* lead = as_leader()) {
    if (survivors_) maybe_commit();
    check_quorum_reachable();
    Progress* progress = progress_of(node);
    if (progress == nullptr) return;
    const bool new_life = progress->acknowledged && peer.incarnation > progress->incarnation;
    if (new_life && progress->state != Progress::State::kSnapshot) {
      progress->to_probe(progress->match.next());  // whatever was in flight died with the process
      progress->round_wanted = ++lead->round;
      replicate(*progress);
      if (!progress->probing) send_empty(*progress);
    } else if (peer.held.value != 0 && (!progress->acknowledged || peer.held != progress->epoch)) {
      send_round(*progress);  // its answer under the new epoch brings it back into the lease
    } else if (peer.reachable && progress->unanswered()) {
      retry(*progress);
    }
    return;
  }
  if (promise_.node == node && !promise_holds()) promise_ = {};
  if (auto* follower = std::get_if<Follower>(&role_); follower && follower->leader == node && !follower->lost) {
    const bool new_life = follower->incarnation.value != 0 && peer.incarnation != follower->incarnation;
    const bool had_promise = election_deadline_ == kNever;
    if (new_life || (had_promise && promise_.node.value == 0)) leader_lost();
  }
}

void LeaderLog::on_received(NodeId from, const Message& message) {
  if (from == self_ || from.value == 0) return;
  if (promise_.node == from && has_left_lead(message, promise_.term)) {
    promise_ = {};
    // A pre-vote raises no term here. Its sender would go on as our leader, and nobody else would get our vote.
    const auto* follower = std::get_if<Follower>(&role_);
    if (follower != nullptr && follower->leader == from && !follower->lost) leader_lost();
  }
  if (const auto* m = std::get_if<AppendRequest>(&message)) return on_append_request(from, *m);
  if (const auto* m = std::get_if<AppendReply>(&message)) return on_append_reply(from, *m, nullptr);
  if (const auto* m = std::get_if<VoteRequest>(&message); m != nullptr && m->pre) return on_pre_vote(from, *m);
  if (const auto* m = std::get_if<VoteReply>(&message); m != nullptr && (m->pre || !m->granted)) {
    return on_vote_reply(from, *m);
  }
  if (const auto* m = std::get_if<TimeoutNow>(&message)) return on_timeout_now(from, *m);
  if (const auto* m = std::get_if<SuspectReply>(&message)) return on_append_reply(from, m->reply, m);
  if (const auto* m = std::get_if<LostEntries>(&message)) return on_lost_entries(from, *m);
  if (const auto* m = std::get_if<Readmission>(&message)) return on_readmission(from, *m);
  if (const auto* m = std::get_if<Readmitted>(&message)) return on_readmitted(from, *m);
  on_own_message(from, message);
}

void LeaderLog::on_suspect(std::string reason) {
  if (state_lost_) return;
  suspect_ = state_lost_ = suspect_written_ = true;
  write(SuspectOp{});
  event(Event::Kind::kSuspect, {}, {}, std::move(reason));
  show({Step::kSuspect});
  lead_no_more("own storage is corrupt");
}

// What it says about its log stays true: it may vote, and what it has acknowledged counts. What it would apply could
// not be read, so it applies nothing more: the snapshot that mends it is at its commit index or above.
void LeaderLog::on_damaged() {
  if (damaged_) return;
  damaged_ = true;
  event(Event::Kind::kDamaged);
  show({Step::kDamaged});
  out_->status_changed = true;
  if (!state_lost_) lead_no_more("own state machine is corrupt");
}

void LeaderLog::lead_no_more(const char* reason) {
  out_->status_changed = true;
  // It may have led this term and stepped down before: then followers sleep that still believe in it, and it will not
  // campaign itself.
  const bool may_have_led = hard_.voted_for == self_ && leader().value == 0;
  if (as_leader() || may_have_led) hand_over();
  if (as_leader()) {
    step_down(reason);
  } else if (std::holds_alternative<Candidate>(role_)) {
    become_follower(hard_.term, {});
  }
  election_deadline_ = kNever;
}

// ---- outputs ----

void LeaderLog::advance_commit(LogIndex to) {
  CAIRN_ASSERT_MSG(to <= log_.last_index(), "commit beyond the log");
  if (to <= commit_) return;
  if (Leader* lead = as_leader()) {
    for (LogIndex i = commit_.next(); i <= to; i = i.next()) {
      const uint64_t bytes = log_.at(i).payload.size();
      lead->uncommitted_bytes -= std::min(bytes, lead->uncommitted_bytes);
    }
    lead->committed_at = now_;
  }
  commit_ = to;
}

void LeaderLog::finish_step() {
  if (Leader* lead = as_leader()) {
    leave_joint_if_due();
    release_reads();
    readmit_followers();
    if (!self_is_voter() && configuration_index() <= commit_ && lead->noop <= commit_) {
      send_notices();  // the others must learn that the change is complete
      hand_over();
      step_down("removed from the group");
    } else {
      schedule_notice();
      if (now_ >= lead->notice_at) send_notices_if_quiet();
    }
  }
  for (; delivered_ < commit_; delivered_ = delivered_.next()) {
    out_->committed.push_back(log_.at(delivered_.next()));
  }
  if (out_->writes.size() > writes_begin_ && commit_.value >= hard_.commit.value + kCommitWriteEvery) {
    save_hard_state(false);
  }
  release_log(options_.held_bytes_max);
}

// The state machine has what is applied. Payloads are kept for peers only: all that one of them lacks, and some more
// for those of a later leader. Who needs older ones gets a snapshot.
void LeaderLog::release_log(uint64_t bytes_max) {
  if (log_.bytes() <= bytes_max) return;
  LogIndex up_to = std::min({applied_, delivered_, durable_index_});
  if (const Leader* lead = as_leader()) {
    for (const Progress& peer : lead->peers) up_to = std::min(up_to, peer.match);
  }
  log_.release(up_to, bytes_max);
}

void LeaderLog::send(NodeId to, Message message) { out_->send_now.push_back({to, std::move(message)}); }

void LeaderLog::send_gated(NodeId to, Message message) {
  out_->send_after.push_back({issued_, {to, std::move(message)}});
}

void LeaderLog::event(Event::Kind kind, NodeId node, LogIndex index, std::string detail) {
  out_->events.push_back({kind, hard_.term, node, index, std::move(detail)});
}

void LeaderLog::show(ProtocolEvent step) {
  step.term = hard_.term;
  out_->protocol_events.push_back(step);
}

// ---- status ----

Instant LeaderLog::next_deadline() const {
  if (delivered_ < commit_) return now_;  // recovered entries wait to be handed out
  const Leader* lead = as_leader();
  if (lead == nullptr) return std::min(election_deadline_, handover_.at);
  Instant at = std::min({lead->quorum_deadline, lead->notice_at, lead->transfer_deadline});
  for (const Progress& peer : lead->peers) at = std::min({at, peer.retry_at, peer.readmit_at});
  return at;
}

bool LeaderLog::may_propose() const {
  const Leader* lead = as_leader();
  return lead != nullptr && lead->transfer_to.value == 0 && !suspect_ &&
         (applied_ >= lead->noop || CAIRN_PLANTED("serve-before-noop-applied"));
}

Role LeaderLog::role() const {
  if (as_leader()) return Role::kLeader;
  if (const auto* candidate = std::get_if<Candidate>(&role_)) {
    return candidate->pre ? Role::kPreCandidate : Role::kCandidate;
  }
  return Role::kFollower;
}

NodeId LeaderLog::leader() const {
  if (as_leader()) return self_;
  if (const auto* follower = std::get_if<Follower>(&role_)) return follower->leader;
  return {};
}

LogIndex LeaderLog::durable_on(NodeId node) const {
  const Leader* lead = as_leader();
  if (lead == nullptr || node == self_) return durable_index_;
  const auto peer = std::ranges::find(lead->peers, node, [](const Progress& p) { return p.member.node; });
  return peer == lead->peers.end() || peer->suspect ? LogIndex{} : peer->match;
}

Status LeaderLog::status() const {
  Status status;
  status.role = role();
  status.term = hard_.term;
  status.leader = leader();
  status.commit = commit_;
  status.applied = applied_;
  status.first_index = log_.first_index();
  status.last_index = log_.last_index();
  for (uint64_t back = 0; back < status.last_terms.size() && back < status.last_index.value; ++back)
    status.last_terms.at(back) = log_.term_at(LogIndex{status.last_index.value - back}).value_or(Term());
  status.suspect = suspect_;
  status.uncertain = suspect_ && !state_lost_;
  status.damaged = damaged_;
  status.configuration = configuration();
  if (const Leader* lead = as_leader()) {
    status.transferring_to = lead->transfer_to;
    for (const Progress& peer : lead->peers) {
      status.peers.push_back({peer.member, configuration().is_voter(peer.member.node), peer.match, peer.next,
                              peer.state == Progress::State::kSnapshot, peer.suspect,
                              peer.state == Progress::State::kProbe});
    }
  }
  return status;
}

}  // namespace cairn::consensus
