// Long commands: evaluated in the background (detached_command.h), proposed as an entry of their own.
#include <algorithm>
#include <utility>

#include "server/commands/databases.h"
#include "server/commands/keys.h"
#include "server/replica/evaluation/detached_command.h"
#include "server/replica/replica.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"
#include "storage/tablet/pinned_rows.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr size_t kPinnedKeysMax = 256;  // for more keys the whole tablet is pinned
constexpr size_t kFreeReadsMax = 16;    // further ones hold their keys, and count as waiting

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

bool Replica::is_detached(const CommandCall& call) const {
  const CommandSpec& spec = *call.spec;
  if (call.argv.size() <= options_.arguments_here_max) return false;
  if (spec.first_key <= 0 || is_internal(spec.name)) return false;
  return std::ranges::none_of(call.argv, [&](std::string_view a) { return a.size() > options_.whole_bytes_max; });
}

std::move_only_function<void()> Replica::with_waiting(uint64_t id, void (Replica::*task)(WaitingCommand&)) {
  return [this, alive = alive_, id, task, leadership = leadership_] {
    if (!*alive || leadership != leadership_) return;  // the command was handed on
    if (WaitingCommand* waiting = queues_.find(id)) (this->*task)(*waiting);
  };
}

void Replica::detach(WaitingCommand& waiting) {
  waiting.waits_for = WaitsFor::kRows;
  if (runs_scripts(waiting)) long_scripts_.begin_run(waiting.id, host_.loop().now());
  // What was written to its keys before is read from the tablet.
  after_batch(newest_batch(), with_waiting(waiting.id, &Replica::start_detached));
}

void Replica::start_detached(WaitingCommand& waiting) {
  if (is_void(waiting)) return start_again(waiting);  // a flush or swap may not be applied yet
  begin_turn();
  std::vector<std::string_view> argv;
  const DetachedCommand::Facts facts{
      turn_ms_, evaluator_.version_counter(), host_.loop().random() | 1, audience_, bounds_, host_.level()};
  const CommandCall call = waiting.command.call(argv);
  // Only the evaluation knows where the keys of several databases lie.
  const bool anywhere = has_databases(bounds_) && (call.place.database != 0 || call.spec == &kCountDatabaseCommand ||
                                                   !evaluator_.certainly_lacks(kDatabasesRow));
  waiting.detached = std::make_shared<DetachedCommand>(
      waiting.command, facts, options_, tablet_.pin(anywhere ? std::vector<std::string>(1) : prefixes_to_pin(call)));
  host_.metrics().evaluations.add_owned();
  if (waiting.only_reads && free_reads_ < kFreeReadsMax && core().may_serve(host_.loop().now()))
    return read_freely(waiting);
  step_detached(waiting);
}

// The lease held when the rows were pinned. The reply is right for that moment, whoever writes or leads later.
void Replica::read_freely(WaitingCommand& waiting) {
  ++free_reads_;
  const auto command = std::move(waiting.detached);
  auto done = [this, &host = host_, alive = alive_, command, target = waiting.command.target()]() mutable {
    if (*alive) {
      --free_reads_;
      tablet_.report(command->pinned());
    }
    if (const auto& error = command->pinned().error()) command->reply() = read_error_reply(*error);
    host.metrics().lookups.add(command->lookups());
    host.deliver(target, command->reply());
    host.loop().run_long_command([command] { std::string().swap(command->reply()); }, [] {});
  };
  host_.loop().run_long_command([command] { command->step(); }, std::move(done));
  finish_waiting(waiting);
}

void Replica::step_detached(WaitingCommand& waiting) {
  const auto run = runs_scripts(waiting) ? &Loop::run_long_script : &Loop::run_long_command;
  (host_.loop().*run)([command = waiting.detached] { command->step(); },
                      with_waiting(waiting.id, &Replica::detached_stepped));
}

