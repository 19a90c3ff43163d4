// What a leader knows about one follower, and how much it may send to it.
#pragma once

#include <cstdint>

#include "base/lazy_queue.h"
#include "base/types.h"
#include "consensus/configuration.h"

namespace cairn::consensus {

// Messages with entries that were sent and not acknowledged, bounded in messages and bytes.
class InflightWindow {
 public:
  bool full(uint64_t bytes_max, uint32_t messages_max) const {
    return sent_.size() >= messages_max || bytes_ >= bytes_max;
  }
  // Room for one more message: an empty window takes any message, so that a single large entry gets through.
  uint64_t room(uint64_t bytes_max) const { return bytes_ >= bytes_max ? 0 : bytes_max - bytes_; }
  bool empty() const { return sent_.empty(); }
  uint64_t bytes() const { return bytes_; }
  size_t messages() const { return sent_.size(); }
  void add(LogIndex last, uint64_t bytes) {
    sent_.push_back({last, bytes});
    bytes_ += bytes;
  }
  void acknowledge(LogIndex up_to) {
    while (!sent_.empty() && sent_.front().last <= up_to) {
      bytes_ -= sent_.front().bytes;
      sent_.pop_front();
    }
  }
  void clear() {
    sent_.clear();
    bytes_ = 0;
  }

 private:
  struct Sent {
    LogIndex last;
    uint64_t bytes;
  };
  LazyQueue<Sent> sent_;
  uint64_t bytes_ = 0;
};

// probe: where the logs agree is not known; one message at a time. replicate: pipelined. snapshot: the log
// does not reach back far enough; nothing is sent until the stream has ended.
struct Progress {
  enum class State : uint8_t { kProbe, kReplicate, kSnapshot };

  Member member;
  State state = State::kProbe;
  LogIndex match;        // durable at the follower and equal to ours up to here
  LogIndex next;         // first entry to send
  LogIndex told_commit;  // it knows this commit index once it has confirmed `round_wanted`
  InflightWindow inflight;
  bool probing = false;         // kProbe: a probe is on its way
  bool snapshot_asked = false;  // kSnapshot: NeedSnapshot was given out
  uint64_t probe_round = 0;     // refusals of older rounds are late: they were dealt with
  uint64_t round_wanted = 0;    // the round (AppendRequest::read_seq) it must confirm
  uint64_t round_acked = 0;     // the newest round it confirmed
  Instant retry_at = kNever;    // when unanswered messages are taken for lost

  Incarnation match_life;  // of the follower's node, in which it said `match` last

  // A follower whose log has lost what it acknowledged: what it holds counts for nothing until it is readmitted.
  bool suspect = false;
  bool says_so = false;    // itself; until then it is told
  bool uncertain = false;  // It has kept its state, except perhaps for its last writes.
  Incarnation life;        // that was found suspect; what earlier ones said is void
  LogIndex wanted;         // what it must hold before it is readmitted
  // It says so: every other voter must have answered this round before it is readmitted; 0: not begun. Once it is sound
  // again: what it answers to earlier ones is late.
  uint64_t settled_round = 0;
  uint64_t readmitted_from = 0;  // the round in which its first readmission was sent; 0: none was
  Instant readmit_at = kNever;   // it is sent again then

  // The newest life and support epoch in which it acknowledged an append of this leader's term.
  bool acknowledged = false;
  Incarnation incarnation;
  SupportEpoch epoch;

  bool unanswered() const {
    if (suspect && !says_so) return true;  // It is told of its loss until it admits it, also in an idle range.
    return state == State::kSnapshot ? round_acked < round_wanted
                                     : probing || !inflight.empty() || round_acked < round_wanted;
  }
  void distrust(Incarnation in_life, bool own_word) {
    suspect = true;
    says_so = own_word;
    uncertain = false;
    life = in_life;
    match = {};
    match_life = {};
    settled_round = 0;
    readmitted_from = 0;
    readmit_at = kNever;
  }
  void trust(uint64_t next_round) {
    suspect = says_so = uncertain = false;
    settled_round = next_round;
    readmit_at = kNever;
  }
  void to_probe(LogIndex from) {
    state = State::kProbe;
    next = from;
    told_commit = {};
    probing = false;
    snapshot_asked = false;
    inflight.clear();
  }
};

}  // namespace cairn::consensus
