// Commands on the leader: whether they run now, and what their replies wait for.
#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/row_steps.h"
#include "server/commands/arguments.h"
#include "server/commands/databases.h"
#include "server/commands/messages/publish.h"
#include "server/commands/scripting/script_call.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr size_t kExpiredBeforeCount = 1000;  // keys that are due and shall not count
}  // namespace

void Replica::begin_turn() {
  host_.touch(*this);
  if (turn_ms_ == 0 || turn_over_) {
    turn_ms_ = std::max(turn_ms_, clock_.time_ms(host_.loop().wall_ms(), host_.loop().now()));
    turn_over_ = false;
  }
  if (bounds_.whole) evaluator_.set_level(host_.level());
  if (!evaluator_leads_) {
    // The own-term no-op is applied, so the tablet holds every earlier counter.
    evaluator_leads_ = true;
    evaluator_.begin_leadership(leading_term_, leadership_, tablet_.applied().version_counter);
    for (const auto& [version, prefix] : open_chunks_.prefixes()) evaluator_.open_batch().remove_prefix(prefix);
    (void)tablet_.take_due(turn_ms_, 0, due_keys_);  // from now on no compaction drops an expired key unannounced
    // The leader before may have committed writes without telling the caches.
    if (range_.value != 0) host_.send_notices(range_, {}, {{.kind = Notice::Kind::kAllChanged}});
    if (convergent()) host_.row_steps().begins(*this);
  }
  // No key has more rows yet, and no command is about to make some: from now on each such key gets a mark.
  if (evaluator_.version_counter() == 0 && queues_.all().empty() && host_.level() >= kCollectionsLevel)
    evaluator_.reserve_versions(kMarkedVersions);
}

// Commands of the nodes themselves. None: it is evaluated like those of clients.
std::optional<bool> Replica::execute_inner(const CommandCall& call, RespWriter& reply) {
  const bool counts = call.spec == &kCountKeysCommand || call.spec == &kCountGenerationCommand;
  if (counts || call.spec == &kFlushGenerationCommand || call.spec->place == CommandPlace::kEverywhere) {
    int64_t generation = 1;
    if (is_internal(call.spec->name) && call.argv.size() > 1) (void)parse_integer(call.argv[1], generation);
    if (std::cmp_greater(bounds_.generation, generation)) {
      reply.raw(kReshaped);
      return true;
    }
  }
  const bool only_database =
      call.spec == &kCountDatabaseCommand && call.place.database == 0 && evaluator_.certainly_lacks(kDatabasesRow);
  if (counts || only_database) {
    count_keys(call);
    return false;
  }
  if (call.spec == &kRequestCommand) {
    host_.request(call.argv.back(), call.target);
    return false;
  }
  if (call.spec == &kRangeStatusCommand) {
    const size_t start = reply.size();
    reply.bulk(status().encode());
    return settle_read(call, reply, start, next_order_++, 0);
  }
  if (call.spec == &kReadIndexCommand) {
    const size_t start = reply.size();
    reply.bulk(ReadIndex{std::max(core().commit_index(), gate_.answered_index()), turn_ms_}.encode());
    host_.metrics().read_indexes.add_owned();
    return settle_read(call, reply, start, next_order_++, 0);
  }
  if (call.spec == &kKillScriptsCommand) return kill_scripts(reply);
  if (call.spec == &kPublishCommand && !host_.takes_messages()) {
    reply.error("BUSY a node takes messages more slowly than they come; the message was not sent");
    return true;
  }
  return std::nullopt;
}

