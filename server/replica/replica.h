// One replica of one range. It joins three parts: CommandQueues says which command runs, the Evaluator turns it into
// effects, and the LogDriver replicates them. The ReplyGate keeps each reply until it may leave.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/executor.h"
#include "base/lazy_queue.h"
#include "base/metrics.h"
#include "base/result.h"
#include "base/types.h"
#include "consensus/replicated_log.h"
#include "server/call/command_call.h"
#include "server/call/internal_commands.h"
#include "server/replica/commit/ack_gate.h"
#include "server/replica/commit/load_sample.h"
#include "server/replica/commit/log_driver.h"
#include "server/replica/commit/outbox.h"
#include "server/replica/commit/range_clock.h"
#include "server/replica/commit/replica_host.h"
#include "server/replica/commit/reply_gate.h"
#include "server/replica/commit/shape_entry.h"
#include "server/replica/evaluation/bulk_rows.h"
#include "server/replica/evaluation/evaluator.h"
#include "server/replica/evaluation/replica_options.h"
#include "server/replica/waiting/command_queues.h"
#include "server/replica/waiting/long_scripts.h"
#include "server/replica/waiting/receipts.h"
#include "server/replica/waiting/waiters.h"
#include "sharding/range_descriptor.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/stats.h"
#include "storage/tablet/write_pacer.h"

namespace cairn::storage {
class Tablet;
}  // namespace cairn::storage

namespace cairn::server {

inline constexpr std::string_view kBusy = "BUSY too many commands wait for the disk";

// Thread safety: on the range loop.
class Replica final : private LogDriverOwner {
 public:
  using Options = ReplicaOptions;

  Replica(ReplicaHost& host, RangeId range, ReplicaId id, std::string_view descriptor,
          std::unique_ptr<consensus::ReplicatedLog> core, storage::Tablet& tablet, const Options& options);
  ~Replica() override;

  RangeId range() const { return range_; }
  ReplicaId id() const { return id_; }
  const sharding::RangeDescriptor& shape() const { return bounds_; }  // as of applied()
  // It has come late to its range, and waits for a snapshot. Its shape is the row that it was made from.
  bool blank() const { return blank_; }
  KeyspaceId keyspace() const { return bounds_.keyspace_id; }
  const consensus::ReplicatedLog& core() const { return log_.core(); }
  Instant next_deadline() const { return log_.next_deadline(); }
  storage::Tablet& tablet() { return tablet_; }
  storage::WritePacer& pacer() { return pacer_; }  // the host's: by what followers say
  // Its log is its own, and it leads that (server/cluster/convergent).
  bool convergent() const { return consensus::is_convergent(keyspace()); }
  void set_gate(const AckGate& gate);
  // Accepts commands: leader, own term durable, own-term no-op applied, no transfer under way.
  bool leads() const { return !closing_ && !transfer_ && !frozen() && directs(); }
  // What the tablet holds is a prefix of what is committed, and whole: it may be shown to whoever knows that it is new
  // enough.
  bool may_follow() const {
    return !changes_tablet() && !blank_ && parts_applied_ == 0 && !core().suspect() && !core().damaged();
  }
  LogIndex applied() const override;
  RangeStatus status() const;
  // What replies wait for, for people who look for one that does not come.
  std::string waiting_text() const;

  // Requires leads(). True: the reply was appended to `reply`. False: it is delivered to call.target later, exactly
  // once.
  bool execute(const CommandCall& call, RespWriter& reply);
  // Of a command that only reads. Requires leads(). True: the reply, which had nothing to wait for, was appended.
  // False: nothing was, and the command leaves no trace.
  bool read_at_once(const CommandCall& call, RespWriter& reply);
  // Effects of the node's own making (system range). `target` gets "+OK\r\n" on commit. Requires leads().
  void write(const std::function<void(RowView&)>& effects, const ReplyTarget& target);

  // Any input for the core; the output is carried out before this returns.
  void step(const consensus::Input& input);
  void receive(NodeId from, consensus::Message message) {
    if (const auto* said = std::get_if<consensus::InMemory>(&message)) return note_in_memory(from, *said);
    if (!installing_) step(consensus::Received{from, std::move(message)});  // what is lost is sent again
  }
  // Proposes what was evaluated, unless it shall `gather` more, and asks for the read round that this turn needs.
  void end_turn(bool gather);
  bool has_unproposed() const { return leading_ && !evaluator_.batch().empty(); }
  // Everything below `position` of the shared log is durable.
  void log_durable(LogPosition position);
  uint64_t pending_bytes() const { return pending_bytes_; }  // of effects proposed and not committed