void Replica::detached_stepped(WaitingCommand& waiting) {
  DetachedCommand& command = *waiting.detached;
  if (const auto& error = command.pinned().error()) {
    tablet_.report(command.pinned());
    return fetch_failed(waiting, *error);
  }
  waiting.databases |= command.database_use().entered;
  waiting.maps_databases = command.database_use().mapped;
  if (runs_scripts(waiting) && !validate_script(waiting)) return;
  const bool blocks =
      is_attempt(*waiting.command.spec()) && !command.reply().starts_with(verdict_text(Verdict::kReply));
  if (command.leader_wanted() || blocks) {
    waiting.state.on_loop = true;
    return start_again(waiting);
  }
  (command.piece().empty() ? detached_ready_ : bulk_ready_).push_back(waiting.id);
  host_.touch(*this);
}

void Replica::discard_detached(WaitingCommand& waiting) {
  if (!waiting.detached) return;
  waiting.maps_databases = false;
  open_prefixes_.abandon(waiting.id);
  waiting.detached->cancel();
  // It may have millions of rows to free.
  host_.loop().run_long_command([detached = std::move(waiting.detached)]() mutable { detached.reset(); }, [] {});
}

void Replica::start_again(WaitingCommand& waiting) {
  discard_detached(waiting);
  waiting.waits_for = WaitsFor::kNothing;
  run_waiting(waiting.id);
}

void Replica::propose_detached() {
  const uint64_t leadership = leadership_;
  while (leadership == leadership_ && !detached_ready_.empty()) {
    WaitingCommand* waiting = queues_.find(detached_ready_.front());
    if (waiting != nullptr && !propose_detached(*waiting)) return;
    if (leadership == leadership_) detached_ready_.pop_front();
  }
}

// False: the log has no room yet.
bool Replica::propose_detached(WaitingCommand& waiting) {
  DetachedCommand& command = *waiting.detached;
  if (is_void(waiting)) {
    start_again(waiting);
    return true;
  }
  const ReplyTarget target = waiting.command.target();
  if (command.effects().empty()) {
    begin_turn();
    std::string bytes = std::move(command.reply());
    std::vector<std::string_view> argv;
    const CommandCall call = waiting.command.call(argv);
    RespWriter reply(bytes, call.proto);
    if (settle_read(call, reply, 0, waiting.order, 0, command.take_notices())) {
      answer_waiting(waiting, bytes);
    } else {
      finish_waiting(waiting);
    }
    return true;
  }
  const uint64_t leadership = leadership_;
  propose_batch();  // what was evaluated before comes first
  if (leadership != leadership_) return true;
  const size_t size = command.effects().bytes().size();
  if (!evaluator_.batch().empty() || awaits_commits(size + 2 * Receipts::kReplyMax)) return false;

  begin_turn();  // not sooner: it asks for another end of the turn, which would come here again
  const std::string_view operations = std::string_view(command.effects().bytes()).substr(kBatchHeader);
  evaluator_.reserve_versions(command.last_version());
  evaluator_.note_detached(operations, command.database_use());
  note_effects(target, operations, command.take_notices());
  open_prefixes_.close(waiting.id, command.effects());
  host_.metrics().lookups.add(command.lookups());
  host_.wrote(*this, size);
  std::vector<std::string_view> argv;
  if (const auto attempt =
          is_attempt(*waiting.command.spec()) ? Attempt::parse(waiting.command.call(argv).argv) : std::nullopt) {
    receipts_.add(attempt->ticket, command.reply(), evaluator_.batch_number());
  }
  ReplyGate::Reply reply(target, std::move(command.reply()), waiting.order);
  const uint64_t id = waiting.id, number = evaluator_.batch_number();
  waiting.proposed = true;
  if (!propose(command.effects().take(), std::move(reply))) {
    waiting.proposed = false;
    proposal_refused();
    return true;
  }
  if (leadership == leadership_) after_batch(number, with_waiting(id, &Replica::finish_waiting));
  return true;
}

}  // namespace cairn::server