bool Replica::execute(const CommandCall& call, RespWriter& reply) {
  begin_turn();
  if (is_internal(call.spec->name) || call.spec->place == CommandPlace::kEverywhere) {
    if (const auto replied = execute_inner(call, reply)) return *replied;
  }
  if (load_.count(call.place.slot) && is_ordered(keyspace())) load_.note_key(ordering_key(call));
  if ((call.spec->flags & kDenyOom) != 0 && !can_store()) {
    reply.error(no_room_error());
    return true;
  }
  const bool behind = (call.spec->flags & kWrite) != 0 && (queues_.held(WaitsFor::kLog) > 0 || log_is_full());
  const bool hold_back = !behind && must_hold(call);
  const bool detached = is_detached(call);
  if (!behind && !hold_back && !detached && !queues_.conflicts(call)) {
    const bool replied = evaluate(call, reply, nullptr);
    if (!replied && waiters_.has_work()) serve_waiters();
    return replied;
  }
  WaitingCommand* waiting = enqueue(call);
  if (waiting == nullptr) {
    reply.error(kBusy);
    return true;
  }
  if (behind) {
    queues_.hold(*waiting, WaitsFor::kLog);
    host_.metrics().writes_behind.add_owned();
  } else if (hold_back) {
    queues_.hold(*waiting, WaitsFor::kMemory);
    host_.metrics().writes_held.add_owned();
  } else if (detached) {
    run_waiting(waiting->id);
  }
  return false;
}

bool Replica::read_at_once(const CommandCall& call, RespWriter& reply) {
  begin_turn();
  const size_t reply_start = reply.size();
  const Evaluation result = evaluator_.read(call, reply, turn_ms_);
  // As in settle_read(): the clock is asked after the rows.
  if (result.outcome == Evaluation::Outcome::kReplied && result.seen_batch <= done_batch_ &&
      core().may_serve(host_.loop().now())) {
    host_.metrics().evaluations.add_owned();
    host_.metrics().reads_by_lease.add_owned();
    return true;
  }
  reply.rollback(reply_start);
  return false;
}

bool Replica::evaluate(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting) {
  if (is_attempt(*call.spec)) return evaluate_attempt(call, reply, waiting);
  const size_t reply_start = reply.size();
  return conclude(call, reply, reply_start, run_evaluator(call, reply, waiting), waiting);
}

Evaluation Replica::run_evaluator(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting) {
  evaluating_ = waiting;
  const Evaluation result = evaluator_.evaluate(call, reply, turn_ms_, waiting != nullptr ? &waiting->state : nullptr);
  host_.metrics().evaluations.add_owned();
  const std::string_view batch = evaluator_.batch().bytes();
  if (result.effect_bytes > 0)
    note_effects(call.target, batch.substr(batch.size() - result.effect_bytes), evaluator_.take_notices());
  return result;
}

// Lets the reply go, or has the command wait for what its evaluation needs.
bool Replica::conclude(const CommandCall& call, RespWriter& reply, size_t reply_start, const Evaluation& result,
                       WaitingCommand* waiting) {
  if (result.outcome == Evaluation::Outcome::kReplied) {
    host_.metrics().lookups.add(result.lookups);
    const uint64_t order = waiting != nullptr ? waiting->order : next_order_++;
    if (result.effect_bytes == 0)
      return settle_read(call, reply, reply_start, order, result.seen_batch, evaluator_.take_notices());
    host_.wrote(*this, result.effect_bytes);
    park_write(call, reply, reply_start, order);
    return false;
  }
  if (waiting == nullptr) waiting = enqueue(call);
  if (waiting == nullptr) {
    reply.error(kBusy);
    return true;
  }
  waiting->databases |= result.databases;
  const bool script = (call.spec->flags & kRunsScripts) != 0;
  if (script && !claim_keys(*waiting, evaluator_.take_used_keys())) return false;
  if (result.outcome == Evaluation::Outcome::kNeedsChunks) {
    start_chunks(*waiting);
  } else if (result.outcome == Evaluation::Outcome::kNeedsRows) {
    start_fetch(*waiting);
  } else {
    // Both may end the command, which its caller still looks at. So they begin in the next turn.
    const bool overdue = result.outcome == Evaluation::Outcome::kOverdue;
    if (overdue) evaluator_.take_overdue(waiting->state);
    waiting->waits_for = WaitsFor::kRows;
    waiting->state.forget_rows();
    waiting->only_reads = (call.spec->flags & kReadOnly) != 0 && !result.wrote && !script;
    host_.loop().run_later(with_waiting(waiting->id, overdue ? &Replica::start_again : &Replica::detach));
  }
  return false;
}

