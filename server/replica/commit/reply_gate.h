// The one way out for replies that the leader of a range cannot give at once. Each is kept until its batch, its read
// round and its durability (ack_gate.h) are reached.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/lazy_queue.h"
#include "server/call/command_call.h"
#include "server/call/in_doubt_write.h"
#include "server/replica/commit/ack_gate.h"

namespace cairn::server {

struct ReplicaState;

// The commands that wait for a batch, until it commits: if it never does, the commands run elsewhere.
// They share a buffer, for nearly all of them are forgotten together. Thread safety: none.
class BatchCommands {
 public:
  // Counts from 1.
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
  // Once for each.
  OwnedCommand take(uint32_t number, const ReplyTarget& target) {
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
  static constexpr size_t kKeptMax = 64u << 10;  // each replica has one
  struct Entry {
    const CommandSpec* spec;
    KeyPlace place;
    uint8_t proto;
    bool shared;  // `at` is a place in long_, else in bytes_
    size_t at;
  };
  std::vector<Entry> entries_;
  std::vector<OwnedCommand> long_;
  std::string bytes_;
};

// Whoever receives a reply may send the next command at once, which may even end the leadership. Thread safety: on the
// range loop.
class ReplyGate {
 public:
  struct Reply {
    // Of a command that has written.
    Reply(const ReplyTarget& to, std::string bytes, uint64_t place)
        : target(to), text(std::move(bytes)), order(place), writes(true) {}
    Reply(const CommandCall& call, uint64_t place) : target(call.target), order(place), writes(true) {}
    // Of one that may run again.
    Reply(const CommandCall& call, std::string_view bytes, uint64_t place, uint64_t read_round)
        : target(call.target),
          text(bytes),
          order(place),
          round(read_round),
          retry(std::make_unique<OwnedCommand>(call)) {}

    ReplyTarget target;
    std::string text;
    uint64_t order = 0;      // of arrival
    uint64_t round = 0;      // also waits for this read round; 0: none
    uint64_t batch = 0;      // that was open when a command without effects ran: its commit proves the reply right
    bool writes = false;     // it needs the durability of a write
    bool only_read = false;  // It has a number and no effects.
    // To run elsewhere if leadership is lost: its number among the commands of its batch, or the command.
    uint32_t number = 0;
    std::unique_ptr<OwnedCommand> retry;
  };
  // A command that goes to the next leader.
  struct Unfinished {
    uint64_t order = 0;
    OwnedCommand command;
    std::optional<InDoubtWrite> doubt = {};  // none: it had no effect
    std::string reply = {};                  // if the entry in doubt commits
  };
  // What is left of the replies at the end of a leadership.
  struct Leftovers {
    std::vector<Unfinished> again;
    std::vector<Reply> done;
    std::vector<ReplyTarget> unknown;    // their writes may still commit, or may never get their copies
    std::vector<ReplyTarget> overtaken;  // they had no effect, but would now run behind later writes of their client
  };

  ReplyGate(const ReplicaState& replica, const AckGate& rule) : replica_(replica) { set_rule(rule); }

  void set_rule(const AckGate& rule);
  const AckGate& rule() const { return rule_; }
  // Some reply has had to wait for something else than its commit. Then open() and expire() have work.
  bool watchful() const { return watchful_; }
  void note_in_memory(NodeId follower, LogIndex index);

  // The effects of the command are in the open batch.
  void add_write(const CommandCall& call, std::string_view text, uint64_t order);
  // The command has no effects, and has seen those of `batch`, which is open or proposed. `open`: see Reply::batch.
  void add_read(const CommandCall& call, std::string_view text, uint64_t order, uint64_t batch, uint64_t open);
  // `batch` is open or proposed; 0: the reply waits only for its round.
  void add(Reply reply, uint64_t batch);
  // The reply tells of a write that is committed at `index` or before. It leaves with open().
  void add_committed(Reply reply, LogIndex index);
  // The effects of the batch that was just proposed are not in the overlay, so its reply also waits for applied().
  void add_long(const CommandCall& call, Reply reply);
  // True: a reply that has seen this uncommitted batch need not wait for it.
  bool may_show(uint64_t batch, Consistency level) const {
    return batch <= passed_batch_ && is_weak(rule_.mode_for(level, false));
  }

