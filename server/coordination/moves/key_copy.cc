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

// The system range stores these every second, and a cursor has the whole name of a key. The beginning of a cursor sorts
// before it, so a later epoch only copies some rows again.
std::vector<KeyMove::Part> KeyCopy::parts() const {
  constexpr size_t kStoredCursorBytesMax = 1024;
  std::vector<KeyMove::Part> stored;
  stored.reserve(parts_.size());
  for (const Part& part : parts_) {
    stored.push_back({part.range, part.generation, part.position, part.cursor.substr(0, kStoredCursorBytesMax),
                      part.is_copied, part.fenced_serial});
  }
  return stored;
}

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

// The ranges that copy rows go first. With many distant ranges, reading the changes of all takes longer than their
// period, and would otherwise leave no turn for the rows.
void KeyCopy::advance() {
  if (stop_ || mode_ == Mode::kHold) return;
  const Instant now = loop_.now();
  Instant next = kNever;
  size_t copying = 0;
  for (Part& part : parts_) {
    if (!part.is_copied && copying++ < ranges_copying_rows_)
      next = std::min(next, begin_step_if_due(part, true, false));
  }
  // Clients may be waiting for a round, so its length must not grow with the number of ranges.
  const bool may_probe = copying == 0 && parts_.size() > kCopyStepsMax;
  for (size_t left = parts_.size(), at = next_part_; left > 0; --left, at = (at + 1) % parts_.size()) {
    const size_t pages_before = steps_ - probes_;
    next = std::min(next, begin_step_if_due(parts_[at], false, may_probe));
    if (steps_ - probes_ != pages_before) next_part_ = (at + 1) % parts_.size();
  }
  if (next != kNever) advance_after(next - now);
}

// Returns when the step is due, or kNever if no timer has to wait for that. Within a range, changes come before rows,
// because the source keeps only a limited amount of them.
Instant KeyCopy::begin_step_if_due(Part& part, bool copies_rows, bool may_probe) {
  if (part.is_busy || (mode_ != Mode::kFollow && part.round == round_)) return kNever;
  const Instant now = loop_.now(), due = std::max(part.retry_at, copies_rows ? 0 : part.changes_due_at);
  if (due > now) return due;
  part.is_probing = may_probe && part.round != round_ && !part.has_backlog;
  if (!part.is_probing && steps_ - probes_ >= kCopyStepsMax) return kNever;
  const bool has_just_read_changes =
      part.kind == KeyMoveRead::Kind::kChanges && !part.has_backlog && part.error.empty();
  const bool reads_rows = copies_rows && (part.changes_due_at > now || has_just_read_changes);
  begin_step(part, reads_rows ? KeyMoveRead::Kind::kRows : KeyMoveRead::Kind::kChanges);
  return kNever;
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
  probes_ += part.is_probing ? 1 : 0;
  // All probes together take no more memory than the other steps.
  const uint64_t page_bytes = node_.options.key_move_page_bytes;
  const uint64_t probe_bytes = (page_bytes * kCopyStepsMax / parts_.size()) + 1;
  part.is_busy = true;
  part.kind = kind;
  ranges_.read(KeyMoveRanges::Side::kSource, part.range,
               {.kind = kind,
                .generation = part.generation,
                .bytes_max = part.is_probing ? probe_bytes : page_bytes,
                .position = part.position,
                .last_index = mode_ == Mode::kUpToMarks ? part.mark : LogIndex(),
                .rows_id = rows_id_,
                .cursor = kind == KeyMoveRead::Kind::kRows ? part.cursor : ""},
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
      std::string(shared->cursor).swap(part.cursor);  // An assignment would keep the memory of a long name.
      part.is_copied = shared->is_at_end;
      // A page has at least one row, and each step holds a dozen copies of its name.
      has_long_names_ = has_long_names_ || part.cursor.size() > node_.options.key_move_page_bytes;
      ranges_copying_rows_ = has_long_names_ ? 1 : std::min(ranges_copying_rows_ + 1, kRangesCopyingRowsMax);
    }
    end_step(part, {});
  });
}

void KeyCopy::note_changes_copied(Part& part, uint64_t round, const KeyMoveReply& reply) {
  part.position = reply.position;
  part.has_backlog = !reply.is_at_end;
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
  probes_ -= part.is_probing ? 1 : 0;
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
  if (part.error == kKeyMoveClaimLost) stop_ = {KeyMoveReport::Event::kChangesLost, "the target was flushed"};
  if (part.error == kTargetWithoutMarks)
    stop_ = {KeyMoveReport::Event::kFailed, part.error.substr(part.error.find(' ') + 1)};
  if (part.error.starts_with("CROSSSLOT")) {
    stop_ = {KeyMoveReport::Event::kFailed,
             part.error.substr(part.error.find(' ') + 1) +
                 ", which the job would separate. Both must move, into one slot or a keyspace with the sharding whole. "
                 "Otherwise end the rule with TS.DELETERULE"};
  }
  changed_();
}

}  // namespace cairn::server
