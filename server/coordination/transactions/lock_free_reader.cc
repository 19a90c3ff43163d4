#include "server/coordination/transactions/lock_free_reader.h"

#include <algorithm>

#include "base/assert.h"
#include "consensus/protocol.h"
#include "server/call/internal_commands.h"
#include "server/call/outcome.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/coordination/transactions/node_read.h"
#include "server/session/hub.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr uint32_t kUnlockedAttemptsMax = 3;
// If a node takes longer to answer, the read takes locks, which know how to wait for a leader and for closed clients.
constexpr Duration kUnlockedStepTimeout = kSecond;
constexpr size_t kSharedCommandsMax = 256;
constexpr Duration kSharingPause = kSecond;

// Whether the commands ask for their keys in the same way, so that one request can stand for both.
bool has_same_manner(const OwnedCommand& one, const OwnedCommand& other) {
  return one.place().database == other.place().database && one.proto() == other.proto() &&
         one.target().no_touch == other.target().no_touch;
}
}  // namespace

struct LockFreeReader::Read {
  TransactionBatch batch;
  Done done;
  uint32_t attempts_max = 0;
  Instant began = 0, step_began = 0;
  uint32_t attempts = 0;
  ReadPlan plan = {};
  ReadKeysRequest::Step step = {};
  size_t unanswered = 0;
  uint64_t time_ms = 0;  // The latest time that a node has reported.
  bool has_changed = false;
  uint64_t value_bytes = 0;
  MemoryReservation memory = {};
};

bool LockFreeReader::try_read_at_once(const CommandCall& call, RespWriter& reply) {
  const Argv keys = call.argv.subspan(1);
  const std::optional<KeyCommand> command = key_command_of(*call.spec);
  if (!command || keys.size() > kUnlockedKeysMax || !leads_range_of(call.place.keyspace, keys.front())) return false;
  const auto is_elsewhere = [&](std::string_view key) {
    return keyspace_of(call.place.keyspace, key) != call.place.keyspace;
  };
  if (!hub_.keyspaces.rules.empty() && std::ranges::any_of(keys, is_elsewhere)) return false;
  const std::optional<ReadKeysAnswer> answer =
      NodeRead(NodeRead::Host{loop_, ranges_, router_, *node_.memory, counters_.replica}, call,
               {.keys = {keys.begin(), keys.end()}, .commands = std::vector(keys.size(), *command)})
          .read_at_once();
  if (!answer || !reply.has_room(answer->values.size())) return false;
  if (command == KeyCommand::kMget) reply.array(keys.size());
  int64_t found = 0;
  for (std::string_view values = answer->values; !values.empty();) {
    const bool is_whole = take_value(*command, values, reply.buffer(), found);
    CAIRN_ASSERT(is_whole);
  }
  if (command != KeyCommand::kMget) reply.integer(found);
  counters_.replica.lookups.add(answer->lookups);
  return true;
}

void LockFreeReader::serve(const CommandCall& call) {
  std::optional<ReadKeysRequest> request = ReadKeysRequest::decode(call.argv);
  if (!request) return router_.deliver(call.target, "-ERR the request to read keys is malformed\r\n");
  std::make_shared<NodeRead>(NodeRead::Host{loop_, ranges_, router_, *node_.memory, counters_.replica}, call,
                             std::move(*request))
      ->start([this, target = call.target](const ReadKeysAnswer& answer) { router_.deliver(target, answer.encode()); });
}

// A short run has about one key in each range, so its messages would cost more than its keys. The runs of one iteration
// of the event loop therefore share a read.
void LockFreeReader::read(TransactionBatch batch, Done done) {
  if (!batch.is_run || batch.members.size() >= kSharedCommandsMax || loop_.now() < share_again_at_)
    return start_read(std::move(batch), kUnlockedAttemptsMax, std::move(done));
  if (gathered_.empty()) loop_.run_later([this] { read_gathered_runs(); });
  const size_t commands = batch.members.size();
  gathered_.emplace_back(std::move(batch), std::move(done), commands);
}

void LockFreeReader::read_gathered_runs() {
  std::vector<Run> gathered = std::exchange(gathered_, {});
  for (auto first = gathered.begin(); first != gathered.end();) {
    size_t commands = 0;
    const auto end = std::ranges::find_if(first, gathered.end(), [&](const Run& run) {
      commands += run.commands;
      return commands > kSharedCommandsMax || run.batch.keyspace() != first->batch.keyspace() ||
             !has_same_manner(run.batch.first(), first->batch.first());
    });
    read_together({std::make_move_iterator(std::exchange(first, end)), std::make_move_iterator(end)});
  }
}

