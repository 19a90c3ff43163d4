// The one way out for replies that the leader of a range cannot give at once. A reply may wait for three things: the
// commit of a batch (the effects of one log entry), a read round (in which a majority confirms that this node still
// leads), and the copies that its durability demands (ack_gate.h).
//
// Invariant: every reply that enters leaves exactly once. It is delivered, or replaced by an error, or its command is
// handed on to the next leader.
// Invariant: batches are proposed and committed in the order of their numbers, without gaps.
//
// Example, with three replicas and the usual durability, a quorum:
// 1. Client A sends SET x 1. The effect joins the open batch 12, and hold_write_reply() keeps the "+OK".
// 2. Client B sends GET x, and sees the 1 that is not committed yet. So hold_read_reply() keeps that reply with batch
//    12 too.
// 3. Client C sends SET y 2 with the consistency ALL. The turn ends, and batch 12 is proposed as entry 340.
// 4. Two replicas have the entry on disk, so it commits, and the replies of A and B leave. The reply of C leaves when
//    the third replica has the entry. After 2 s without that, C gets INDETERMINATE.
// Had the leadership ended before step 4, the GET would run again at the next leader. Both SETs would be in doubt, and
// that leader would be asked whether entry 340 has committed.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/lazy_queue.h"
#include "server/call/command_call.h"
#include "server/call/in_doubt_write.h"
#include "server/replica/commit/ack_gate.h"

namespace cairn::server {

struct ReplicaState;

// Copies of the commands whose replies wait for one batch, so that they can run elsewhere if it never commits. They
// share a buffer, because nearly always they are all dropped together. Thread safety: none.
class RetryableCommands {
 public:
  // Returns the number of the command, which counts from 1.
  uint32_t add(const CommandCall& call) {
    const bool shared = OwnedCommand::shares(call);
    entries_.emplace_back(call.spec, call.place, call.proto, shared, shared ? long_.size() : bytes_.size());
    if (shared) {
      long_.emplace_back(call);
    } else {
      size_t bytes = varint_bytes(call.argv.size());
      for (const std::string_view argument : call.argv) bytes += written_bytes(argument);
      char* out = write_varint(extend(bytes_, bytes), call.argv.size());
      for (const std::string_view argument : call.argv) out = write_bytes(out, argument);
    }
    return static_cast<uint32_t>(entries_.size());
  }
  // Returns the command that add() has given this number. Each command may be taken only once.
  OwnedCommand take(uint32_t number, const ReplyTarget& target) {
    CAIRN_ASSERT(number >= 1 && number <= entries_.size());
    const Entry& entry = entries_[number - 1];
    if (entry.shared) return std::move(long_[entry.at]);
    Decoder in(std::string_view(bytes_).substr(entry.at));
    std::vector<std::string_view> argv(in.varint());
    for (std::string_view& argument : argv) argument = in.bytes();
    return OwnedCommand({entry.spec, argv, entry.place, entry.proto, target});
  }
  void clear() {
    entries_.clear();
    long_.clear();
    bytes_.clear();
    if (bytes_.capacity() <= kKeptMax && entries_.capacity() * sizeof(Entry) <= kKeptMax) return;
    std::string().swap(bytes_);
    std::vector<Entry>().swap(entries_);
  }

 private:
  // clear() frees larger buffers, because every leader keeps a spare one.
  static constexpr size_t kKeptMax = 64u << 10;
  struct Entry {
    const CommandSpec* spec;
    KeyPlace place;
    uint8_t proto;
    bool shared;  // True: `at` is an index into long_. False: it is an offset into bytes_.
    size_t at;
  };
  std::vector<Entry> entries_;
  std::vector<OwnedCommand> long_;
  std::string bytes_;
};

// Whoever receives a reply may send the next command inside that call, and that command may even end the leadership.
// Thread safety: on the range loop.
class ReplyGate {
 public:
  struct Reply {
    // Makes the reply of a command that has written. `place` is its order of arrival.
    Reply(const ReplyTarget& to, std::string bytes, uint64_t place)
        : target(to), text(std::move(bytes)), order(place), writes(true) {}
    Reply(const CommandCall& call, uint64_t place) : target(call.target), order(place), writes(true) {}
    // Makes the reply of a command that may safely run again, and keeps a copy of that command.
    Reply(const CommandCall& call, std::string_view bytes, uint64_t place, uint64_t read_round)
        : target(call.target),
          text(bytes),
          order(place),
          round(read_round),
          retry(std::make_unique<OwnedCommand>(call)) {}

