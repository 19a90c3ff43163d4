// One replica of one range. The LogDriver replicates its log, and the LogApplier brings what is committed into the
// tablet. While it leads, it has a Leadership, which runs the commands.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "server/call/internal_commands.h"
#include "server/replica/commit/ack_gate.h"
#include "server/replica/log_applier.h"
#include "storage/tablet/stats.h"
#include "storage/tablet/write_pacer.h"

namespace cairn::server {

class TransactionParticipant;

inline constexpr std::string_view kBusy = "BUSY too many commands wait for the disk";

// Thread safety: on the range loop.
class Replica final : private LogDriverOwner {
 public:
  using Options = ReplicaOptions;
  struct Backlog {
    uint64_t pending_bytes = 0;  // The bytes of writes that are proposed and not committed.
    size_t long_scripts = 0, waiters = 0;
    bool writes_chunks = false;  // chunks of a long string are on their way into the log
  };

  Replica(ReplicaHost& host, RangeId range, ReplicaId id, std::string_view descriptor,
          std::unique_ptr<consensus::ReplicatedLog> core, storage::Tablet& tablet, const Options& options);
  ~Replica() override;

  RangeId range() const { return state_.range; }
  ReplicaId id() const { return state_.id; }
  // Returns the range's descriptor as of the newest applied entry.
  const sharding::RangeDescriptor& shape() const { return state_.shape; }
  bool blank() const { return applier_.blank(); }
  KeyspaceId keyspace() const { return shape().keyspace_id; }
  const consensus::ReplicatedLog& core() const { return log_.core(); }
  const consensus::EventRing& events() const { return log_.events(); }
  void record(const consensus::ProtocolEvent& event, uint64_t count) { log_.record(event, count); }
  Instant next_deadline() const { return log_.next_deadline(); }
  storage::Tablet& tablet() { return state_.tablet; }
  LogApplier& applier() { return applier_; }
  const LogApplier& applier() const { return applier_; }
  // The host uses this to slow writes down when followers report that they cannot keep up.
  storage::WritePacer& pacer() { return pacer_; }
  // Whether the range is convergent: each replica then has its own log and leads it (server/cluster/convergent).
  bool convergent() const { return state_.convergent(); }
  void set_gate(const AckGate& gate);
  Retention retention() const { return state_.retention; }
  void set_retention(Retention retention) { state_.retention = retention; }
  // Whether the replica accepts commands: it is the leader, its term is durable, the first entry of that term is
  // applied, and no transfer of leadership is under way.
  bool leads() const;
  // Whether the replica has won its election. It may not accept commands yet; leads() tells that.
  bool is_elected() const { return leadership_ != nullptr; }
  LogIndex applied() const;
  RangeStatus status() const;
  Backlog backlog() const;  // Returns the leader's unfinished work. On a follower it is empty.
  // Describes what the waiting commands wait for, to help diagnose a reply that does not come.
  std::string waiting_text() const;

  // Runs a command. Requires leads(). True: the reply was appended to `reply`. False: it is delivered to call.target
  // later, exactly once.
  bool execute(const CommandCall& call, RespWriter& reply);
  // Whether a forwarded write, whose reply is to be recorded for retries, may run. `floor` says that the sender needs
  // no reply of a lower request.
  bool admits(const ReplyTarget& target, Term term, uint64_t floor) {
    return term == core().term() && state_.write_receipts.admit(target.node, target.id, floor);
  }
  // Tries to answer a read-only command without waiting. Requires leads(). True: the reply was appended. False: nothing
  // was appended, and the command has left no trace.
  bool read_at_once(const CommandCall& call, RespWriter& reply);
  // Writes rows for the node itself, not for a client, as in the system range. `target` gets "+OK\r\n" on commit.
  // Requires leads().
  void write(const std::function<void(RowView&)>& effects, const ReplyTarget& target);