  // Each batch goes through these in turn.
  void proposed(uint64_t batch, LogIndex index, Instant now, Term term);  // `term`: see Batch
  void committed(Instant now);                                            // the oldest proposed one
  void applied(uint64_t batch);

  uint64_t done_round() const { return done_round_; }
  void confirm_round(uint64_t round) { done_round_ = std::max(done_round_, round); }
  void release_rounds(Instant now = 0);

  void open();    // lets out what has reached its durability
  void expire();  // answers the writes that have not reached it in time
  bool holds_writes() const { return !proposed_.empty() || !short_.empty(); }
  bool awaits_copies() const;                                  // some write needs more than its commit
  LogIndex answered_index() const { return answered_index_; }  // of the newest entry with a reply before its commit
  size_t rounds() const { return rounds_.size(); }

  // `same_term`: the core goes on leading, so committed writes stay until they have their copies.
  Leftovers end_leadership(bool same_term);
  void answer(Leftovers& left);  // and hands on those that run again

 private:
  using Connection = std::pair<NodeId, uint64_t>;
  struct Batch {
    uint64_t number = 0;
    LogIndex index = {};
    Instant since = 0;  // the time for its durability counts from then
    std::vector<Reply> replies = {};
    std::vector<Reply> after_applied = {};
    std::vector<std::pair<Connection, uint64_t>> answered = {};  // writes that have left, with their order
    size_t modes_reached = 0;                                    // at the last look
    Term term = {};  // that its entry names, so that a later leader can tell whether it has committed; 0: none
    BatchCommands commands = {};
  };

  static Connection connection_of(const ReplyTarget& target) { return {target.node, target.session()}; }
  void note_level(const ReplyTarget& target) { watchful_ = watchful_ || target.consistency != Consistency::kDefault; }
  Durability mode_of(const Reply& reply) const { return rule_.mode_for(reply.target.consistency, reply.writes); }
  bool has_reached(Durability mode, LogIndex index) const { return reach_.at(static_cast<size_t>(mode)) >= index; }
  bool is_short(const Reply& reply, LogIndex committed) const;
  Batch* waited_for(uint64_t batch);  // null: it is open
  template <class Test>
  static void take_out(Batch& batch, std::vector<Reply>& taken, Test leaves);
  void pass(Batch batch, Instant now = 0);
  void leave(Reply& reply, Instant now = 0);  // 0: the clock was not read
  static void own_commands(std::vector<Reply>& replies, BatchCommands& commands);
  void sort_out_uncommitted(Leftovers& left);
  static void sort_out_write(Reply& write, Batch& batch, Leftovers& left);
  void sort_out_overtaken(Reply& read, Leftovers& left);

  const ReplicaState& replica_;
  AckGate rule_;
  bool watchful_ = false;
  AckGate::Reach reach_ = {};  // at the last look; a core that no longer leads cannot tell
  std::map<NodeId, LogIndex> in_memory_;
  uint64_t passed_batch_ = 0;  // the newest one that has the durability of the keyspace
  LogIndex answered_index_;
  uint64_t done_round_ = 0;

  std::vector<Reply> open_;  // of the open batch
  BatchCommands commands_;   // of these
  BatchCommands spare_;      // the buffers of a committed batch
  size_t last_replies_ = 0;  // of the batch before: about as many will come
  LazyQueue<Batch> proposed_;
  LazyQueue<Batch> unapplied_;                     // committed
  LazyQueue<Batch> short_;                         // committed, and short of copies
  std::map<uint64_t, std::vector<Reply>> rounds_;  // these wait for nothing else
};

}  // namespace cairn::server