// If one run needs locks or meets a changed key, all of them have waited in vain. So runs then stay alone for a while.
void LockFreeReader::read_together(std::vector<Run> runs) {
  if (runs.size() == 1)
    return start_read(std::move(runs.front().batch), kUnlockedAttemptsMax, std::move(runs.front().done));
  TransactionBatch all{.members = {}, .began = loop_.now()};
  all.members.reserve(kSharedCommandsMax);
  for (Run& run : runs) std::ranges::move(run.batch.members, std::back_inserter(all.members));
  start_read(std::move(all), 1,
             [this, shared = std::make_shared<std::vector<Run>>(std::move(runs))](
                 TransactionBatch read, std::span<const std::string> replies) {
               if (replies.empty()) share_again_at_ = loop_.now() + kSharingPause;
               size_t at = 0;
               for (Run& run : *shared) {
                 std::ranges::move(std::span(read.members).subspan(at, run.commands), run.batch.members.begin());
                 replies.empty() ? start_read(std::move(run.batch), kUnlockedAttemptsMax, std::move(run.done))
                                 : run.done(std::move(run.batch), replies.subspan(at, run.commands));
                 at += run.commands;
               }
             });
}

void LockFreeReader::start_read(TransactionBatch batch, uint32_t attempts_max, Done done) {
  const uint64_t number = ++last_number_;
  reads_.emplace(number, std::make_shared<Read>(std::move(batch), std::move(done), attempts_max, loop_.now()));
  start_attempt(number);
}

KeyspaceId LockFreeReader::keyspace_of(KeyspaceId of_command, std::string_view key) const {
  const DatabaseZero& database = *hub_.keyspaces.database_zero;
  return is_default(of_command) && !database.routes.empty() ? database.keyspace_of(key) : of_command;
}

std::optional<RangeId> LockFreeReader::range_of(KeyspaceId keyspace, std::string_view key) const {
  return router_.find_range_for_key({keyspace, sharding::key_slot(key)}, is_ordered(keyspace) ? key : "");
}

bool LockFreeReader::leads_range_of(KeyspaceId keyspace, std::string_view key) const {
  const std::optional<RangeId> range = range_of(keyspace, key);
  return range && router_.last_leader(*range) == node_.identity.node;
}

// False: the commands need locks.
bool LockFreeReader::make_plan(Read& read) {
  read.plan = {};
  leaders_.clear();
  size_t keys = 0, bytes = 0;
  for (const PendingTransaction& member : read.batch.members) {
    const OwnedCommand& owned = member.command;
    const std::optional<KeyCommand> command = key_command_of(*owned.spec());
    const Argv argv = owned.call(argv_).argv;
    keys += argv.size() - 1;
    bytes += owned.size();
    if (!command || keys > kUnlockedKeysMax || bytes > kUnlockedKeyBytesMax ||
        !has_same_manner(owned, read.batch.first()))
      return false;
    read.plan.add_command(*command, argv.size() - 1);
    for (const std::string_view key : argv.subspan(1)) {
      const KeyspaceId keyspace = keyspace_of(read.batch.keyspace(), key);
      const std::optional<RangeId> range = range_of(keyspace, key);
      if (!range || consensus::is_convergent(keyspace)) return false;
      auto known = std::ranges::find(leaders_, *range, &std::pair<RangeId, NodeId>::first);
      if (known == leaders_.end()) known = leaders_.emplace(known, *range, router_.expected_leader(*range));
      const NodeId leader = known->second;
      if (leader.value == 0) return false;
      read.plan.add_key(key, *range, leader, keyspace);
    }
  }
  return read.plan.choose_last_part(node_.identity.node, contested_, loop_.now());
}

void LockFreeReader::start_attempt(uint64_t number) {
  Read& read = *reads_.at(number);
  if (++read.attempts > read.attempts_max || !make_plan(read)) return finish(number, {});
  read.has_changed = false;
  read.value_bytes = 0;
  start_step(number, read.plan.parts().size() == 1 ? Step::kRead : Step::kReadAndMark);
}

// The last part gets the step kRead. All others get kReadAndMark before it, and kValidate after it.
void LockFreeReader::start_step(uint64_t number, Step step) {
  // This node answers inside the call, which may end the read.
  const std::shared_ptr<Read> read = reads_.at(number);
  read->step = step;
  read->step_began = loop_.now();
  read->unanswered = 1;
  for (size_t part = 0; part < read->plan.parts().size() && reads_.contains(number); ++part) {
    if ((part == read->plan.last_part()) != (step == Step::kRead)) continue;
    ++read->unanswered;
    send_step(number, *read, part);
  }
  if (reads_.contains(number)) count_answer(number, *read);
}

