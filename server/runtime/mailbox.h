// Batches of messages from one thread to another. Unlike a posted task, a batch need not wake its receiver.
#pragma once

#include <atomic>
#include <iterator>
#include <mutex>
#include <utility>
#include <vector>

#include "base/assert.h"

namespace cairn::server {

// Messages keep their order. Sender and receiver exchange their vectors, so a steady stream allocates nothing.
// Thread safety: one thread puts, and one takes.
template <typename Message>
class Mailbox {
 public:
  // Moves `batch`, which may be empty, behind the messages that wait. With `urgent` none of them may wait any longer.
  // Returns true if the caller must now wake the receiver, who then calls take().
  [[nodiscard]] bool put(std::vector<Message>& batch, bool urgent) {
    const std::lock_guard lock(mutex_);
    if (messages_.empty()) {
      messages_.swap(batch);
    } else {
      messages_.insert(messages_.end(), std::make_move_iterator(batch.begin()), std::make_move_iterator(batch.end()));
      batch.clear();
    }
    const bool wake = urgent && !messages_.empty() && !std::exchange(woken_, true);
    quiet_messages_.store(!woken_ && !messages_.empty(), std::memory_order_relaxed);
    return wake;
  }

  // Moves all messages into `batch`, which must be empty.
  void take(std::vector<Message>& batch) {
    const std::lock_guard lock(mutex_);
    hand_out(batch);
  }

  // Like take(), but only if no message is urgent. Urgent ones stay for the wake-up that is on its way.
  void take_quiet(std::vector<Message>& batch) {
    if (!quiet_messages_.load(std::memory_order_relaxed)) return;
    const std::lock_guard lock(mutex_);
    if (!woken_) hand_out(batch);
  }

 private:
  void hand_out(std::vector<Message>& batch) {
    CAIRN_ASSERT(batch.empty());
    batch.swap(messages_);
    woken_ = false;
    quiet_messages_.store(false, std::memory_order_relaxed);
  }

  std::mutex mutex_;
  std::vector<Message> messages_;             // Guarded by mutex_.
  bool woken_ = false;                        // The receiver has a wake-up for messages_. Guarded by mutex_.
  std::atomic<bool> quiet_messages_ = false;  // It spares take_quiet() the lock when there is nothing to take.
};

}  // namespace cairn::server
