// Changes of rows that are too large to be decoded on the range loop. A background thread works on a copy of the row,
// and its result counts only if the row is still the same. The changes of one row take turns, so it usually is.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/call/loop.h"

namespace cairn::server {

// Called when a change of a row has ended. `error` is empty, or the error reply that says why it may not be durable.
using StepDone = std::move_only_function<void(std::string_view error)>;
// An edit gets the row, which is empty if there is none. It returns the new row, an empty one to remove it, or nothing
// to leave it as it is.
using RowEdit = std::move_only_function<std::optional<std::string>(std::string_view row)>;

// What a step does to the rows. A full disk refuses only a step that adds data.
enum class StepUse : uint8_t {
  kReads,
  kAdds,
  kFrees,  // It deletes a key, removes a row, or writes the one row of the replica's own state.
};

struct LargeChange {
  std::string key, row_key;
  uint64_t writer = 0;
  size_t bytes = 0;  // The memory that the change holds while it waits.
  // Runs on the loop, and returns the background work for this row, or null if nothing is to be changed. The row
  // outlives the work. If the row changes meanwhile, `prepare` is called again.
  std::move_only_function<Task(const std::string& row)> prepare;
  RowEdit edit;  // Runs after the background work, if the row is still the same.
  StepDone done;
  StepUse use = StepUse::kAdds;
  uint64_t added_bytes = 0;  // By about so much the row may grow.
};

// Thread safety: on the range loop.
class LargeChanges {
 public:
  using EditRow = std::function<void(const LargeChange& change, RowEdit edit, StepDone done)>;
  LargeChanges(const Loop& loop, EditRow edit_row) : loop_(loop), edit_row_(std::move(edit_row)) {}

  void enqueue(LargeChange change);
  size_t bytes() const { return bytes_; }  // The memory of the changes that have not made their edit yet.
  // Fails all changes that wait or work, and all later ones, with this error. Requires: no edit of a row is under way.
  void close_and_fail_all(std::string_view error);

 private:
  using Change = std::shared_ptr<LargeChange>;
  void start_background_work(const Change& change);
  void store_result_or_retry(const Change& change, const std::shared_ptr<const std::string>& base);
  void dequeue_and_start_next(const Change& change);
  void dequeue_and_run_callback(const Change& change, std::string_view error);

  const Loop& loop_;
  EditRow edit_row_;
  // The queued changes of each row. Only the first one in each queue is being worked on.
  std::map<std::string, std::deque<Change>> by_row_;
  size_t bytes_ = 0;
  std::string ended_;
  std::shared_ptr<LargeChanges*> self_ = std::make_shared<LargeChanges*>(this);
};

}  // namespace cairn::server
