#include "server/replica/background_commands.h"

#include <fmt/format.h>

#include <ranges>

#include "base/assert.h"
#include "base/plant.h"
#include "server/commands/databases.h"
#include "server/commands/keys.h"
#include "server/commands/leaving.h"
#include "server/commands/scripting/script_call.h"
#include "server/replica/command_runner.h"
#include "server/replica/evaluation/detached_command.h"
#include "server/resp/messages.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"
#include "storage/tablet/reads/pinned_rows.h"

namespace cairn::server {
namespace {
constexpr size_t kPinnedKeysMax = 256;  // A command with more keys pins the whole tablet.
// At most this many background reads run without holding their keys. Further ones stay in the queues.
constexpr size_t kFreeReadsMax = 16;
constexpr Duration kNamedAfter = 5 * kSecond;
constexpr uint64_t kWarningLevel = 3;
constexpr uint32_t kRunsWithoutHold = 3;

bool runs_scripts(const WaitingCommand& waiting) { return (waiting.command.spec()->flags & kRunsScripts) != 0; }

// Only the event loop can register a blocked client, so a blocking command that has found nothing runs there again. A
// read with CLAIM is the exception, because each wake-up would take as long again. The client's node repeats it
// instead.
bool must_rerun_to_block_client(const WaitingCommand& waiting) {
  if (!is_attempt(*waiting.command.spec()) || waiting.detached->reply().starts_with(verdict_text(Verdict::kReply)))
    return false;
  std::vector<std::string_view> argv;
  const auto attempt = Attempt::parse(waiting.command.call(argv).argv);
  return !attempt || !attempt->wait.recheck_interval();
}

bool may_use_unnamed_keys(const CommandSpec& spec, Argv argv) {
  if (reads_by_pattern(spec) || (spec.flags & kRunsScripts) != 0) return true;
  if (!is_exec(spec)) return false;
  return argv.size() < 2 || std::ranges::any_of(argv.subspan(2), [](std::string_view command) {
           const CommandSpec* queued = find_queued_command(Decoder(command).bytes());
           return queued == nullptr || queued->first_key == 0 || reads_by_pattern(*queued) ||
                  (queued->flags & (kRunsScripts | kMovesToDatabase | kCopiesToDatabase)) != 0;
         });
}

std::vector<std::string> prefixes_to_pin(const CommandCall& call, const KeyNames& held_keys) {
  const bool unnamed_keys = may_use_unnamed_keys(*call.spec, call.argv);
  std::vector<std::string> prefixes;
  const auto add = [&](std::string_view key) {
    if (prefixes.size() <= kPinnedKeysMax)
      sharding::append_key_prefix(prefixes.emplace_back(), call.place.keyspace, sharding::key_slot(key), key);
  };
  for_each_key(*call.spec, call.argv, add);
  const bool walks = prefixes.empty();
  std::ranges::for_each(held_keys, add);
  return unnamed_keys || walks || prefixes.size() > kPinnedKeysMax ? std::vector<std::string>(1) : prefixes;
}

// Tells the forwarding node once a second that a background read still waits, so that it does not time out. Such a read
// has left the queues, so CommandRunner::send_queue_keepalives() does not see it.
void send_keepalives_while(ReplicaHost& host, const ReplyTarget& target, const std::weak_ptr<void>& waiting) {
  host.loop().run_after(kSecond, [&host, target, waiting] {
    if (waiting.expired()) return;
    host.replies().send_queued_keepalive(target);
    send_keepalives_while(host, target, waiting);
  });
}

// Evaluates a read in the background, and again whenever it has had to wait for memory. `done` gets the last run.
void evaluate_with_memory_retries(ReplicaHost& host, const ReplyTarget& target,
                                  const std::shared_ptr<DetachedCommand>& command,
                                  const std::function<void(const std::shared_ptr<DetachedCommand>&)>& done) {
  const auto evaluated = [&host, target, command, done] {
    const WorkMemory& memory = command->counted_memory();
    if (!memory.must_wait()) return done(command);
    if (target.kind == ReplyTarget::Kind::kPeer) send_keepalives_while(host, target, command);
    const auto start = [&host, target, command, done](MemoryReservation turn) {
      if (turn.bytes() != 0) return evaluate_with_memory_retries(host, target, command->again(std::move(turn)), done);
      command->reply() = error_reply(command->counted_memory().refuse());
      done(command);
    };
    memory.budget().queue_for_command_memory(memory.wanted_bytes(), host.loop().unless_stopped(start));
  };
  host.loop().run_command_in_background([command] { command->evaluate_and_prepare_next_piece(); }, evaluated);
}
}  // namespace

bool BackgroundCommands::is_too_large_for_loop(const CommandCall& call) const {
  const CommandSpec& spec = *call.spec;
  if (call.argv.size() <= replica_.options.arguments_here_max) return false;
  if (!key_positions(spec).any() || is_internal(spec.name)) return false;
  return std::ranges::none_of(call.argv,
                              [&](std::string_view a) { return a.size() > replica_.options.whole_bytes_max; });
}

bool BackgroundCommands::may_list_keys_on_loop(const WaitingCommand* waiting, const ReplyAddress& sender) const {
  return unapplied_ == 0 && !runner_.participant().has_intents() &&
         queues_.find_preceding_command(waiting, &sender) == nullptr;
}

BackgroundCommands::Validated* BackgroundCommands::find_validated(const WaitingCommand& waiting) {
  const auto found = validated_.find(waiting.id);
  return found != validated_.end() ? &found->second : nullptr;
}

void BackgroundCommands::detach(WaitingCommand& waiting) {
  replica_.trace_wait(waiting.command.target(), "a background thread to evaluate the command");
  waiting.waits_for = WaitsFor::kBackground;
  std::vector<std::string_view> argv;
  if (!runs_scripts(waiting) && !has_sort_key_patterns(*waiting.command.spec(), waiting.command.call(argv).argv)) {
    // The background thread reads only the tablet, so the earlier writes have to be applied first.
    return batches_.after(batches_.newest(),
                          runner_.with_waiting(waiting.id, this, &BackgroundCommands::pin_rows_and_evaluate));
  }
  Validated& validated = validated_[waiting.id];
  validated.is_script = runs_scripts(waiting);
  const ReplyAddress* only_of = validated.wants_hold ? nullptr : &waiting.command.target();
  if (const WaitingCommand* earlier =
          validated.wants_hold || waiting.lists_keys ? queues_.find_preceding_command(&waiting, only_of) : nullptr) {
    waiting.state.turn = {};  // Release the reserved memory, which the earlier command may be waiting for.
    return queues_.wait_behind(waiting, *earlier);
  }
  if (!validated.is_script) return begin_validated_run(waiting);
  waiting.waits_for = WaitsFor::kScriptThread;
  replica_.loop.await_script_thread([this, alive = life_.watch(), id = waiting.id](ScriptThread thread) {
    WaitingCommand* admitted = alive.expired() ? nullptr : queues_.find(id);
    if (admitted == nullptr) return;
    admitted->waits_for = WaitsFor::kBackground;
    validated_.at(id).thread = std::move(thread);
    replica_.touch();
    begin_validated_run(*admitted);
  });
}

// The rows that pin_rows_and_evaluate() pins are those that the range has after all effects evaluated up to now, and no
// others.
void BackgroundCommands::begin_validated_run(WaitingCommand& waiting) {
  Validated& validated = validated_.at(waiting.id);
  CAIRN_ASSERT(validated.run == 0);
  validated.run = written_.begin_tracking_writes();
  validated.run_began = replica_.loop.now();
  validated.pin_is_complete = !runner_.participant().has_intents() &&
                              queues_.find_preceding_command(&waiting, &waiting.command.target()) == nullptr;
  if (validated.wants_hold && !CAIRN_PLANTED("long-script-starves")) {
    CAIRN_ASSERT_MSG(queues_.find_preceding_command(&waiting) == nullptr,
                     "the write hold would stop an earlier command");
    runner_.participant().set_range_write_lock_holder(waiting.id);
    replica_.metrics.write_holds.add_owned();
  }
  batches_.after(batches_.newest(), runner_.with_waiting(waiting.id, this, &BackgroundCommands::pin_rows_and_evaluate));
}

void BackgroundCommands::end_validated_run(const WaitingCommand& waiting) {
  Validated* validated = find_validated(waiting);
  if (validated == nullptr || validated->run == 0) return;
  validated->earlier_runs = validated->run_time(replica_.loop.now());
  written_.end_tracking_writes(std::exchange(validated->run, 0));
  validated->thread.reset();
  release_range_write_lock(waiting);
}

void BackgroundCommands::release_range_write_lock(const WaitingCommand& waiting) {
  if (runner_.participant().write_holder() != waiting.id) return;
  runner_.participant().set_range_write_lock_holder(0);
  for (const uint64_t id : std::exchange(behind_hold_, {})) ready_.push_back(id);
}

void BackgroundCommands::pin_rows_and_evaluate(WaitingCommand& waiting) {
  CAIRN_ASSERT_MSG(!waiting.detached, "a command would have two evaluations at once");
  // A FLUSHDB or SWAPDB has come in between, and may not be applied yet.
  if (runner_.is_evaluation_outdated(waiting)) return runner_.start_again(waiting);
  runner_.begin_turn();
  std::vector<std::string_view> argv;
  // With the same random seed, a repeated script usually uses the same keys, which it holds from its last run.
  if (waiting.state.seed == 0) waiting.state.seed = replica_.loop.random() | 1;
  const uint64_t versions = runner_.evaluator().version_counter(), seed = waiting.state.seed;
  const uint64_t script_us = std::max({replica_.script_us, batches_.turn_ms() * 1000, replica_.loop.wall_us()});
  const DetachedCommand::Facts facts{batches_.turn_ms(),
                                     versions,
                                     seed,
                                     replica_.audience,
                                     replica_.shape,
                                     replica_.host.level(),
                                     replica_.retention,
                                     runner_.evaluator().current_index_catalog(),
                                     &replica_.loop.own_clock(),
                                     replica_.loop.now(),
                                     script_us};
  const CommandCall call = waiting.command.call(argv);
  if (replica_.uses.active()) replica_.uses.note(call, (call.spec->flags & kWrite) != 0);
  // With several databases, the row keys are known only during the evaluation, so the whole tablet is pinned.
  const bool anywhere =
      has_databases(replica_.shape) && (call.place.database != 0 || call.spec == &kCountDatabaseCommand ||
                                        !runner_.evaluator().certainly_lacks(kDatabasesRow));
  waiting.detached = std::make_shared<DetachedCommand>(
      waiting.command, facts, replica_.options,
      replica_.tablet.pin(anywhere ? std::vector<std::string>(1) : prefixes_to_pin(call, waiting.partners)),
      std::move(waiting.state.turn));
  replica_.metrics.evaluations.add_owned();
  const Validated* validated = find_validated(waiting);
  if (!waiting.only_reads || (validated != nullptr && !validated->pin_is_complete)) return run_background_step(waiting);
  if (call.target.is_witnessed || replica_.may_read_by_lease(replica_.loop.now()))
    return read_without_holding_keys(waiting);
  // The keys are held for one read round, and not for the whole evaluation. The command may start again meanwhile.
  batches_.after_round([this, id = waiting.id, pinned = std::weak_ptr(waiting.detached)] {
    WaitingCommand* confirmed = queues_.find(id);
    if (confirmed == nullptr || !confirmed->detached || confirmed->detached != pinned.lock()) return;
    runner_.begin_turn();
    read_without_holding_keys(*confirmed);
  });
}

// Runs a long read without holding its keys. This node is known to have led after the command arrived, so the pinned
// rows give a linearizable reply, regardless of later writes or leaders.
void BackgroundCommands::read_without_holding_keys(WaitingCommand& waiting) {
  if (replica_.free_reads >= kFreeReadsMax) return run_background_step(waiting);
  ++replica_.free_reads;
  const auto done = [&host = replica_.host, &replica = replica_, alive = replica_.life.watch(),
                     target = waiting.command.target()](const std::shared_ptr<DetachedCommand>& command) {
    if (!alive.expired()) {
      CAIRN_ASSERT(replica.free_reads > 0);
      --replica.free_reads;
      replica.tablet.report(command->pinned());
      replica.script_us = std::max(replica.script_us, command->last_script_time_us());
    }
    if (const auto& error = command->pinned().error()) command->reply() = read_error_reply(*error);
    host.metrics().lookups.add(command->lookups());
    for (Notice& notice : command->take_notices()) {
      if (notice.kind == Notice::Kind::kScriptCalls) host.send_notices({}, target, {std::move(notice)});
    }
    host.replies().deliver(target, command->reply());
    host.loop().run_command_in_background([command] { std::string().swap(command->reply()); }, [] {});
  };
  evaluate_with_memory_retries(replica_.host, waiting.command.target(), std::exchange(waiting.detached, nullptr), done);
  runner_.remove_command_and_run_next(waiting);
}

void BackgroundCommands::run_background_step(WaitingCommand& waiting) {
  Task work = [command = waiting.detached] { command->evaluate_and_prepare_next_piece(); };
  Task done = runner_.with_waiting(waiting.id, this, &BackgroundCommands::route_background_result);
  Validated* validated = find_validated(waiting);
  if (validated == nullptr || !validated->thread)
    return replica_.loop.run_command_in_background(std::move(work), std::move(done));
  replica_.metrics.script_runs.add_owned();
  replica_.loop.run_on_script_thread(std::move(validated->thread), std::move(work), std::move(done));
}

void BackgroundCommands::route_background_result(WaitingCommand& waiting) {
  DetachedCommand& command = *waiting.detached;
  replica_.tablet.report(command.pinned());
  if (const auto& error = command.pinned().error()) return runner_.fail_command_on_read_error(waiting, *error);
  Validated* validated = find_validated(waiting);
  if (command.counted_memory().must_wait()) {
    const uint64_t bytes = command.counted_memory().wanted_bytes();
    // A command that waits for memory must neither occupy a thread nor block the range's writes.
    if (validated != nullptr) discard_evaluation(waiting);
    return runner_.await_memory(waiting, bytes);
  }
  replica_.script_us = std::max(replica_.script_us, command.last_script_time_us());
  waiting.databases |= command.database_use().entered;
  waiting.maps_databases = command.database_use().mapped;
  if (!(validated != nullptr ? validate_used_keys(waiting, *validated) : verify_keys_held_or_restart(waiting))) return;
  if (command.leader_wanted() || must_rerun_to_block_client(waiting)) {
    waiting.state.on_loop = true;
    return runner_.start_again(waiting);
  }
  if (command.piece().empty()) runner_.write_stager().end_reserve_turn(waiting);
  command.piece().empty() ? ready_.push_back(waiting.id) : runner_.write_stager().add_piece(waiting);
  replica_.touch();
}

void BackgroundCommands::discard_evaluation(WaitingCommand& waiting) {
  end_validated_run(waiting);
  if (!waiting.detached) return;
  waiting.maps_databases = false;
  runner_.write_stager().mark_staged_rows_abandoned(waiting);
  waiting.detached->cancel();
  // Destroy the evaluation in the background, because it may have millions of rows to free.
  replica_.loop.run_command_in_background([detached = std::move(waiting.detached)]() mutable { detached.reset(); },
                                          [] {});
}

void BackgroundCommands::end(WaitingCommand& waiting) {
  discard_evaluation(waiting);
  validated_.erase(waiting.id);
}

void BackgroundCommands::note_effects(std::string_view operations) {
  storage::BatchReader reader(operations);
  for (storage::Op op; reader.next(op);) written_.record_write(sharding::key_prefix_of(op.key));
}

void BackgroundCommands::note_staged_write_for_validation(std::string_view rows_prefix) {
  if (validates_any()) written_.record_staged_write(sharding::key_prefix_of(rows_prefix));
}

void BackgroundCommands::propose_finished_evaluations() {
  for (; !ready_.empty(); ready_.pop_front()) {
    WaitingCommand* waiting = queues_.find(ready_.front());
    if (waiting != nullptr && !try_propose_effects(*waiting)) return;
  }
}

// Proposes the effects of a finished evaluation. False: try again later, because the log or the disk is full, or a
// consistent snapshot has locked the range.
bool BackgroundCommands::try_propose_effects(WaitingCommand& waiting) {
  DetachedCommand& command = *waiting.detached;
  if (runner_.is_evaluation_outdated(waiting)) {
    runner_.start_again(waiting);
    return true;
  }
  std::vector<std::string_view> argv;
  const CommandCall call = waiting.command.call(argv);
  if (command.effects().empty()) {
    runner_.begin_turn();
    std::string bytes = std::move(command.reply());
    RespWriter reply(bytes, call.proto);
    const bool follows_keys = must_follow_moved_keys(replica_, call, bytes);
    if (follows_keys) write_leaving(bytes.erase());
    const bool leaves = follows_keys || (leaves_slot(bytes) && may_leave(*call.spec));
    if (leaves) runner_.send_back(call, bytes, &waiting);
    if (runner_.ended()) return true;
    if (call.place.needs_all_keys) count_if_crossing(replica_.load, call, command.has_crossed_slots(), {});
    const bool at_once = leaves || batches_.settle_read(call, reply, 0, waiting.order, 0, command.take_notices()) ==
                                       ReplyDelivery::kWritten;
    at_once ? runner_.reply_and_finish(waiting, bytes) : runner_.remove_command_and_run_next(waiting);
    return true;
  }
  if (const uint64_t holder = runner_.participant().write_holder(); holder != 0 && holder != waiting.id) {
    behind_hold_.push_back(waiting.id);
    return true;
  }
  if (runner_.participant().is_locked_for_snapshot()) return false;
  const std::string_view operations = std::string_view(command.effects().bytes()).substr(kBatchHeader);
  const EntryVerdict space = admit_effects(replica_, call, {operations, 0, command.took_room()});
  if (space.is_refusal()) runner_.reply_and_finish(waiting, error_reply(error_for(space.refusal)));
  if (space.is_refusal() || space.waits) return !space.waits;
  batches_.propose_open();  // The effects of earlier commands must enter the log first.
  if (runner_.ended()) return true;
  const size_t size = command.effects().bytes().size();
  if (batches_.has_open() ||
      batches_.must_wait_for_log(size + command.total_feed_notice_bytes() + 4 * BlockingReceipts::kReplyMax))
    return false;
  if (!batches_.is_import_fence_unchanged(command.fence())) {
    runner_.restart_after_pending_writes(waiting);
    return true;
  }
  if (!validate_key_listing_or_retry(waiting)) return true;

  // This schedules another end_turn(). Before the checks above, that would make a waiting command spin.
  runner_.begin_turn();
  runner_.evaluator().reserve_versions(command.last_version());
  runner_.evaluator().record_background_effects(operations, command.database_use());
  runner_.note_effects(call, operations, command.take_notices());
  if (command.take_index_work()) {  // Index maintenance can read these writes only once they are applied.
    batches_.after(runner_.evaluator().pending().batch_number(),
                   [this] { replica_.host.maintain_indexes(replica_.range, false); });
  }
  runner_.write_stager().mark_write_finished(waiting, command.effects());
  replica_.metrics.lookups.add(command.lookups());
  if (call.place.needs_all_keys) {
    // A command with bulk rows did not fit into one log entry, so it would also be too large for a transaction.
    const size_t bytes = command.bulk_prefixes().empty() ? size : SIZE_MAX;
    count_if_crossing(replica_.load, call, command.has_crossed_slots(), {bytes, command.effects().count()});
  }
  replica_.admission.wrote(replica_.self, size);
  const uint64_t batch = runner_.evaluator().pending().batch_number();
  const bool served = is_attempt(*call.spec) && command.reply().starts_with(verdict_text(Verdict::kReply));
  if (const auto attempt = served ? Attempt::parse(call.argv) : std::nullopt)
    replica_.receipts.add_to_open_batch(attempt->ticket, command.reply(), batch);
  ReplyGate::Reply reply(call.target, std::move(command.reply()), waiting.order);
  release_range_write_lock(waiting);
  ++unapplied_;
  batches_.after(batch, [this] { --unapplied_; });
  batches_.after(batch, runner_.with_waiting(waiting.id, &runner_, &CommandRunner::remove_command_and_run_next));
  batches_.propose_as_separate_entry(call, command.effects().take(), std::move(reply), waiting.proposed);
  return true;
}

// False: the command runs again, because a key that it did not hold was written meanwhile, or others have that key.
bool BackgroundCommands::validate_used_keys(WaitingCommand& waiting, Validated& validated) {
  DetachedCommand& command = *waiting.detached;
  const KeyNames keys = command.take_used_keys();
  waiting.lists_keys = waiting.lists_keys || command.listed_keys;
  // A run that changes nothing needs no validation: it is linearized at the moment when its rows were pinned.
  if (validated.pin_is_complete && command.effects().empty() && !command.has_pubsub_messages()) return true;
  if (!validate_key_listing_or_retry(waiting)) return false;
  std::string prefix;
  const bool stale = std::ranges::any_of(keys, [&](const std::string& key) {
    prefix.clear();
    sharding::append_key_prefix(prefix, replica_.shape.keyspace_id, sharding::key_slot(key), key);
    return !queues_.holds(waiting, key) && written_.was_written_since(prefix, validated.run);
  });
  if (!stale && runner_.participant().write_holder() == waiting.id) {
    for (const std::string& key : keys) runner_.participant().break_shared_locks(key);
  }
  const bool claimed = runner_.claim_keys(waiting, keys, true);
  if (claimed && (!stale || CAIRN_PLANTED("long-script-unchecked"))) return true;
  if (++validated.failed_runs >= kRunsWithoutHold) validated.wants_hold = true;
  if (claimed) runner_.restart_after_pending_writes(waiting);
  return false;
}

// A command that has listed keys, as KEYS does, conflicts with any write, and holding keys cannot protect it. So this
// check is repeated when its effects enter the log. False: the command runs again.
bool BackgroundCommands::validate_key_listing_or_retry(WaitingCommand& waiting) {
  Validated* validated = find_validated(waiting);
  if (validated == nullptr || !waiting.detached->listed_keys || CAIRN_PLANTED("listing-unchecked")) return true;
  if (validated->pin_is_complete && !written_.any_was_written(validated->run)) return true;
  if (++validated->failed_runs >= kRunsWithoutHold || validated->pin_is_complete) validated->wants_hold = true;
  runner_.restart_after_pending_writes(waiting);
  return false;
}

// False: a time series compaction rule has led the command to a key that it had neither held nor pinned, so it runs
// again with that key.
bool BackgroundCommands::verify_keys_held_or_restart(WaitingCommand& waiting) {
  const KeyNames keys = waiting.detached->take_used_keys();
  if (std::ranges::includes(waiting.partners, keys)) return true;
  waiting.partners.insert(keys.begin(), keys.end());
  if (runner_.claim_keys(waiting, keys)) runner_.restart_after_pending_writes(waiting);
  return false;
}

size_t BackgroundCommands::script_count() const {
  return static_cast<size_t>(std::ranges::count_if(validated_ | std::views::values, &Validated::is_script));
}

// Scripts whose effects are already in the log cannot be killed, and finish normally.
size_t BackgroundCommands::end_scripts(Duration min_run_time, std::string_view reply) {
  std::vector<uint64_t> ids;
  for (const auto& [id, script] : validated_) {
    if (script.is_script && script.run_time(replica_.loop.now()) >= min_run_time && !queues_.find(id)->proposed)
      ids.push_back(id);
  }
  // In reverse order, so that removing one script does not start another that is about to be killed.
  for (const uint64_t id : std::views::reverse(ids)) {
    if (WaitingCommand* waiting = queues_.find(id)) runner_.reply_and_finish(*waiting, reply);
  }
  return ids.size();
}

void BackgroundCommands::enforce_script_timeouts() {
  const Instant now = replica_.loop.now();
  for (auto& [id, script] : validated_) {
    if (!script.is_script) continue;
    if (script.run_time(now) < kNamedAfter || std::exchange(script.named, true)) continue;
    const std::string text = fmt::format("has run for 5 s in range {}; SCRIPT KILL ends it", replica_.range.value);
    replica_.host.send_notices(replica_.range, {},
                               {{.kind = Notice::Kind::kLogLine, .data = text, .number = kWarningLevel}});
  }
  end_scripts(kScriptTimeMax, kScriptTimedOut);
}

}  // namespace cairn::server