void LockFreeReader::send_step(uint64_t number, Read& read, size_t index) {
  ReadPlan::Part& part = read.plan.parts()[index];
  part.request.step = read.step;
  part.request.time_ms = read.time_ms;
  part.request.marks = std::move(part.answer.marks);
  const OwnedCommand& first = read.batch.first();
  const KeyPlace place{part.keyspace, sharding::key_slot(part.request.keys.front()), first.place().database};
  CommandCall call{&kReadKeysCommand, {}, place, first.proto(), {}};
  call.target.no_touch = first.target().no_touch;
  call.target.trace = first.target().trace;
  if (part.node == node_.identity.node) {
    return std::make_shared<NodeRead>(NodeRead::Host{loop_, ranges_, router_, *node_.memory, counters_.replica}, call,
                                      part.request)
        ->start([this, number, index](ReadKeysAnswer answer) { take_answer(number, index, std::move(answer)); });
  }
  std::string header;
  const std::vector<std::string_view> argv = part.request.encode(header);
  call.argv = argv;
  router_.ask(
      call, part.first_range,
      [this, number, index](std::string_view reply) { take_answer(number, index, ReadKeysAnswer::decode(reply)); },
      read.step_began + kUnlockedStepTimeout);
}

void LockFreeReader::take_answer(uint64_t number, size_t index, ReadKeysAnswer answer) {
  const auto found = reads_.find(number);
  if (found == reads_.end()) return;
  Read& read = *found->second;
  ReadPlan::Part& part = read.plan.parts()[index];
  if (answer.status == ReadKeysAnswer::Status::kChanged && read.step == Step::kValidate &&
      answer.changed_key < part.request.keys.size()) {
    contested_.note_conflict(part.request.keys[answer.changed_key], loop_.now());
    read.has_changed = true;
  } else if (answer.status != ReadKeysAnswer::Status::kDone) {
    return finish(number, {});
  } else if (read.step != Step::kValidate) {
    read.time_ms = std::max(read.time_ms, answer.time_ms);
    read.value_bytes += answer.values.size();
    part.answer = std::move(answer);
    if (read.value_bytes > NodeRead::kUncountedBytes &&
        !node_.memory->try_reserve(read.memory, MemoryConsumer::kCommands, read.value_bytes))
      return finish(number, {});
  }
  count_answer(number, read);
}

void LockFreeReader::count_answer(uint64_t number, Read& read) {
  if (--read.unanswered > 0) return;
  if (read.step == Step::kReadAndMark) return start_step(number, Step::kRead);
  if (read.step == Step::kRead && read.plan.parts().size() > 1) return start_step(number, Step::kValidate);
  TransactionMetrics& metrics = counters_.transactions;
  if (read.has_changed) {
    metrics.retries.add_owned();
    return start_attempt(number);
  }
  const std::vector<std::string> replies = read.plan.make_replies();
  if (!replies.empty()) {
    for (const ReadPlan::Part& part : read.plan.parts()) counters_.replica.lookups.add(part.answer.lookups);
    metrics.read.add_owned(replies.size());
    const Duration duration = loop_.now() - read.began;
    for (size_t left = replies.size(); left > 0; --left) metrics.duration.record_owned(duration);
  }
  finish(number, replies);
}

void LockFreeReader::finish(uint64_t number, std::span<const std::string> replies) {
  const std::shared_ptr<Read> read = std::move(reads_.extract(number).mapped());
  read->done(std::move(read->batch), replies);
}

void LockFreeReader::tick() {
  std::vector<uint64_t> late;
  for (const auto& [number, read] : reads_) {
    if (loop_.now() >= read->step_began + kUnlockedStepTimeout) late.push_back(number);
  }
  for (const uint64_t number : late) {
    if (reads_.contains(number)) finish(number, {});
  }
}

void LockFreeReader::fail_all_for_shutdown() {
  for (Run& run : std::exchange(gathered_, {}))
    run.done(std::move(run.batch), std::vector(run.commands, std::string(kShuttingDown)));
  while (!reads_.empty()) {
    const auto& [number, read] = *reads_.begin();
    finish(number, std::vector(read->batch.members.size(), std::string(kShuttingDown)));
  }
}

}  // namespace cairn::server