// The reply waits for the commit of the open batch.
void Replica::park_write(const CommandCall& call, RespWriter& reply, size_t reply_start, uint64_t order) {
  gate_.add_write(call, reply.buffer().substr(reply_start), order);
  reply.rollback(reply_start);
  if (open_bytes() >= options_.batch_bytes_max) propose_batch();
}

// Decides what the reply of a command without effects waits for. True: nothing.
bool Replica::settle_read(const CommandCall& call, RespWriter& reply, size_t reply_start, uint64_t order,
                          uint64_t seen_batch, Notices notices) {
  // The value was taken above; now the clock is asked. In this order the check is the linearization point.
  served_at_ = host_.loop().now();
  const bool leased = core().may_serve(served_at_);
  if (!leased && round_ <= closed_round_ && !CAIRN_PLANTED("uncommitted-read")) round_ = ++last_round_;
  uint64_t round = leased ? 0 : round_;
  if (!notices.empty()) {  // they leave exactly if the reply does
    const Outbox::Parcel& parcel = outbox_.add({seen_batch, round, call.target.node, std::move(notices)});
    seen_batch = parcel.batch;
    round = parcel.round > gate_.done_round() ? parcel.round : 0;
    release_notices();
  }
  const bool waits = seen_batch > done_batch_ && !gate_.may_show(seen_batch, call.target.consistency);
  const uint64_t wait_batch = waits ? seen_batch : 0;
  if (round == 0 && wait_batch == 0) {
    host_.metrics().reads_by_lease.add_owned();
    return true;
  }
  if (CAIRN_PLANTED("uncommitted-read")) return true;
  gate_.add({call, std::string_view(reply.buffer()).substr(reply_start), order, round}, wait_batch);
  reply.rollback(reply_start);
  return false;
}

uint64_t Replica::newest_batch() const {
  if (!evaluator_.batch().empty()) return evaluator_.batch_number();
  if (!pending_.empty()) return pending_.back().number;
  return unapplied_batches_.empty() ? 0 : unapplied_batches_.back().number;
}

void Replica::after_batch(uint64_t batch, Task task) {
  if (batch <= applied_batch_) {
    task();
  } else {
    after_batch_.emplace(batch, std::move(task));
  }
}

void Replica::write(const std::function<void(RowView&)>& effects, const ReplyTarget& target) {
  begin_turn();
  if (!evaluator_.write(effects)) return host_.deliver(target, "+OK\r\n");
  gate_.add({target, "+OK\r\n", next_order_++}, evaluator_.batch_number());
}

// DBSIZE of this range, once everything pending is committed: the tablet knows the number.
void Replica::count_keys(const CommandCall& call) {
  const uint64_t order = next_order_++;
  (void)expire_due(kExpiredBeforeCount);
  // What was evaluated so far counts, what follows in the same turn does not: the batch ends here.
  const uint64_t leadership = leadership_;
  propose_batch();
  if (leadership != leadership_) {  // refused: this command is run again like those of the batch
    host_.redispatch(call, range_);
    return;
  }
  auto command = std::make_shared<OwnedCommand>(call);
  after_batch(newest_batch(), [this, command, order, leadership = leadership_] {
    if (leadership != leadership_) {
      std::vector<std::string_view> argv;
      host_.redispatch(command->call(argv), range_);
      return;
    }
    tablet_.count([this, alive = alive_, command, order, leadership](Result<storage::RowSum> result) {
      if (!*alive) return;
      std::vector<std::string_view> argv;
      const CommandCall call = command->call(argv);
      if (leadership != leadership_ || !leads()) {
        host_.redispatch(call, range_);
        return;
      }
      std::string bytes;
      RespWriter reply(bytes, call.proto);
      if (!result) {
        reply.error("ERR counting keys failed: " + result.error().message);
      } else {
        reply.integer(result->rows);
      }
      begin_turn();
      if (settle_read(call, reply, 0, order, 0)) host_.deliver(call.target, bytes);
    });
  });
}

}  // namespace cairn::server
