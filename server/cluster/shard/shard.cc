// The turns and the timers of a shard.
#include "server/cluster/shard/shard.h"

#include <algorithm>

#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {

Shard::Shard(size_t number, ShardEnvironment env, ShardHost& host, const NodeState& node)
    : number_(number), env_(std::move(env)), host_(host), node_(node), paths_(node.options.data_dir, number) {}

Shard::~Shard() {
  *alive_ = false;
  stopped_ = true;
  loop_.stop();
}

void Shard::touch(Replica& replica) {
  if (!replica.set_touched(true)) touched_.push_back(replica.range());
}

void Shard::end_turn() {
  if (ending_turn_ || stopped_ || !log_) return;
  ending_turn_ = true;
  host_.hear_links();
  router_.withdraw_closed();
  FollowerReads& follower_reads = router_.follower_reads();
  for (messaging_.send_homewards(); !touched_.empty() || follower_reads.gathering(); messaging_.send_homewards()) {
    follower_reads.ask();
    std::vector<RangeId> ranges = std::exchange(touched_, {});
    std::ranges::sort(ranges);
    for (const RangeId range : ranges) {
      Replica* replica = find_replica(range);
      if (replica == nullptr) continue;
      replica->set_touched(false);
      if (!node_.directory.ordered().empty()) orders_.pursue(*replica);
      // While a log write is under way its successor gathers what is evaluated: one entry, message and sync for all.
      const bool gather = log_->writing();
      replica->end_turn(gather);
      if (gather && replica->has_unproposed()) gathering_.insert(range);
      follower_reads.applied(range);
      ranges_.attend(*replica);
      const Instant deadline = replica->next_deadline();
      Instant& known = deadline_of_.try_emplace(range, kNever).first->second;
      if (known != deadline) {
        deadlines_.erase({known, range});
        known = deadline;
        if (deadline != kNever) deadlines_.insert({deadline, range});
      }
    }
    convergent_.end_turn();
    // Appends leave before the own write starts: peers' disks work at the same time as ours.
    env_.data->flush();
    transport_dirty_ = false;
    log_->flush();
  }
  messaging_.end_turn();
  convergent_.end_turn();
  if (transport_dirty_) env_.data->flush();
  transport_dirty_ = false;
  ending_turn_ = false;
  arm_deadline_timer();
}

void Shard::arm_deadline_timer() {
  if (stopped_)
    return;  // nothing would be done about what is due: the timer would fire for ever, and the loop never end
  const Instant next = deadlines_.empty() ? kNever : deadlines_.begin()->first;
  if (next >= deadline_armed_) return;  // an earlier wake-up finds this one
  if (deadline_timer_ != 0) env_.loop->cancel(deadline_timer_);
  const Instant now = env_.clock->now();
  deadline_armed_ = next;
  deadline_timer_ = env_.loop->run_after(next > now ? next - now : 0, [this, alive = alive_] {
    if (!*alive) return;
    deadline_timer_ = 0;
    deadline_armed_ = kNever;
    const Instant now = env_.clock->now();
    std::vector<RangeId> due;
    for (const auto& [at, range] : deadlines_) {
      if (at > now) break;
      due.push_back(range);
    }
    for (RangeId range : due) {
      if (Replica* replica = find_replica(range)) replica->step(consensus::TimeReached{});
    }
    // The turn's end goes on and sets the timer again: a log write here would split what the turn brings in two.
  });
}

void Shard::on_log_durable(LogPosition position) {
  if (position > seen_durable_) {
    seen_durable_ = position;
    durable_moved_ = env_.clock->now();
  }
  std::vector<Replica*> waiting = std::exchange(awaiting_log_, {});
  std::ranges::sort(waiting, {}, &Replica::range);
  // What one of them does may write on, and inside of that more may get durable.
  for (Replica* replica : waiting) replica->log_durable(log_->durable());
  while (!after_durable_.empty() && after_durable_.begin()->first <= position) {
    Task task = std::move(after_durable_.begin()->second);
    after_durable_.erase(after_durable_.begin());
    task();
  }
  for (const RangeId range : gathering_) {
    if (Replica* replica = find_replica(range)) touch(*replica);
  }
  gathering_.clear();
}

void Shard::when_log_durable(Task task) {
  const LogPosition end = log_->end();
  if (log_->durable() >= end) {
    env_.loop->post(std::move(task));  // never inside the caller
    return;
  }
  after_durable_.emplace(end, std::move(task));
  log_->flush();
}

// A node with a full disk says so itself, and still serves reads.
bool Shard::log_moves() const {
  return log_->durable() >= log_->end() || now() < durable_moved_ + 2 * kSecond ||
         (!log_->writing() && !log_->has_room());
}

bool Shard::log_rests() const { return now() > durable_moved_ + 3 * kSecond; }

void Shard::tick(Instant now) {
  disk_watch_.look(now);
  if (!log_moves()) log_->flush();  // records that nobody has asked to write are no fault of the disk
  ranges_.tick();
  orders_.tick();
  snapshots_.tick(now);
  router_.tick(now);
  convergent_.tick(now);
  messaging_.tick(now);
  purge_.tick(log_->pinning_groups(node_.options.log_budget_bytes));
  if (!log_->has_room()) {
    host_.use_reserve();
    log_->flush();  // looks for space again
  }
  host_.check_reserve();
  resume_writes();
  expire_keys();
}

void Shard::forget(Replica& replica) {
  const RangeId range = replica.range();
  std::erase(awaiting_log_, &replica);
  if (const auto known = deadline_of_.extract(range)) deadlines_.erase({known.mapped(), range});
  ++status_changes_;
  host_.replica_removed(range);
  repairs_.forget(range);
  convergent_.forget(range);
  router_.replica_removed(range);
}

void Shard::stop() {
  convergent_.stop();
  for (const auto& [range, replica] : ranges_.all()) replica->abandon();
  router_.fail_all();
  if (log_) log_->flush();
  stopped_ = true;
  loop_.stop();
  router_.fail_own_calls();
}

Task Shard::unless_stopped(Task task) {
  return [this, alive = alive_, task = std::move(task)]() mutable {
    if (*alive && !stopped_) task();
  };
}

void Shard::run_later(Task task) { env_.loop->post(unless_stopped(std::move(task))); }

void Shard::run_after(Duration delay, Task task) { env_.loop->run_after(delay, unless_stopped(std::move(task))); }

}  // namespace cairn::server
