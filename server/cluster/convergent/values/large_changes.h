// Changes of rows that are too large to be taken apart on the loop. A background thread works on a copy of the row, and
// its result counts only if the row is still the same. The changes of one row take turns, so that holds as a rule.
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

// `error`: empty, or the reply that says why the step may not be durable.
using StepDone = std::move_only_function<void(std::string_view error)>;
// It gets the row, empty if there is none. It may return the next one, which is empty to remove it.
using RowEdit = std::move_only_function<std::optional<std::string>(std::string_view row)>;

struct LargeChange {
  std::string key, row_key;
  uint64_t writer = 0;
  size_t bytes = 0;  // that it holds while it waits
  // On the loop: the work on this row, which outlives it. It may be asked again. Null: nothing is to be changed.
  std::move_only_function<Task(const std::string& row)> prepare;
  RowEdit edit;  // after that work, with the same row
  StepDone done;
};

// Thread safety: on the range loop.
class LargeChanges {
 public:
  using EditRow = std::function<void(const LargeChange& change, RowEdit edit, StepDone done)>;
  LargeChanges(const Loop& loop, EditRow edit_row) : loop_(loop), edit_row_(std::move(edit_row)) {}

  void add(LargeChange change);
  size_t bytes() const { return bytes_; }  // of those that have not made their edit
  // Those that wait or work end with the error, and so do all later ones. Requires: no step is under way.
  void end(std::string_view error);

 private:
  using Change = std::shared_ptr<LargeChange>;
  void begin(const Change& change);
  void apply(const Change& change, const std::shared_ptr<const std::string>& base);
  void leave(const Change& change);
  void finish(const Change& change, std::string_view error);

  const Loop& loop_;
  EditRow edit_row_;
  std::map<std::string, std::deque<Change>> by_row_;  // the first one has the turn
  size_t bytes_ = 0;
  std::string ended_;
  std::shared_ptr<LargeChanges*> self_ = std::make_shared<LargeChanges*>(this);
};

}  // namespace cairn::server