    ReplyTarget target;
    std::string text;
    uint64_t order = 0;  // The command's number in the order of arrival.
    uint64_t round = 0;  // The check of leadership by a majority (read round) that the reply waits for, or 0.
    // The batch that was open when a command without effects ran. If that batch commits, the reply was right.
    uint64_t batch = 0;
    bool writes = false;     // The reply waits for the durability of a write.
    bool only_read = false;  // The command had no effects, and its copy is in the RetryableCommands.
    // The command's messages leave at the commit, and the connection's next message must not pass them. So no weak
    // durability lets the reply leave earlier.
    bool awaits_commit = false;
    // The number of the command in the RetryableCommands of its batch, or 0.
    uint32_t number = 0;
    std::unique_ptr<OwnedCommand> retry;        // A copy of the command, if it may safely run again at another leader.
    std::unique_ptr<MemoryReservation> memory;  // Counts a large `text` that waits for a read round.
  };
  // A command that goes to the next leader when a leadership ends.
  struct Unfinished {
    uint64_t order = 0;
    OwnedCommand command;
    // The entry whose fate decides the command. None: the command had no effect, and simply runs again.
    std::optional<InDoubtWrite> doubt = {};
    std::string reply = {};  // The client gets this reply if the entry in doubt has committed.
  };
  // The replies that still waited at the end of a leadership, sorted by what happens to them.
  struct Leftovers {
    std::vector<Unfinished> again;  // These commands go to the next leader.
    std::vector<Reply> done;        // These replies are known to be right, and are delivered.
    // These clients get INDETERMINATE: their writes may still commit, or may never reach enough replicas.
    std::vector<ReplyTarget> unknown;
    // These commands had no effect. They get an error, because a second run would come after later writes of their
    // client.
    std::vector<ReplyTarget> overtaken;
  };

  ReplyGate(const ReplicaState& replica, const AckGate& rule) : replica_(replica) { set_rule(rule); }

  void set_rule(const AckGate& rule);
  const AckGate& rule() const { return rule_; }
  // True once a durability or consistency other than the default was used. Only then do release_durable_writes() and
  // fail_timed_out_replies() have work.
  bool has_custom_durability() const { return watchful_; }
  void note_in_memory(NodeId follower, LogIndex index);  // The follower has the log up to `index` in memory.

  // Keeps the reply of a command whose effects are in the open batch.
  void hold_write_reply(const CommandCall& call, std::string_view text, uint64_t order, bool awaits_commit);
  // Keeps the reply of a command without effects that has seen the effects of `batch`, which is open or proposed.
  // `open_batch` is the number of the open batch.
  void hold_read_reply(const CommandCall& call, std::string_view text, uint64_t order, uint64_t batch,
                       uint64_t open_batch);
  // Keeps a reply until `batch`, which is open or proposed, commits. With batch 0 it waits only until a majority
  // confirms this leadership.
  void add(Reply reply, uint64_t batch);
  // Keeps a reply that tells of a write that is committed at `index` or before. release_durable_writes() lets the reply
  // leave.
  void hold_reply_until_durable(Reply reply, LogIndex index);
  // Keeps the reply of a long command whose batch was just proposed. Other commands cannot read its writes until they
  // are applied, so the reply also waits for on_batch_applied().
  void hold_until_applied(const CommandCall& call, Reply reply);
  // True: the durability is so weak that a read which has seen this uncommitted batch need not wait for its commit.
  bool may_show(uint64_t batch, Consistency level) const {
    return batch <= passed_batch_ && is_weak(rule_.required_durability(level, false));
  }

  // The open batch has become the log entry `index`. `term` is described at Batch::term.
  void on_batch_proposed(uint64_t batch, LogIndex index, Instant now, Term term);
  void on_batch_committed(Instant now);   // The oldest proposed batch has committed.
  void on_batch_applied(uint64_t batch);  // The tablet has all effects of the batch.

  uint64_t done_round() const { return done_round_; }
  void confirm_round(uint64_t round) { done_round_ = std::max(done_round_, round); }
  // Delivers the replies for which a majority has confirmed this leadership.
  void release_confirmed_reads(Instant now = 0);

