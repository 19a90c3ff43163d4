#include "server/replica/long_commands.h"

#include <fmt/format.h>

#include <ranges>

#include "base/plant.h"
#include "server/commands/databases.h"
#include "server/commands/keys.h"
#include "server/replica/command_runner.h"
#include "server/replica/evaluation/detached_command.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"
#include "storage/tablet/pinned_rows.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr size_t kPinnedKeysMax = 256;  // for more keys the whole tablet is pinned
constexpr size_t kFreeReadsMax = 16;    // further ones hold their keys, and count as waiting
constexpr Duration kNamedAfter = 5 * kSecond;
constexpr uint64_t kWarningLevel = 3;

bool runs_scripts(const WaitingCommand& waiting) { return (waiting.command.spec()->flags & kRunsScripts) != 0; }

std::vector<std::string> prefixes_to_pin(const CommandCall& call) {
  const bool unnamed_keys =
      is_exec(*call.spec) || reads_by_pattern(*call.spec) || (call.spec->flags & kRunsScripts) != 0;
  std::vector<std::string> prefixes;
  for_each_key(*call.spec, call.argv, [&](std::string_view key) {
    if (prefixes.size() <= kPinnedKeysMax)
      sharding::append_key_prefix(prefixes.emplace_back(), call.place.keyspace, sharding::key_slot(key), key);
  });
  return unnamed_keys || prefixes.size() > kPinnedKeysMax ? std::vector<std::string>(1) : prefixes;
}
}  // namespace

bool LongCommands::takes(const CommandCall& call) const {
  const CommandSpec& spec = *call.spec;
  if (call.argv.size() <= replica_.options.arguments_here_max) return false;
  if (spec.first_key <= 0 || is_internal(spec.name)) return false;
  return std::ranges::none_of(call.argv,
                              [&](std::string_view a) { return a.size() > replica_.options.whole_bytes_max; });
}

void LongCommands::detach(WaitingCommand& waiting) {
  waiting.waits_for = WaitsFor::kRows;
  if (runs_scripts(waiting)) scripts_.begin_run(waiting.id, replica_.loop.now());
  // What was written to its keys before is read from the tablet.
  batches_.after(batches_.newest(), runner_.with_waiting(waiting.id, this, &LongCommands::start));
}

void LongCommands::start(WaitingCommand& waiting) {
  if (runner_.is_void(waiting)) return runner_.start_again(waiting);  // a flush or swap may not be applied yet
  runner_.begin_turn();
  std::vector<std::string_view> argv;
  const DetachedCommand::Facts facts{batches_.turn_ms(),
                                     runner_.evaluator().version_counter(),
                                     replica_.loop.random() | 1,
                                     replica_.audience,
                                     replica_.shape,
                                     replica_.host.level()};
  const CommandCall call = waiting.command.call(argv);
  // Only the evaluation knows where the keys of several databases lie.
  const bool anywhere =
      has_databases(replica_.shape) && (call.place.database != 0 || call.spec == &kCountDatabaseCommand ||
                                        !runner_.evaluator().certainly_lacks(kDatabasesRow));
  waiting.detached = std::make_shared<DetachedCommand>(
      waiting.command, facts, replica_.options,
      replica_.tablet.pin(anywhere ? std::vector<std::string>(1) : prefixes_to_pin(call)));
  replica_.metrics.evaluations.add_owned();
  if (waiting.only_reads && *free_reads_ < kFreeReadsMax && replica_.core().may_serve(replica_.loop.now()))
    return read_freely(waiting);
  step(waiting);
}

// The lease held when the rows were pinned. The reply is right for that moment, whoever writes or leads later.
void LongCommands::read_freely(WaitingCommand& waiting) {
  ++*free_reads_;
  const auto command = std::move(waiting.detached);
  auto report = replica_.life.guard([&tablet = replica_.tablet, command] { tablet.report(command->pinned()); });
  auto done = [&host = replica_.host, reads = free_reads_, report, command,
               target = waiting.command.target()]() mutable {
    --*reads;
    report();
    if (const auto& error = command->pinned().error()) command->reply() = read_error_reply(*error);
    host.metrics().lookups.add(command->lookups());
    host.deliver(target, command->reply());
    host.loop().run_long_command([command] { std::string().swap(command->reply()); }, [] {});
  };
  replica_.loop.run_long_command([command] { command->step(); }, std::move(done));
  runner_.finish(waiting);
}

void LongCommands::step(WaitingCommand& waiting) {
  const auto run = runs_scripts(waiting) ? &Loop::run_long_script : &Loop::run_long_command;
  (replica_.loop.*run)([command = waiting.detached] { command->step(); },
                       runner_.with_waiting(waiting.id, this, &LongCommands::stepped));
}

void LongCommands::stepped(WaitingCommand& waiting) {
  DetachedCommand& command = *waiting.detached;
  if (const auto& error = command.pinned().error()) {
    replica_.tablet.report(command.pinned());
    return runner_.fetch_failed(waiting, *error);
  }
  waiting.databases |= command.database_use().entered;
  waiting.maps_databases = command.database_use().mapped;
  if (runs_scripts(waiting) && !validate_script(waiting)) return;
  const bool blocks =
      is_attempt(*waiting.command.spec()) && !command.reply().starts_with(verdict_text(Verdict::kReply));
  if (command.leader_wanted() || blocks) {
    waiting.state.on_loop = true;
    return runner_.start_again(waiting);
  }
  command.piece().empty() ? ready_.push_back(waiting.id) : runner_.staged_rows().add_piece(waiting);
  replica_.touch();
}

