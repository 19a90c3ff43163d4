// Coroutines whose stacks are threads. Lua and the evaluators keep their state in thread-local variables, which a
// switch of stacks within one thread would mix up.
#pragma once

#include <pthread.h>

#include <condition_variable>
#include <memory>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/coroutines.h"
#include "base/steps.h"

namespace cairn::server {

// Threads begin when they are needed. Thread safety: any thread.
class ThreadCoroutines final : public Coroutines {
 public:
  static constexpr size_t kCoroutinesMax = 16;

  // A thread that is kept has its Lua state and its compiled scripts ready. A process that forks must keep none.
  explicit ThreadCoroutines(bool keeps_threads = true) { pool_->keeps_threads = keeps_threads; }

  std::unique_ptr<Coroutine> make(Task body) override {
    const std::scoped_lock lock(pool_->mutex);
    if (pool_->lent == kCoroutinesMax) return nullptr;
    try {
      if (pool_->idle.empty()) pool_->idle.push_back(std::make_unique<Worker>());
    } catch (const std::system_error&) {
      return nullptr;  // The system gives no further thread.
    }
    std::unique_ptr<Worker> worker = std::move(pool_->idle.back());
    pool_->idle.pop_back();
    ++pool_->lent;
    worker->assign(std::move(body));
    return std::make_unique<Loan>(pool_, std::move(worker));
  }

 private:
  // A thread that runs one body after another. Invariant: only the side whose turn it is touches body_ and steps_.
  class Worker {
   public:
    Worker() : thread_([this] { work(); }) {}
    ~Worker() {
      CAIRN_ASSERT_MSG(!body_, "a coroutine is destroyed before its body has returned");
      give_turn(Side::kWorker);
      thread_.join();
    }

    void assign(Task body) { body_ = std::move(body); }
    bool has_body() const { return static_cast<bool>(body_); }
    void resume() {
      give_turn(Side::kWorker);
      await_turn(Side::kCaller);
      steps_of_thread() += steps_;
    }
    void suspend() {
      steps_ = std::exchange(steps_of_thread(), 0);
      give_turn(Side::kCaller);
      await_turn(Side::kWorker);
    }

   private:
    enum class Side : uint8_t { kCaller, kWorker };

    // The thread's main loop. It ends when it is resumed without a body to run.
    void work() {
      pthread_setname_np(pthread_self(), "cairn-script");
      for (await_turn(Side::kWorker); body_; suspend()) {
        body_();
        body_ = nullptr;
      }
    }
    void give_turn(Side side) {
      {
        const std::scoped_lock lock(mutex_);
        turn_ = side;
      }
      changed_.notify_all();
    }
    void await_turn(Side side) {
      std::unique_lock lock(mutex_);
      changed_.wait(lock, [&] { return turn_ == side; });
    }

    std::mutex mutex_;
    std::condition_variable changed_;
    Side turn_ = Side::kCaller;  // guarded by mutex_
    Task body_;
    uint64_t steps_ = 0;  // The work of the body counts as that of its caller.
    std::thread thread_;
  };

  struct Pool {
    std::mutex mutex;
    std::vector<std::unique_ptr<Worker>> idle;  // guarded by mutex
    size_t lent = 0;                            // guarded by mutex
    bool keeps_threads = true;
  };

  class Loan final : public Coroutine {
   public:
    Loan(std::shared_ptr<Pool> pool, std::unique_ptr<Worker> worker)
        : pool_(std::move(pool)), worker_(std::move(worker)) {}
    ~Loan() override {
      CAIRN_ASSERT_MSG(!worker_->has_body(), "a coroutine is destroyed before its body has returned");
      const std::scoped_lock lock(pool_->mutex);
      --pool_->lent;
      if (pool_->keeps_threads) pool_->idle.push_back(std::move(worker_));
    }

    bool resume() override {
      CAIRN_ASSERT(worker_->has_body());
      worker_->resume();
      return !worker_->has_body();
    }
    void suspend() override { worker_->suspend(); }

   private:
    const std::shared_ptr<Pool> pool_;
    std::unique_ptr<Worker> worker_;
  };

  const std::shared_ptr<Pool> pool_ = std::make_shared<Pool>();
};

}  // namespace cairn::server
