#include "server/ranges/convergent/values/large_changes.h"

#include <utility>

#include "base/assert.h"

namespace cairn::server {

void LargeChanges::enqueue(LargeChange change) {
  if (!ended_.empty()) return change.done(ended_);
  bytes_ += change.bytes;
  std::deque<Change>& line = by_row_[change.row_key];
  const Change added = line.emplace_back(std::make_shared<LargeChange>(std::move(change)));
  if (line.size() == 1) start_background_work(added);
}

// The background work starts from a row that may not be durable yet. The step that stores the result waits for that.
void LargeChanges::start_background_work(const Change& change) {
  const auto began = std::make_shared<bool>(false);
  const auto copy = [this, change, began](std::string_view row) {
    const auto base = std::make_shared<const std::string>(row);
    Task work = change->prepare(*base);
    *began = work != nullptr;
    if (!*began) return std::optional<std::string>();
    loop_.run_command_in_background([base, work = std::move(work)]() mutable { work(); },
                                    [weak = std::weak_ptr(self_), waiting = std::weak_ptr(change), base] {
                                      if (const auto self = weak.lock())
                                        (*self)->store_result_or_retry(waiting.lock(), base);
                                    });
    return std::optional<std::string>();
  };
  edit_row_(*change, copy, [this, change, began](std::string_view error) {
    if (!*began) dequeue_and_run_callback(change, error);
  });
}

void LargeChanges::store_result_or_retry(const Change& change, const std::shared_ptr<const std::string>& base) {
  const auto stale = std::make_shared<bool>(false);
  const auto edit = [this, change, base, stale](std::string_view row) -> std::optional<std::string> {
    *stale = row != *base;
    if (*stale) return std::nullopt;
    dequeue_and_start_next(change);
    return change->edit(row);
  };
  edit_row_(*change, edit, [this, change, stale](std::string_view error) {
    *stale&& error.empty() ? start_background_work(change) : dequeue_and_run_callback(change, error);
  });
}

// The next change of the row starts in a separate task, so that it never runs inside the current step.
void LargeChanges::dequeue_and_start_next(const Change& change) {
  const auto line = by_row_.find(change->row_key);
  if (line == by_row_.end() || line->second.front() != change) return;
  CAIRN_ASSERT_MSG(bytes_ >= change->bytes, "a change leaves its line once");
  bytes_ -= change->bytes;
  line->second.pop_front();
  if (line->second.empty()) return void(by_row_.erase(line));
  loop_.run_later([weak = std::weak_ptr(self_), next = std::weak_ptr(line->second.front())] {
    if (const auto self = weak.lock()) (*self)->start_background_work(next.lock());
  });
}

void LargeChanges::dequeue_and_run_callback(const Change& change, std::string_view error) {
  dequeue_and_start_next(change);
  if (change->done) std::exchange(change->done, nullptr)(error);
}

void LargeChanges::close_and_fail_all(std::string_view error) {
  ended_ = error;
  self_.reset();
  bytes_ = 0;
  for (const auto& [row_key, line] : std::exchange(by_row_, {})) {
    for (const Change& change : line) dequeue_and_run_callback(change, error);
  }
}

}  // namespace cairn::server
