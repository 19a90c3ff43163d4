// One replica of one range. The LogDriver replicates its log, and the LogApplier brings what is committed into the
// tablet. While it leads, it has a Leadership, which runs the commands.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "server/call/internal_commands.h"
#include "server/replica/commit/ack_gate.h"
#include "server/replica/commit/log_compactor.h"
#include "server/replica/log_applier.h"
#include "server/replica/range_status.h"
#include "server/replica/replica_cache.h"
#include "storage/tablet/stats.h"
#include "storage/tablet/write_pacer.h"

namespace cairn::server {

class FeedQueue;
class TransactionParticipant;

inline constexpr std::string_view kBusy = "BUSY too many commands wait for the disk";

// Thread safety: on the range loop.
class Replica final : private LogDriverOwner {
 public:
  using Options = ReplicaOptions;
  struct Backlog {
    uint64_t pending_bytes = 0;  // of effects proposed and not committed
    size_t long_scripts = 0, waiters = 0;
    bool writes_chunks = false;       // chunks of a long string are on their way into the log
    const FeedQueue* feed = nullptr;  // Null: the keyspace has never had a feed.
  };

  Replica(ReplicaHost& host, RangeId range, ReplicaId id, std::string_view descriptor,
          std::unique_ptr<consensus::ReplicatedLog> core, storage::Tablet& tablet, const Options& options);
  ~Replica() override;

  RangeId range() const { return state_.range; }
  ReplicaId id() const { return state_.id; }
  const sharding::RangeDescriptor& shape() const { return state_.shape; }  // as of applied()
  bool blank() const { return applier_.blank(); }
  KeyspaceId keyspace() const { return shape().keyspace_id; }
  const consensus::ReplicatedLog& core() const { return log_.core(); }
  Instant next_deadline() const { return log_.next_deadline(); }
  storage::Tablet& tablet() { return state_.tablet; }
  LogDriver& log_driver() { return log_; }
  LogCompactor& log_compactor() { return compactor_; }
  LogApplier& applier() { return applier_; }
  const LogApplier& applier() const { return applier_; }
  storage::WritePacer& pacer() { return pacer_; }  // the host's: by what followers say
  // Its log is its own, and it leads that (server/ranges/convergent).
  bool convergent() const { return state_.convergent(); }
  void set_gate(const AckGate& gate);
  Retention retention() const { return state_.retention; }
  void set_retention(Retention retention) {
    state_.retention = retention;
    state_.due_keys.choose_expiry_method();
  }
  void inherit_clock_jumps(const Replica& parent) { state_.clock.inherit_jumps(parent.state_.clock); }
  ReplicaCache cache() { return {state_, leadership_.get()}; }
  // Accepts commands: leader, own term durable, own-term no-op applied, no transfer under way.
  bool leads() const;
  bool is_elected() const { return leadership_ != nullptr; }  // It may not lead yet.
  LogIndex applied() const;
  RangeStatus status() const;
  Backlog backlog() const;  // a follower has none
  // What replies wait for, for people who look for one that does not come.
  std::string waiting_text() const;

  // Requires leads(). True: the reply was appended to `reply`. False: it is delivered to call.target later, exactly
  // once.
  bool execute(const CommandCall& call, RespWriter& reply);
  // A forwarded write that wants a receipt may run. `floor`: see WriteReceipts::admit().
  bool admits(const ReplyTarget& target, Term term, uint64_t floor) {
    return term == core().term() && state_.write_receipts.admit(target.node, target.id, floor);
  }
  bool may_read_at_once() const { return state_.may_read_at_once(); }
  // Of a command that only reads. Requires leads(). True: the reply, which had nothing to wait for, was appended.
  // False: nothing was, and the command leaves no trace.
  bool read_at_once(const CommandCall& call, RespWriter& reply);
  // Effects of the node's own making (system range). `target` gets "+OK\r\n" on commit. Requires leads().
  void write(const std::function<void(RowView&)>& effects, const ReplyTarget& target);

