#include "server/coordination/moves/key_copy.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/call/outcome.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/key_move/moved_rows.h"

namespace cairn::server {
namespace {
constexpr size_t kCopyStepsMax = 16, kRangesCopyingRowsMax = 4;
constexpr Duration kReadChangesEvery = 250 * kMillisecond, kLookForFenceEvery = kMillisecond;
constexpr Duration kRetryStepAfter = 20 * kMillisecond;
constexpr Duration kTellStepErrorAfter = 2 * kSecond, kFullDiskPatience = 3 * kSecond;
}  // namespace

KeyCopy::KeyCopy(KeyMoveRanges& ranges, const KeyMove::Progress& progress, std::function<void()> changed)
    : DataPlanePart(ranges), ranges_(ranges), rows_id_(progress.rows_id), changed_(std::move(changed)) {
  for (const KeyMove::Part& part : progress.parts) parts_.push_back({part});
}

void KeyCopy::catch_up() {
  ++round_;
  for (Part& part : parts_) part.changes_due_at = 0;
}

void KeyCopy::copy_up_to(const std::map<RangeId, LogIndex>& marks) {
  mode_ = Mode::kUpToMarks;
  for (Part& part : parts_) {
    const auto mark = marks.find(part.range);
    if (mark == marks.end()) stop_ = {KeyMoveReport::Event::kChangesLost, "the ranges of the source have changed"};
    if (mark != marks.end()) part.mark = mark->second;
  }
  catch_up();
}

void KeyCopy::copy_until_fenced() {
  mode_ = Mode::kUntilFenced;
  catch_up();
}

bool KeyCopy::has_all_rows() const { return std::ranges::all_of(parts_, &Part::is_copied); }

bool KeyCopy::has_caught_up() const {
  return std::ranges::all_of(parts_, [this](const Part& part) { return part.round == round_; });
}

std::vector<KeyMove::Part> KeyCopy::parts() const { return {parts_.begin(), parts_.end()}; }

uint64_t KeyCopy::percent_of_rows() const {
  uint64_t sum = 0;
  for (const Part& part : parts_) {
    const sharding::RangeDescriptor* row = node_.directory.find_range(part.range);
    sum += part.is_copied ? KeyMove::kAllPercent : row != nullptr ? percent_of_range_before(part.cursor, *row) : 0;
  }
  return sum / std::max<size_t>(parts_.size(), 1);
}

std::string KeyCopy::waits_for() const {
  const auto failing = std::ranges::find_if(parts_, [this](const Part& part) {
    return !part.error.empty() && loop_.now() >= part.failing_since + kTellStepErrorAfter;
  });
  return failing == parts_.end() ? ""
                                 : fmt::format("range {} cannot be copied: {}", failing->range.value, failing->error);
}

// Changes come before rows, because the source keeps only a limited amount of them.
void KeyCopy::advance() {
  if (stop_ || mode_ == Mode::kHold) return;
  const Instant now = loop_.now();
  size_t rows_end = 0;
  for (size_t copying = 0; rows_end < parts_.size() && copying < kRangesCopyingRowsMax; ++rows_end)
    copying += parts_[rows_end].is_copied ? 0 : 1;
  Instant next = kNever;
  for (size_t left = parts_.size(); left > 0 && steps_ < kCopyStepsMax; --left) {
    const size_t at = std::exchange(next_part_, (next_part_ + 1) % parts_.size());
    Part& part = parts_[at];
    if (part.is_busy || (mode_ != Mode::kFollow && part.round == round_)) continue;
    const bool has_rows = !part.is_copied && at < rows_end;
    const Instant due = std::max(part.retry_at, has_rows ? 0 : part.changes_due_at);
    if (due <= now)
      begin_step(part, part.changes_due_at <= now ? KeyMoveRead::Kind::kChanges : KeyMoveRead::Kind::kRows);
    if (due > now) next = std::min(next, due);
  }
  if (next != kNever) advance_after(next - now);
}

void KeyCopy::advance_after(Duration delay) {
  const Instant at = loop_.now() + delay;
  if (at >= timer_at_) return;
  timer_at_ = at;
  loop_.run_after(delay, ranges_.life().guard([this, at] {
    if (timer_at_ == at) timer_at_ = kNever;
    changed_();
  }));
}

void KeyCopy::begin_step(Part& part, KeyMoveRead::Kind kind) {
  ++steps_;
  part.is_busy = true;
  part.kind = kind;
  ranges_.read(part.range,
               {.kind = kind,
                .generation = part.generation,
                .position = part.position,
                .last_index = mode_ == Mode::kUpToMarks ? part.mark : LogIndex(),
                .rows_id = rows_id_,
                .cursor = part.cursor},
               [this, &part, round = round_](Result<KeyMoveReply> reply) {
                 reply ? write_reply(part, round, std::move(*reply)) : end_step(part, reply.error().message);
               });
}

void KeyCopy::write_reply(Part& part, uint64_t round, KeyMoveReply reply) {
  if (reply.is_lost || replaces_first_database(reply.operations, rows_id_)) {
    stop_ = {KeyMoveReport::Event::kChangesLost,
             fmt::format("range {} no longer has its recent changes, as after a flush or a restart, or when the keys "
                         "change faster than they can be copied",
                         part.range.value)};
    return end_step(part, {});
  }
  const auto shared = std::make_shared<const KeyMoveReply>(std::move(reply));
  ranges_.write_to_target(*shared, rows_id_, [this, &part, round, shared](const std::string& error) {
    // A write that is applied after later ones would undo them. Only a new epoch makes the target refuse it.
    if (is_indeterminate(outcome_of(error))) stop_ = {KeyMoveReport::Event::kTakeOver, "the target has not answered"};
    if (!error.empty()) return end_step(part, error_in(error).message);
    if (part.kind == KeyMoveRead::Kind::kChanges) {
      note_changes_copied(part, round, *shared);
    } else {
      part.cursor = shared->cursor;
      part.is_copied = shared->is_at_end;
    }
    end_step(part, {});
  });
}

void KeyCopy::note_changes_copied(Part& part, uint64_t round, const KeyMoveReply& reply) {
  part.position = reply.position;
  if (!reply.is_at_end || round != round_) return;
  const bool seeks_fence = mode_ == Mode::kUntilFenced;
  part.changes_due_at = loop_.now() + (seeks_fence ? kLookForFenceEvery : kReadChangesEvery);
  if (seeks_fence && !(reply.is_fenced && ranges_.has_newest_order(part.range, reply))) return;
  part.round = round;
  if (seeks_fence) part.fenced_serial = reply.serial;
}

void KeyCopy::end_step(Part& part, std::string error) {
  const Instant now = loop_.now();
  --steps_;
  part.is_busy = false;
  if (part.error.empty()) part.failing_since = now;
  if (!error.empty()) {
    part.failing_kind = part.kind;
    part.retry_at = now + kRetryStepAfter;
  }
  // Without changes, a step that copies them succeeds even on a full disk. That must not hide the error of the rows.
  if (part.kind == part.failing_kind) part.error = std::move(error);
  if (part.error.starts_with("MISCONF") && now >= part.failing_since + kFullDiskPatience)
    stop_ = {KeyMoveReport::Event::kFailed, "a disk is full: " + part.error};
  if (part.error.starts_with("CROSSSLOT")) {
    stop_ = {KeyMoveReport::Event::kFailed,
             part.error.substr(part.error.find(' ') + 1) +
                 ", which the job would separate. Both must move, into one slot or a keyspace with the sharding whole. "
                 "Otherwise end the rule with TS.DELETERULE"};
  }
  changed_();
}

}  // namespace cairn::server