  // Deletes at most `keys_max` keys that have expired, if this replica leads. True: there may be more. Cheap if none
  // has.
  bool expire_due(size_t keys_max);

  void dismiss_waiters(NodeId node);  // the blocked clients of a node that is lost
  void tick();                        // ends waits that were not renewed, and scripts that have run for too long
  size_t long_scripts() const { return long_scripts_.size(); }
  size_t waiters() const { return waiters_.size(); }

  // Chunks of a long string are on their way into the log.
  bool writes_chunks() const { return !chunking_.empty() || chunks_pending_ > 0; }

  // Runs the writes that waited for memory. Cheap if there are none.
  void resume_held();

  bool writable() const;  // false: what is in memory cannot be written to the disk
  // The disks of so many other copies are full that no write would be committed: they are refused.
  void set_copies_full(bool full) { copies_full_ = full; }

  // replica_withdraw.cc
  // Their commands that wait for memory, or behind one that does, are answered with kClientClosed and never run. Of
  // those that are gone, neither is anything else that has not begun.
  void withdraw(const ClosedClients& clients);
  // Effects were proposed, and none were committed for `limit`. To be asked several times within that time.
  bool stalled(Duration limit);
  // Answers what waits for such effects, hands on everything else, and takes no commands until they are committed.
  void give_up_pending();

  // When the clock was asked for the newest reply that execute() gave at once.
  Instant served_at() const { return served_at_; }
  // Of the host: it will end the turn of this replica. Returns what was set before.
  bool set_touched(bool touched) { return std::exchange(touched_, touched); }

  // The tablet's flushed position moved, or the log wants room (`force`).
  void compact_log(bool force);
  // A follower receives a snapshot, and will need what is written meanwhile.
  void set_keeps_log(bool keeps) { keeps_log_ = keeps; }
  // The tablet's files are damaged, the log is not: serves nothing until a snapshot is installed.
  void tablet_damaged() { step(consensus::Damaged{}); }

  // Snapshot installation: between begin and end the core hears nothing.
  bool may_install(const storage::AppliedPosition& position) const;
  void begin_install() { installing_ = true; }
  void end_install(bool ok, const storage::AppliedPosition& position, const std::string& configuration);

  // Orders of group 0 (replica_orders.cc). The leader takes the next step of the order in `row`, if one is due.
  void pursue(const sharding::RangeDescriptor& row);
  bool has_carried_out(const sharding::RangeDescriptor& row) const;
  // Between the two it applies nothing. The tablet may have another state afterwards.
  void begin_reshape() { reshaping_ = true; }
  void end_reshape();
  bool changes_tablet() const { return installing_ || reshaping_; }
  bool sound() const { return !blank_ && !skipped_ && !core().damaged(); }  // its rows are those of applied()
  LoadSample& load() { return load_; }
  bool idle() const;  // tick(), stalled(), resume_held() and expire_due() would find nothing to do
  void rest() { log_.rest(); }

  // Answers every waiting command and forgets pending effects: shutdown, or the replica is going away.
  void abandon();

 private:
  struct PendingBatch {
    uint64_t number = 0;
    LogIndex index;
    Instant proposed_at = 0;
    size_t bytes = 0;
    uint64_t round = 0;  // the newest read round before it; its commit confirms that too
  };
  // It waits for the writes that still need copies, for the next leader could not answer them.
  struct WaitingTransfer {
    consensus::Transfer input;
    Instant at_last = 0;
  };

  // Orders (replica_orders.cc)
  bool directs() const { return core().may_propose() && !installing_ && applied() >= leads_from_; }
  bool frozen() const { return bounds_.order.kind == sharding::RangeOrder::Kind::kFreeze; }
  void move_on();
  void prepare_split();
  void flush_for_split();
  void close_and_propose(const ShapeEntry& entry);
  void propose_shape(const ShapeEntry& entry);
  bool apply_shape(const consensus::Entry& entry, const storage::AppliedPosition& position);
  void follow_state();