  void release_durable_writes();  // Delivers the replies that have reached their durability.
  void fail_timed_out_replies();  // Answers with an error the writes that have not reached their durability in time.
  bool holds_writes() const { return !proposed_.empty() || !short_.empty(); }
  bool awaits_more_replicas() const;  // True: some write needs more replicas than its commit does.
  // The newest entry that a reply or a read may have shown. With a weak durability it may not be committed yet.
  LogIndex answered_index() const { return answered_index_; }
  size_t rounds() const { return rounds_.size(); }

  // Takes the waiting replies out of the gate. With `same_term` this node continues leading, so the replies of
  // committed writes stay until those have their copies.
  Leftovers take_replies_at_leadership_end(bool same_term);
  // Hands on the commands that run again, and then answers all others.
  void reroute_or_fail_leftovers(Leftovers& leftovers);

 private:
  using Connection = std::pair<NodeId, uint64_t>;
  struct Batch {
    uint64_t number = 0;
    LogIndex index = {};
    Instant since = 0;  // The time limit for the durability counts from this moment.
    std::vector<Reply> replies = {};
    std::vector<Reply> after_applied = {};  // The reply of a long command, which also waits for on_batch_applied().
    // The writes whose replies have left before the commit: their connections and their order of arrival.
    std::vector<std::pair<Connection, uint64_t>> answered = {};
    // How many durability modes the batch had reached when release_durable_writes() last looked.
    size_t modes_reached = 0;
    // The term that is written into the entry, by which a later leader can tell whether it has committed. 0: the entry
    // names no term.
    Term term = {};
    RetryableCommands commands = {};
  };

  static Connection connection_of(const ReplyTarget& target) { return {target.node, target.session()}; }
  void note_consistency(const ReplyTarget& target) {
    watchful_ = watchful_ || target.consistency != Consistency::kDefault;
  }
  Durability mode_of(const Reply& reply) const {
    return rule_.required_durability(reply.target.consistency, reply.writes);
  }
  bool has_reached(Durability mode, LogIndex index) const { return reach_.at(static_cast<size_t>(mode)) >= index; }
  bool needs_more_replica_acks(const Reply& reply, LogIndex committed) const;
  // Returns the proposed batch with this number. Null: the batch is still open.
  Batch* find_proposed_batch(uint64_t batch);
  template <class Test>
  static void extract_replies_if(Batch& batch, std::vector<Reply>& taken, Test should_extract);
  void release_committed_replies(Batch batch, Instant now = 0);
  // `now` is 0 if the caller has not read the clock.
  void send_once_leadership_confirmed(Reply& reply, Instant now = 0);
  static void copy_commands_into_replies(std::vector<Reply>& replies, RetryableCommands& commands);
  void classify_as_retry_or_unknown(Leftovers& leftovers);
  static void classify_in_doubt_write(Reply& write, Batch& batch, Leftovers& leftovers);
  void classify_overtaken_read(Reply& read, Leftovers& leftovers);

  const ReplicaState& replica_;
  AckGate rule_;
  bool watchful_ = false;
  // For each durability mode, the last log entry known to have reached it. It is kept here because the consensus core
  // cannot tell once it no longer leads.
  AckGate::Reach reach_ = {};
  std::map<NodeId, LogIndex> in_memory_;  // How far each follower has the log in memory.
  uint64_t passed_batch_ = 0;             // The newest batch that has reached the durability of the keyspace.
  LogIndex answered_index_;
  uint64_t done_round_ = 0;

  std::vector<Reply> open_;     // The replies that wait for the open batch.
  RetryableCommands commands_;  // The commands of the replies in open_.
  RetryableCommands spare_;     // The emptied buffers of a committed batch, for the next batch.
  size_t last_replies_ = 0;     // How many replies the previous batch had. open_ reserves room for as many.
  LazyQueue<Batch> proposed_;
  LazyQueue<Batch> unapplied_;  // Committed batches whose reply waits for on_batch_applied().
  LazyQueue<Batch> short_;      // Committed batches whose replies wait for more replicas.
  // The replies that wait only for a check of leadership (read round), by the number of that check.
  std::map<uint64_t, std::vector<Reply>> rounds_;
};

}  // namespace cairn::server