void LongCommands::discard(WaitingCommand& waiting) {
  if (!waiting.detached) return;
  waiting.maps_databases = false;
  runner_.staged_rows().prefixes().abandon(waiting.id);
  waiting.detached->cancel();
  // It may have millions of rows to free.
  replica_.loop.run_long_command([detached = std::move(waiting.detached)]() mutable { detached.reset(); }, [] {});
}

void LongCommands::propose_ready() {
  for (; !ready_.empty(); ready_.pop_front()) {
    WaitingCommand* waiting = queues_.find(ready_.front());
    if (waiting != nullptr && !propose(*waiting)) return;
  }
}

// False: the log has no room yet.
bool LongCommands::propose(WaitingCommand& waiting) {
  DetachedCommand& command = *waiting.detached;
  if (runner_.is_void(waiting)) {
    runner_.start_again(waiting);
    return true;
  }
  const ReplyTarget target = waiting.command.target();
  if (command.effects().empty()) {
    runner_.begin_turn();
    std::string bytes = std::move(command.reply());
    std::vector<std::string_view> argv;
    const CommandCall call = waiting.command.call(argv);
    RespWriter reply(bytes, call.proto);
    const bool at_once = batches_.settle_read(call, reply, 0, waiting.order, 0, command.take_notices());
    at_once ? runner_.answer(waiting, bytes) : runner_.finish(waiting);
    return true;
  }
  batches_.propose_open();  // what was evaluated before comes first
  if (runner_.ended()) return true;
  const size_t size = command.effects().bytes().size();
  if (batches_.has_open() || batches_.awaits_commits(size + 2 * Receipts::kReplyMax)) return false;

  runner_.begin_turn();  // not sooner: it asks for another end of the turn, which would come here again
  const std::string_view operations = std::string_view(command.effects().bytes()).substr(kBatchHeader);
  runner_.evaluator().reserve_versions(command.last_version());
  runner_.evaluator().note_detached(operations, command.database_use());
  runner_.note_effects(target, operations, command.take_notices());
  runner_.staged_rows().prefixes().close(waiting.id, command.effects());
  replica_.metrics.lookups.add(command.lookups());
  replica_.host.wrote(replica_.self, size);
  std::vector<std::string_view> argv;
  if (const auto attempt =
          is_attempt(*waiting.command.spec()) ? Attempt::parse(waiting.command.call(argv).argv) : std::nullopt) {
    replica_.receipts.add(attempt->ticket, command.reply(), runner_.evaluator().batch_number());
  }
  ReplyGate::Reply reply(target, std::move(command.reply()), waiting.order);
  batches_.after(runner_.evaluator().batch_number(),
                 runner_.with_waiting(waiting.id, &runner_, &CommandRunner::finish));
  batches_.propose(command.effects().take(), std::move(reply), waiting.proposed);
  return true;
}

// False: a key that it did not hold was written meanwhile, so it runs again.
bool LongCommands::validate_script(WaitingCommand& waiting) {
  const KeyNames keys = waiting.detached->take_used_keys();
  std::string prefix;
  const bool stale = std::ranges::any_of(keys, [&](const std::string& key) {
    prefix.clear();
    sharding::append_key_prefix(prefix, replica_.shape.keyspace_id, sharding::key_slot(key), key);
    return !queues_.holds(waiting, key) && scripts_.changed_in_run(waiting.id, prefix);
  });
  if (!runner_.claim_keys(waiting, keys)) return false;
  if (!stale || CAIRN_PLANTED("long-script-unchecked")) return true;
  runner_.start_again_later(waiting);
  return false;
}

// Those whose effects are in the log end by themselves.
size_t LongCommands::end_scripts(Instant begun_by, std::string_view reply) {
  std::vector<uint64_t> ids;
  for (const auto& [id, script] : scripts_.all()) {
    if (script.began <= begun_by && !queues_.find(id)->proposed) ids.push_back(id);
  }
  // The last ones first: none of them shall begin again because one in front of it is gone.
  for (const uint64_t id : std::views::reverse(ids)) {
    if (WaitingCommand* waiting = queues_.find(id)) runner_.answer(*waiting, reply);
  }
  return ids.size();
}

void LongCommands::watch_scripts() {
  if (runner_.ended()) return;
  const Instant now = replica_.loop.now();
  for (auto& [id, script] : scripts_.all()) {
    if (const auto& detached = queues_.find(id)->detached) detached->time_passed(now - script.run_began);
    if (now < script.began + kNamedAfter || std::exchange(script.named, true)) continue;
    const std::string text = fmt::format("has run for 5 s in range {}; SCRIPT KILL ends it", replica_.range.value);
    replica_.host.send_notices(replica_.range, {},
                               {{.kind = Notice::Kind::kLogLine, .data = text, .number = kWarningLevel}});
  }
  if (now < kScriptTimeMax) return;
  end_scripts(now - kScriptTimeMax,
              "-ERR the script has run for more than 60 s and was ended; nothing was changed\r\n");
}

}  // namespace cairn::server