  // Evaluation (replica_evaluate.cc)
  std::optional<bool> execute_inner(const CommandCall& call, RespWriter& reply);
  void begin_turn();
  bool evaluate(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  Evaluation run_evaluator(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  bool conclude(const CommandCall& call, RespWriter& reply, size_t reply_start, const Evaluation& result,
                WaitingCommand* waiting);
  size_t open_bytes() const { return evaluator_.batch().bytes().size() + receipts_.open_bytes(); }
  void expire_overdue(WaitingCommand& waiting, std::string_view meta_key);
  void park_write(const CommandCall& call, RespWriter& reply, size_t reply_start, uint64_t order);
  bool settle_read(const CommandCall& call, RespWriter& reply, size_t reply_start, uint64_t order, uint64_t seen_batch,
                   Notices notices = {});
  void count_keys(const CommandCall& call);
  void after_batch(uint64_t batch, Task task);
  uint64_t newest_batch() const;  // the newest one with effects, proposed or not; 0 = all applied

  // Commands that wait (replica_waiting.cc)
  WaitingCommand* enqueue(const CommandCall& call);
  bool is_void(const WaitingCommand& waiting) const;
  bool bring_up_to_date(WaitingCommand& waiting);
  void start_fetch(WaitingCommand& waiting);
  void fetch(uint64_t id, storage::FetchRequest request);
  void fetch_done(uint64_t id, std::vector<std::string> row_keys, const std::vector<storage::RowPage>& pages,
                  Result<storage::FetchResult> result);
  void fetch_failed(WaitingCommand& waiting, const Error& error);
  static std::string read_error_reply(const Error& error);
  void run_waiting(uint64_t id);
  void run_ready();
  void run_one(WaitingCommand& waiting);
  void go_on_later();
  bool can_store() const { return host_.has_room() && writable() && !copies_full_; }
  std::string_view no_room_error() const;  // while it cannot
  void refuse_for_room(WaitingCommand& waiting);
  // A write that takes memory, and there is none; or a large one while others are on their way.
  bool must_hold(const CommandCall& call);
  // More is proposed and not committed than the log takes beside another batch: writes wait.
  bool log_is_full() const {
    return !detached_ready_.empty() || !core().has_room(open_bytes() + options_.batch_bytes_max);
  }
  void resume_behind();
  void finish_waiting(WaitingCommand& waiting);
  void answer_waiting(WaitingCommand& waiting, std::string_view reply);

  // Long commands (replica_detached.cc)
  bool is_detached(const CommandCall& call) const;
  void detach(WaitingCommand& waiting);
  void start_detached(WaitingCommand& waiting);
  void read_freely(WaitingCommand& waiting);
  void step_detached(WaitingCommand& waiting);
  void detached_stepped(WaitingCommand& waiting);
  void discard_detached(WaitingCommand& waiting);
  void start_again(WaitingCommand& waiting);
  void propose_detached();
  bool propose_detached(WaitingCommand& waiting);
  // `task` runs with the waiting command, if there still is one.
  std::move_only_function<void()> with_waiting(uint64_t id, void (Replica::*task)(WaitingCommand&));

  // Bulk rows (replica_bulk.cc)
  void serve_bulk();
  void propose_piece(WaitingCommand& waiting);
  void sweep_bulk();
  void load_open_prefixes();

  // Blocking commands (replica_blocking.cc)
  bool evaluate_attempt(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  bool evaluate_wake(const CommandCall& call, const Attempt& wake, WaitingCommand* waiting);
  void repeat_receipt(const CommandCall& call, const Receipt& receipt);
  bool add_waiter(const CommandCall& call, const Attempt& attempt, bool look, RespWriter& reply);
  void serve_waiters();
  void answer_dismissed();

  // Scripts (replica_scripts.cc)
  bool claim_keys(WaitingCommand& waiting, const KeyNames& keys);
  void run_again_later(WaitingCommand& waiting);
  void start_again_when_applied(WaitingCommand& waiting);
  bool validate_script(WaitingCommand& waiting);
  size_t end_scripts(Instant begun_by, std::string_view reply);
  bool kill_scripts(RespWriter& reply);
  void watch_scripts();

  // Notices (replica_notices.cc)
  void note_effects(const ReplyTarget& target, std::string_view operations, Notices notices);
  void release_notices();

  // Long strings (replica_chunks.cc)
  void start_chunks(WaitingCommand& waiting);
  void serve_chunks();
  void propose_chunks(WaitingCommand& waiting);
  void discard_chunks(WaitingCommand& waiting);

  // Durability (replica_gate.cc)
  void choose_to_tell();
  void note_in_memory(NodeId follower, const consensus::InMemory& said);
  bool puts_off(const consensus::Transfer& transfer);
  void open_gate();

  // Commit (replica.cc, replica_apply.cc)
  void propose_batch();
  // False: the payload certainly is not in the log. `of_long`: the reply of the long command whose effects it is.
  bool propose(std::string payload, std::optional<ReplyGate::Reply> of_long = {});
  void proposal_refused();
  // The log has no room yet. Or it would refuse, as during a transfer, and that would leave pending writes in doubt.
  bool awaits_commits(size_t bytes) const { return core().may_propose() ? !core().has_room(bytes) : !pending_.empty(); }
  // LogDriverOwner
  void core_changed() override;
  void committed(const std::vector<consensus::Entry>& entries) override;
  void read_ready(const consensus::ReadReady& ready) override;
  void need_snapshot(const consensus::NeedSnapshot& need) override { host_.need_snapshot(*this, need); }
  void happened(const consensus::Event& event) override { host_.event(*this, event); }
  void await_log() override { host_.await_log(*this); }

  void apply_later();
  void apply_some();
  bool apply_part(const consensus::Entry& entry, size_t& operations_left);
  void batch_committed();  // the oldest pending one
  void batch_applied(uint64_t batch);
  void lose_leadership(bool same_term = false);

  ReplicaHost& host_;
  const RangeId range_;
  const ReplicaId id_;
  sharding::RangeDescriptor bounds_;
  storage::Tablet& tablet_;
  LogDriver log_;
  storage::WritePacer pacer_{kMillisecond};
  const Options options_;
  const std::shared_ptr<const Audience> audience_;

  bool touched_ = false;
  Instant served_at_ = 0;
  bool installing_ = false;
  LazyQueue<consensus::Entry> unapplied_;  // committed; a large one is applied in parts, and others wait behind it
  size_t parts_applied_ = 0;               // operations of the first one
  size_t part_place_ = 0;                  // bytes of its payload that they take
  bool applying_later_ = false;
  bool blank_ = false;
  bool reshaping_ = false;
  bool skipped_ = false;    // an entry could not be applied
  LogIndex shape_index_;    // of the newest shape entry that was applied in this life
  Instant reshape_at_ = 0;  // not before, after a failure
  LoadSample load_;

  // While leading
  bool leading_ = false;  // role at the last look
  Term leading_term_;
  uint64_t leadership_ = 0;  // counts times of leading; stale callbacks are recognised by it
  LogIndex leads_from_;      // entries whose effects are no longer known in advance end here
  bool closing_ = false;     // it takes no commands, because it is about to split or freeze
  LogIndex shape_proposed_;
  uint32_t preparations_ = 0;  // of the next split
  Instant next_move_at_ = 0;
  Evaluator evaluator_;
  bool evaluator_leads_ = false;  // it has begun this leadership
  uint64_t done_batch_ = 0;       // newest committed batch
  uint64_t applied_batch_ = 0;
  uint64_t turn_ms_ = 0;    // evaluation time of this turn; 0 = no evaluation yet
  bool turn_over_ = false;  // turn_ms_ is that of an earlier turn, whose effects are still in the open batch
  RangeClock clock_;
  bool keeps_log_ = false;
  bool copies_full_ = false;
  LazyQueue<PendingBatch> pending_;
  size_t pending_bytes_ = 0;
  LazyQueue<PendingBatch> unapplied_batches_;  // committed
  std::multimap<uint64_t, Task> after_batch_;  // run once that batch is applied
  uint64_t next_order_ = 1;
  uint64_t watched_batch_ = 0;  // done_batch_ when stalled() last saw it move
  Instant watched_since_ = 0;
  uint64_t round_ = 0;  // the read round to ask for at the end of this turn; 0 = none
  uint64_t last_round_ = 0;
  uint64_t closed_round_ = 0;  // a batch was proposed behind it, so later reads need another one
  ReplyGate gate_;
  std::optional<WaitingTransfer> transfer_;

  LazyQueue<uint64_t> chunking_;       // ids of waiting commands whose strings are being proposed, one after another
  std::vector<uint64_t> chunks_done_;  // those whose strings are committed
  uint64_t chunks_pending_ = 0;        // bytes proposed and not committed
  OpenChunks open_chunks_;

  std::vector<std::string> due_keys_;  // meta rows, for expire_due()
  CommandQueues queues_;
  LazyQueue<uint64_t> detached_ready_;  // ids of commands whose effects are to be proposed
  LazyQueue<uint64_t> bulk_ready_;      // and of those with a piece of bulk rows
  OpenPrefixes open_prefixes_;
  bool loading_prefixes_ = false;
  size_t free_reads_ = 0;
  Receipts receipts_;
  Waiters waiters_;
  bool serving_waiters_ = false;
  const WaitingCommand* evaluating_ = nullptr;  // null also for a command that has not had to wait
  LongScripts long_scripts_;
  Outbox outbox_;
  bool running_ready_ = false;
  size_t page_fetches_ = 0;                                                // under way
  LazyQueue<std::pair<uint64_t, storage::FetchRequest>> fetches_waiting_;  // for their end, by waiting command
  bool later_ = false;                                                     // they go on in a later turn
  std::shared_ptr<bool> alive_;                                            // callbacks of a dead replica find false
};

}  // namespace cairn::server
