#include "server/coordination/indexes/index_maintenance.h"

#include "base/assert.h"
#include "server/call/command_sink.h"
#include "server/call/outcome.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/commands/index/global_index_writer.h"
#include "server/commands/index/maintenance_step.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/coordination/transactions/transaction_coordinator.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr std::array<size_t, 4> kStepsAtOnce{4, 1, 64, 64};  // The limit of concurrent steps for each Kind.
constexpr Duration kGatherFor = 10 * kMillisecond;  // Writes are collected for this long, and then published together.
// While other commands run, a pass pauses for twice the duration of its last step, up to a maximum.
constexpr Duration kRestOfPass = 2, kRestMax = 20 * kMillisecond;
// Short passes, as after a split, finish quickly. After this many steps, a pass slows down to a tenth of the time.
constexpr uint64_t kStepsOfBriefPasses = 64;
constexpr Duration kRestOfLongPass = 9;
// A pass yields this long for each use of a key by others, up to a maximum. A few commands a second hardly delay it.
constexpr Duration kYieldForUse = 2 * kMillisecond, kYieldMax = 100 * kMillisecond;
constexpr Duration kAfterTrouble = 200 * kMillisecond;
constexpr Duration kStepTimeMax = kSecond;  // A step waits this long for a leader, and then makes way for other ranges.
// The session id under which steps are routed. No connection has such an id.
constexpr uint64_t kOwnLine = uint64_t{1} << 62;
}  // namespace

void IndexMaintenance::schedule_index_updates(RangeId range, bool with_full_pass) {
  if (with_full_pass) add_task({range, kPass});
  add_task({range, kDrain});
}

void IndexMaintenance::schedule_feed_publishing(RangeId range, bool maintains_stream) {
  add_task({range, kPublishFeed});
  if (maintains_stream) add_task({range, kMaintainStream});
}

void IndexMaintenance::add_task(Name name) {
  const auto [task, fresh] = tasks_.try_emplace(name);
  task->second.again = !fresh;
  if (fresh && name.second == kPass) {
    pass_steps_ = 0;
    key_uses_ = count_key_uses();
  }
  if (fresh) enqueue_after_pause(name, name.second == kPass ? 0 : kGatherFor);
}

void IndexMaintenance::enqueue_after_pause(Name name, Duration pause) {
  Task task = [this, name] {
    queued_.at(name.second).push_back(name);
    start_queued_task_steps();
  };
  pause == 0 ? loop_.run_later(std::move(task)) : void(loop_.run_after(pause, std::move(task)));
}

void IndexMaintenance::start_queued_task_steps() {
  for (size_t kind = 0; kind < queued_.size(); ++kind) {
    while (!queued_.at(kind).empty() && running_.at(kind) < kStepsAtOnce.at(kind)) {
      const Name name = queued_.at(kind).front();
      queued_.at(kind).pop_front();
      run_task_step(name);
    }
  }
}

// The work is dropped if this node has lost the leadership, because the next leader starts its own.
void IndexMaintenance::run_task_step(Name name) {
  const Replica* replica = ranges_.find(name.first);
  if (replica == nullptr || replica->core().role() != consensus::Role::kLeader) return void(tasks_.erase(name));
  if (!replica->leads()) return enqueue_after_pause(name, name.second == kPublishFeed ? kGatherFor : kAfterTrouble);
  ++running_.at(name.second);
  if (name.second >= kPublishFeed) {
    tasks_.at(name).again = false;
    auto done = [this, name](std::optional<Duration> pause) {
      pause ? end_step_and_requeue(name, *pause) : continue_or_finish_task(name, {});
    };
    return name.second == kMaintainStream ? feeds_.end_old_feeds_and_trim_stream(name.first, done)
                                          : feeds_.publish_next_page(name.first, done);
  }
  counters_.indexes.steps.add_owned();
  TaskState& task = tasks_.at(name);
  if (task.position.empty()) task.again = false;
  const CommandSpec& spec = name.second == kPass ? indexing::kIndexPassCommand : indexing::kIndexDrainCommand;
  const std::string position = task.position;
  std::vector<std::string_view> argv{spec.name, position};
  // Yield to other commands with a short step, unless terms are being published: that costs round trips for each step.
  if (name.second == kPass && loop_.now() < yields_until_ && task.published.empty())
    argv.insert(argv.begin() + 1, indexing::kShortStep);
  // The progress that a step reports must survive the loss of this node, whatever the keyspace's durability.
  const CommandCall call{&spec,
                         argv,
                         {replica->keyspace(), static_cast<uint16_t>(replica->shape().first_slot)},
                         2,
                         {{}, Consistency::kQuorum}};
  auto done = [this, name, began = loop_.now()](std::string_view reply) {
    Task next = [this, name, reply = std::string(reply)] { on_step_reply(name, reply); };
    const Duration rest = name.second == kPass ? count_step_and_choose_pause(loop_.now() - began) : 0;
    rest == 0 ? loop_.run_later(std::move(next)) : void(loop_.run_after(rest, std::move(next)));
  };
  range_router_.ask(call, name.first, std::move(done), loop_.now() + kStepTimeMax);
}

