// The effects of a leader on their way into the log and the tablet, and the replies and notices that wait for them.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <map>

#include "server/replica/commit/replica_state.h"
#include "server/replica/commit/reply_gate.h"
#include "server/replica/evaluation/evaluator.h"

namespace cairn::server {

// Once `life` is over it proposes nothing, runs no task and leaves the gate alone. Thread safety: on the range loop.
class Batches {
 public:
  // `refused` runs if the log has not taken a batch. Later evaluations have seen its effects, so it must end `life`.
  Batches(ReplicaState& replica, Evaluator& evaluator, ReplyGate& gate, const Lifetime& life, Task refused)
      : replica_(replica), evaluator_(evaluator), gate_(gate), life_(life), refused_(std::move(refused)) {}

  void begin_turn();
  void end_turn();  // asks for the read round that this turn needs
  uint64_t turn_ms() const { return turn_ms_; }
  void go_back() { replica_.clock.go_back(turn_ms_ = replica_.loop.wall_ms(), replica_.loop.now()); }
  uint64_t next_order() { return next_order_++; }  // of arrival

  // These take the reply from `reply_start` on, and keep it in the gate. True: it has nothing to wait for, and stays.
  void park_write(const CommandCall& call, RespWriter& reply, size_t reply_start, uint64_t order);
  bool settle_read(const CommandCall& call, RespWriter& reply, size_t reply_start, uint64_t order,
                   uint64_t seen_batch = 0, Notices notices = {});
  void repeat(const CommandCall& call, const Receipt& receipt);
  // The reply to kOutcomeCommand for a write that is applied. True: it has nothing to wait for, and is in `reply`.
  bool repeat_write(const CommandCall& call, RespWriter& reply, std::string_view first_reply);
  // The operations are in the open batch, or become the next one.
  void announce(const CommandCall& call, std::string_view operations, Notices notices);

  bool has_open() const { return !evaluator_.batch().empty(); }
  size_t open_bytes() const {
    return evaluator_.batch().bytes().size() + replica_.receipts.open_bytes() + replica_.write_receipts.open_bytes();
  }
  void force_entry();  // the open batch becomes an entry, even if no command has effects in it
  // The log has no room yet. Or it would refuse, as during a transfer, and that would leave pending writes in doubt.
  bool awaits_commits(size_t bytes) const;
  void propose_open(Task when_applied = {});
  // An entry without effects tells the replicas the time of this turn, unless another one is on its way.
  void propose_time();
  // The payload has the effects of a long command. `in_log` becomes true if the log takes it, before anything follows.
  void propose(const CommandCall& call, std::string payload, ReplyGate::Reply reply, bool& in_log);

  void committed(LogIndex index);
  void applied(LogIndex index, size_t end);  // up to that byte of the payload; SIZE_MAX: wholly
  void round_done(uint64_t round);

  uint64_t done() const { return done_; }  // the newest committed batch
  uint64_t newest() const;                 // the newest one with effects, proposed or not; 0: all are applied
  void after(uint64_t batch, Task task);   // the task runs once that batch is applied
  uint64_t pending_bytes() const { return pending_bytes_; }
  bool stalled(Duration limit);

 private:
  struct Proposed {
    uint64_t number = 0;
    LogIndex index;
    Instant at = 0;
    size_t bytes = 0;
    uint64_t round = 0;  // the newest read round before it; its commit confirms that too
  };
  // Notices leave in the order of their evaluations, when what they tell is committed.
  struct Parcel {
    uint64_t batch = 0, round = 0;  // the commit and the read round that it waits for; 0: none
    NodeId node;                    // of the connection whose command it was; 0: this one
    Notices notices;
  };

  bool is_first(const LazyQueue<Proposed>& batches, LogIndex index) const {
    return !life_.over() && !batches.empty() && batches.front().index == index;
  }
  bool append(std::string payload);  // false: it certainly is not in the log
  void commit_oldest();
  uint64_t note_idle_write(const CommandCall& call, std::string_view reply, const Notices& notices);
  const Parcel& add_notices(Parcel parcel);  // it also waits for all that those before it wait for
  void release_notices();
  void send_counts(const CommandCall& call, Notices& notices);

  ReplicaState& replica_;
  Evaluator& evaluator_;
  ReplyGate& gate_;
  const Lifetime& life_;
  Task refused_;
  uint64_t turn_ms_ = 0;    // evaluation time of this turn; 0 = no evaluation yet
  bool turn_over_ = false;  // turn_ms_ is that of an earlier turn, whose effects are still in the open batch
  uint64_t next_order_ = 1;
  LazyQueue<Proposed> pending_, unapplied_;  // before and after their commit
  size_t pending_bytes_ = 0;
  uint64_t done_ = 0, applied_ = 0;
  std::multimap<uint64_t, Task> after_;
  uint64_t watched_batch_ = 0;  // done_ when stalled() last saw it move
  Instant watched_since_ = 0;
  uint64_t round_ = 0;         // the read round to ask for at the end of this turn; 0 = none
  uint64_t closed_round_ = 0;  // a batch was proposed behind it, so later reads need another one
  LazyQueue<Parcel> outbox_;
  // By node and session of a connection, the batch that its last one waits for.
  boost::unordered_flat_map<std::pair<uint64_t, uint64_t>, uint64_t> parked_reads_;
};

}  // namespace cairn::server
