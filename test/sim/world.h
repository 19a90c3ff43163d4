// Virtual time: one queue of events, the random generators, and one trace hash. Everything of a simulated cluster hangs
// on it.
#pragma once

#include <cstdint>
#include <cstdio>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <queue>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/executor.h"
#include "base/random.h"

namespace cairn::sim {

// Returns an exponentially distributed duration with this mean.
Duration draw_exponential(Random& random, Duration mean);

class World {
 public:
  explicit World(uint64_t seed) : seed_(seed) {}

  // Returns a generator that depends only on the seed and on `purpose`.
  SeededRandom generator(std::string_view purpose) const { return SeededRandom(hash64(purpose, seed_)); }

  Instant now() const { return now_; }
  // Runs `task` at `at` (not before now). Events of one instant run in order of scheduling.
  void at(Instant at, Task task) {
    if (free_places_.empty()) {
      free_places_.push_back(tasks_.size());
      tasks_.emplace_back();
    }
    tasks_[free_places_.back()] = std::move(task);
    events_.push(Event{std::max(at, now_), next_++, free_places_.back()});
    free_places_.pop_back();
  }
  void after(Duration delay, Task task) { at(now_ + delay, std::move(task)); }
  // Runs the next event; false: there is none.
  bool step() {
    if (events_.empty()) return false;
    Event event = events_.top();
    events_.pop();
    now_ = event.at;
    ++ran_;
    steps_ = 0;
    Task task = std::exchange(tasks_[event.place], nullptr);
    free_places_.push_back(event.place);
    task();
    return true;
  }
  uint64_t events() const { return ran_; }
  // Time stands still within an event, so a loop that spins would hang the simulator. Looks at a clock count its steps.
  void count_step() { CAIRN_ASSERT_MSG(++steps_ < kStepsOfTurnMax, "one turn of a loop does not end"); }
  // Destroys what was to happen, as long as what it refers to is there.
  void forget_events() {
    events_ = {};
    free_places_.clear();
    std::exchange(tasks_, {}).clear();
  }
  // What happened, in order: two runs of one seed must agree.
  void trace(std::string_view what, uint64_t a = 0, uint64_t b = 0) {
    hash_ = hash64(what, hash_ ^ (now_ * 0x9E3779B97F4A7C15ull) ^ (a << 32) ^ b);
    if (verbose)
      std::printf("%10.6f %.*s %llu %llu\n", static_cast<double>(now_) * 1e-9, static_cast<int>(what.size()),
                  what.data(), static_cast<unsigned long long>(a), static_cast<unsigned long long>(b));
  }
  uint64_t hash() const { return hash_; }

  bool verbose = false;

 private:
  const uint64_t seed_;  // It is declared before the generators, which are made from it.

 public:
  // Each concern has its own generator. With a shared one, a new timer or message in the node would take numbers away
  // from the others, and every seed would get another configuration and other faults.
  SeededRandom setup = generator("setup");            // The configuration of a run.
  SeededRandom random = generator("workload");        // What the clients send, and when.
  SeededRandom faults = generator("faults");          // Which fault strikes where, and when.
  SeededRandom network = generator("network");        // The delay and the fate of each message.
  SeededRandom scheduling = generator("scheduling");  // How long tasks, timers and disk writes take.
  SeededRandom machines = generator("machines");      // Each machine takes the seeds of its own generators from it.
  // Draws a pause of the workload.
  Duration exponential(Duration mean) { return draw_exponential(random, mean); }

 private:
  struct Event {
    Instant at;
    uint64_t order;
    size_t place;                               // in tasks_
    bool operator<(const Event& other) const {  // the queue's top is the earliest
      return at != other.at ? at > other.at : order > other.order;
    }
  };
  static constexpr uint64_t kStepsOfTurnMax = 200'000;
  Instant now_ = kSecond;
  uint64_t steps_ = 0;
  uint64_t next_ = 0;
  uint64_t ran_ = 0;
  uint64_t hash_ = 0;
  std::priority_queue<Event> events_;
  std::vector<Task> tasks_;
  std::vector<size_t> free_places_;
};

// One node's clocks. The monotonic one drifts, and stops while the host pauses the machine. The wall clock also jumps,
// freezes and strobes.
class SimClock final : public Clock {
 public:
  explicit SimClock(World& world) : world_(world) {}
  Instant now() const override {
    world_.count_step();
    const uint64_t elapsed = running_time() - since_;
    return base_ + elapsed + static_cast<uint64_t>(static_cast<int64_t>(elapsed) / 1'000'000 * drift_ppm_);
  }
  uint64_t wall_ms() const override {
    const uint64_t t = frozen_ ? frozen_at_ : world_.now();
    return static_cast<uint64_t>(static_cast<int64_t>(1'700'000'000'000 + t / kMillisecond) + wall_offset_ms_);
  }
  void set_drift(int64_t ppm) {
    base_ = now();
    since_ = running_time();
    drift_ppm_ = ppm;
  }
  void stop_for(Duration time) {
    stopped_for_ += time;
    stopped_until_ = world_.now() + time;
  }
  void resume() {
    stopped_for_ = world_.now() - running_time();
    stopped_until_ = std::min(stopped_until_, world_.now());
  }
  Instant stopped_until() const { return stopped_until_; }
  Duration stopped_for() const { return stopped_for_; }  // The sum of all stops.
  void jump_wall(int64_t ms) { wall_offset_ms_ += ms; }
  void set_wall_offset(int64_t ms) { wall_offset_ms_ = ms; }
  void freeze_wall(bool frozen) {
    frozen_ = frozen;
    frozen_at_ = world_.now();
  }
  // Real duration after which this clock has moved by `d`.
  Duration real(Duration d) const {
    return static_cast<Duration>(static_cast<int64_t>(d) - static_cast<int64_t>(d) / 1'000'000 * drift_ppm_);
  }