// Counts a step of a pass, and returns the pause that follows it.
Duration IndexMaintenance::count_step_and_choose_pause(Duration step_time) {
  const bool is_long = ++pass_steps_ > kStepsOfBriefPasses;
  return other_commands_ran_recently() ? std::min(step_time * (is_long ? kRestOfLongPass : kRestOfPass), kRestMax) : 0;
}

// The pages of queries and of FT.INFO do not count. They scan until the pass ends, so yielding would make them slower.
uint64_t IndexMaintenance::count_key_uses() const {
  const ReplicaMetrics& replicas = counters_.replica;
  return replicas.lookups.hits.get() + replicas.lookups.misses.get() + replicas.writes_acked.get();
}

// Whether other commands have run lately. The last step of the pass was a write itself.
bool IndexMaintenance::other_commands_ran_recently() {
  const uint64_t before = std::exchange(key_uses_, count_key_uses());
  const uint64_t others = std::max<uint64_t>(key_uses_ - before, 1) - 1;
  const Instant now = loop_.now();
  yields_until_ = std::min(std::max(yields_until_, now) + others * kYieldForUse, now + kYieldMax);
  return now < yields_until_;
}

void IndexMaintenance::on_step_reply(Name name, std::string_view reply) {
  auto done = decode_bulk<indexing::MaintenanceStep>(reply);
  const Replica* replica = ranges_.find(name.first);
  if (!done || replica == nullptr) return end_step_and_requeue(name, kAfterTrouble);
  if (!done->keys.empty())
    return publish_index_terms(name, replica->keyspace(), std::move(done->keys), std::move(done->next));
  tasks_.at(name).published.clear();
  continue_or_finish_task(name, std::move(done->next));
}

void IndexMaintenance::publish_index_terms(Name name, KeyspaceId keyspace, std::vector<std::string> keys,
                                           std::string next) {
  std::vector<std::string_view> argv{indexing::kPublishTermsCommand.name};
  argv.insert(argv.end(), keys.begin(), keys.end());
  // If the step returns the same keys again, this node and the range disagree about the indexes. Pause, so as not to
  // spin.
  TaskState& task = tasks_.at(name);
  const Duration pause = task.published == keys ? kGatherFor : 0;
  const OwnedCommand command({&indexing::kPublishTermsCommand,
                              argv,
                              {keyspace, kAcrossRanges},
                              2,
                              {{ReplyTarget::Kind::kCallback, {}, kOwnLine | ++publications_, 0}}});
  task.published = std::move(keys);
  auto done = [this, name, keyspace, pause, next = std::move(next)](std::string_view reply,
                                                                    const KeyMoments* /*moments*/) {
    if (reply.starts_with('+')) {
      counters_.indexes.published.add_owned(tasks_.at(name).published.size());
      // Run another step, because a publication may leave some terms for the next one.
      if (name.second == kDrain) tasks_.at(name).again = true;
      return continue_or_finish_task(name, next, pause);
    }
    if (take_head(reply).type == '*') {
      const auto index = static_cast<uint64_t>(take_head(reply).number);
      system_rows_.submit_to_system_leader({.kind = Request::Kind::kTellOfIndex,
                                            .slot = keyspace.value,
                                            .serial = index,
                                            .text = std::string(take_head(reply).text)},
                                           [](std::string_view /*reply*/) {});
    } else if (reply.starts_with("-ERR") && std::exchange(tasks_.at(name).trouble, reply) != reply) {
      loop_.note(LogLevel::kWarn, "range " + std::to_string(name.first.value) +
                                      " cannot publish terms of its indexes: " + std::string(take_head(reply).text));
    }
    end_step_and_requeue(name, kAfterTrouble);
  };
  transactions_.enqueue_for_session(
      {.command = command, .done = std::move(done), .may_forward = false, .batch_max = 1});
}

void IndexMaintenance::continue_or_finish_task(Name name, std::string next, Duration pause) {
  TaskState& task = tasks_.at(name);
  task.position = std::move(next);
  if (!task.position.empty()) return end_step_and_requeue(name, pause);
  if (name.second == kPass) add_task({name.first, kDrain});  // Publish the terms that the pass has left in the outbox.
  if (task.again) return end_step_and_requeue(name, kGatherFor);
  tasks_.erase(name);
  --running_.at(name.second);
  loop_.run_later([this] { start_queued_task_steps(); });
}

void IndexMaintenance::end_step_and_requeue(Name name, Duration pause) {
  CAIRN_ASSERT_MSG(running_.at(name.second) > 0, "each step ends once");
  --running_.at(name.second);
  enqueue_after_pause(name, pause);
  if (pause != 0) loop_.run_later([this] { start_queued_task_steps(); });
}

}  // namespace cairn::server