  // Gives the consensus core an input, and carries out its output before returning.
  void step(const consensus::Input& input);
  void receive(NodeId from, consensus::Message message);
  // Runs at the end of an event loop iteration. It proposes the new writes, unless it shall `gather` more, and asks a
  // majority to confirm this leadership if reads wait for that.
  void end_turn(bool gather);
  bool has_unproposed() const;
  // Reports that everything below `position` of the shared log is durable.
  void log_durable(LogPosition position) { log_.durable(position); }

  // Deletes at most `keys_max` keys that have expired, if this replica leads. True: there may be more. The call is
  // cheap if no key has expired.
  bool expire_due(size_t keys_max);
  // Returns this range's side of transactions across ranges, or null if the replica does not lead.
  TransactionParticipant* participant();
  // Drops the blocked clients and the unprepared transactions of a node that is lost.
  void dismiss_waiters(NodeId node);
  void tick();  // ends waits that were not renewed, and scripts that have run for too long
  // Runs the writes that waited for memory. Cheap if there are none.
  void resume_held();

  bool writable() const;  // false: what is in memory cannot be written to the disk
  // `full` says that so many other replicas have a full disk that no write could commit. Writes are then refused.
  void set_copies_full(bool full) { state_.copies_full = full; }

  // Cancels commands of clients that have closed their connections. Those that wait for memory, or behind one that
  // does, get kClientClosed and never run. If a client is gone entirely, so do all its commands that have written
  // nothing.
  void withdraw(const ClosedClients& clients);
  // Whether writes are proposed, and none has committed for `limit`. Call it several times within that time.
  bool stalled(Duration limit);
  // Stops waiting for writes that do not commit. It answers the commands that depend on them, hands the others on, and
  // takes no commands until those writes are committed.
  void give_up_pending();

  // Returns the clock reading that was taken for the newest reply that execute() gave at once.
  Instant served_at() const { return state_.served_at; }
  // The host notes here that it will call end_turn() in this event loop iteration. Returns the previous value.
  bool set_touched(bool touched) { return std::exchange(touched_, touched); }

  // Drops log entries that are no longer needed. Call it after a flush of the tablet, or with `force` when the log
  // needs room.
  void compact_log(bool force);
  // Set this while a follower receives a snapshot, so that the log keeps the entries that the follower will need next.
  void set_keeps_log(bool keeps) { keeps_log_ = keeps; }
  // Reports that the tablet's files are damaged, but not the log. The replica serves nothing until a snapshot is
  // installed.
  void tablet_damaged() { step(consensus::Damaged{}); }

  // On the leader, takes the next step of the move, split or merge that is planned in the descriptor `row`, if one is
  // due.
  void pursue(const sharding::RangeDescriptor& row);
  bool has_carried_out(const sharding::RangeDescriptor& row) const;
  LoadSample& load() { return state_.load; }
  bool idle() const;  // tick(), stalled(), resume_held() and expire_due() would find nothing to do
  void rest() { log_.rest(); }

  // Answers every waiting command, and makes the replica never lead again. It is called at shutdown, or when the
  // replica is removed.
  void abandon();

 private:
  // LogDriverOwner
  void core_changed() override;
  void committed(const std::vector<consensus::Entry>& entries) override { applier_.committed(entries); }
  void read_ready(const consensus::ReadReady& ready) override;

  void end_leadership();
  void choose_to_tell();

  ReplicaState state_;
  LogDriver log_;
  std::unique_ptr<Leadership> leadership_;  // null on a follower
  // A reply may end a leadership whose functions are on the stack. So only the next tick destroys it.
  std::vector<std::unique_ptr<Leadership>> ended_;
  LogApplier applier_;
  storage::WritePacer pacer_{kMillisecond};
  AckGate rule_;
  bool touched_ = false;
  bool keeps_log_ = false;
  bool abandoned_ = false;
};

// Whether the keys of the call lie within the bounds of the replica. Replica::execute() refuses any other call with
// kReshaped.
bool is_within_bounds(const Replica& replica, const CommandCall& call);

}  // namespace cairn::server