 private:
  Instant running_time() const { return std::max(world_.now(), stopped_until_) - stopped_for_; }

  World& world_;
  Instant stopped_until_ = 0;
  Duration stopped_for_ = 0;
  Instant base_ = kSecond;
  Instant since_ = kSecond;
  int64_t drift_ppm_ = 0;
  int64_t wall_offset_ms_ = 0;
  bool frozen_ = false;
  Instant frozen_at_ = 0;
};

// The state of one process that its loops share: alive, paused, slow.
struct Process {
  bool alive = true;
  Instant paused_until = 0;
  uint64_t slowness = 1;  // tasks take so many times as long
};

// One loop of a process. Tasks run in order, each taking a little time; none runs in a dead process.
class SimExecutor final : public Executor {
 public:
  SimExecutor(World& world, SimClock& clock, std::shared_ptr<Process> process, Task after_task)
      : world_(world), clock_(clock), process_(std::move(process)), after_task_(std::move(after_task)) {}
  void post(Task task) override { schedule(world_.now() + world_.scheduling.between(500, 5000), std::move(task)); }
  TimerId run_after(Duration delay, Task task) override {
    const TimerId id = next_timer_++;
    auto live = std::make_shared<bool>(true);
    timers_[id] = live;
    // A late wake-up is normal.
    arm(clock_.real(delay) + world_.scheduling.between(1000, 100'000), id, live, std::move(task));
    return id;
  }
  void cancel(TimerId timer) override {
    const auto found = timers_.find(timer);
    if (found == timers_.end()) return;
    *found->second = false;
    timers_.erase(found);
  }

 private:
  // A timer goes by the monotonic clock, so it fires later by the time for which that clock stops.
  void arm(Duration real, TimerId id, const std::shared_ptr<bool>& live, Task task) {
    const Duration stopped = clock_.stopped_for();
    world_.after(real, [this, process = process_, stopped, live, id, task = std::move(task)]() mutable {
      if (!process->alive || !*live) return;
      if (clock_.stopped_for() > stopped) return arm(clock_.stopped_for() - stopped, id, live, std::move(task));
      schedule(world_.now(), [this, live, id, task = std::move(task)]() mutable {
        if (!*live) return;
        timers_.erase(id);
        task();
      });
    });
  }
  void schedule(Instant at, Task task) {
    if (!process_->alive) return;
    last_ = std::max(last_ + 1, at);
    run_at(last_, std::move(task));
  }
  void run_at(Instant at, Task task) {
    world_.at(at, [this, process = process_, task = std::move(task)]() mutable {
      if (!process->alive) return;
      if (process->paused_until > world_.now()) {  // stopped: everything waits, in order
        run_at(process->paused_until, std::move(task));
        return;
      }
      const uint64_t cost = world_.scheduling.between(1000, 10'000) * process->slowness;
      last_ = std::max(last_, world_.now() + cost);
      task();
      if (process->alive && after_task_) after_task_();
    });
  }

  World& world_;
  SimClock& clock_;
  std::shared_ptr<Process> process_;
  Task after_task_;
  Instant last_ = 0;
  TimerId next_timer_ = 1;
  std::map<TimerId, std::shared_ptr<bool>> timers_;
};

// Background threads: slices of jobs, one after another, each taking disk-like time.
class SimBackground final : public BackgroundExecutor {
 public:
  SimBackground(World& world, std::shared_ptr<Process> process) : world_(world), process_(std::move(process)) {}
  void submit(JobPriority priority, Slice slice) override {
    (priority == JobPriority::kHigh ? high_ : low_).push_back(std::make_shared<Slice>(std::move(slice)));
    wake();
  }
  uint64_t slowness = 1;

 private:
  void wake() {
    if (running_ || (high_.empty() && low_.empty())) return;
    running_ = true;
    world_.after(world_.scheduling.between(20, 400) * kMicrosecond * slowness, [this, process = process_] {
      if (!process->alive) return;
      running_ = false;
      if (process->paused_until > world_.now()) {
        running_ = true;
        world_.at(process->paused_until, [this, process] {
          if (!process->alive) return;
          running_ = false;
          wake();
        });
        return;
      }
      auto& queue = !high_.empty() ? high_ : low_;
      if (queue.empty()) return;
      const std::shared_ptr<Slice> slice = queue.front();
      queue.pop_front();
      if ((*slice)()) queue.push_back(slice);
      wake();
    });
  }
  World& world_;
  std::shared_ptr<Process> process_;
  std::deque<std::shared_ptr<Slice>> high_, low_;
  bool running_ = false;
};

}  // namespace cairn::sim