  // Any input for the core; the output is carried out before this returns.
  void step(const consensus::Input& input);
  void receive(NodeId from, consensus::Message message);
  // Proposes what was evaluated, unless it shall `gather` more, and asks for the read round that this turn needs.
  void end_turn(bool gather);
  bool has_unproposed() const;
  Leadership* leadership() { return leadership_.get(); }  // Null on a follower.

  // Deletes at most `keys_max` keys that have expired, if this replica leads. True: there may be more. Cheap if none
  // has.
  bool expire_due(size_t keys_max);
  TransactionParticipant* participant();  // in transactions across ranges; null: it does not lead
  // Null: the replica does not lead. What the caller writes with it is proposed at the end of the turn.
  FeedQueue* feed_queue();
  void dismiss_waiters(NodeId node);  // the blocked clients and the transactions of a node that is lost
  void tick();                        // ends waits that were not renewed, and scripts that have run for too long
  // Runs the writes that waited for memory. Cheap if there are none.
  void resume_held();

  bool writable() const;  // false: what is in memory cannot be written to the disk
  // Returns why the range has no space for a write that cannot wait or be undone, or kNone.
  StorageRefusal refusal_of_write(uint64_t bytes) const;
  // The disks of so many other copies are full that no write would be committed: they are refused.
  void set_copies_full(bool full) { state_.copies_full = full; }

  // Their commands that wait for memory, or behind one that does, are answered with kClientClosed and never run. Of
  // those that are gone, neither is anything else that has not begun.
  void withdraw(const ClosedClients& clients);
  // Effects were proposed, and none were committed for `limit`. To be asked several times within that time.
  bool stalled(Duration limit);
  // Answers what waits for such effects, hands on everything else, and takes no commands until they are committed.
  void give_up_pending();

  // When the clock was asked for the newest reply that execute() gave at once.
  Instant served_at() const { return state_.served_at; }
  // Of the host: it will end the turn of this replica. Returns what was set before.
  bool set_touched(bool touched) { return std::exchange(touched_, touched); }

  // Orders of group 0. The leader takes the next step of the order in `row`, if one is due.
  void pursue(const sharding::RangeDescriptor& row);
  bool has_carried_out(const sharding::RangeDescriptor& row) const;
  LoadSample& load() { return state_.load; }
  bool idle() const;  // tick(), stalled(), resume_held() and expire_due() would find nothing to do

  // Answers every waiting command and leads never again: shutdown, or the replica is going away.
  void abandon();

 private:
  // LogDriverOwner
  void core_changed() override;
  void committed(const std::vector<consensus::Entry>& entries) override { applier_.committed(entries); }
  void read_ready(const consensus::ReadReady& ready) override;

  void end_leadership();

  ReplicaState state_;
  LogDriver log_;
  std::unique_ptr<Leadership> leadership_;  // null on a follower
  // A reply may end a leadership whose functions are on the stack. So only the next tick destroys it.
  std::vector<std::unique_ptr<Leadership>> ended_;
  LogApplier applier_;
  LogCompactor compactor_{log_, state_.tablet, state_.options};
  storage::WritePacer pacer_{kMillisecond};
  bool touched_ = false;
  bool abandoned_ = false;
};

// The keys of the call lie within the bounds of the replica. Replica::execute() refuses any other call with kReshaped.
bool is_within_bounds(const Replica& replica, const CommandCall& call);

// The term that the replica may confirm to a leader. None: it may have forgotten votes, or has no leader but itself.
inline std::optional<Term> witnessed_term(const Replica& replica) {
  const bool is_trusted = !replica.core().suspect() && !replica.convergent() && !replica.blank();
  return is_trusted ? std::optional(replica.core().term()) : std::nullopt;
}

bool leads_alone(const Replica& replica);  // It leads its range, and is the only voter.

}  // namespace cairn::server
