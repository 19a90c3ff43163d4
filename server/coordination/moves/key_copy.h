// Copies the rows of the keys that move, and their changes, from each range of the source to the target
// (docs/design/key-moves.md#copying).
#pragma once

#include <map>
#include <optional>

#include "server/coordination/moves/key_move_ranges.h"

namespace cairn::server {

// Invariant: each range has at most one step under way, which reads once and then writes what it has read. So the
// target gets the operations on a row in their order. A row may get an older value for a while, but the changes that
// follow repair that. Invariant: a position or a cursor advances only when the target has committed everything before
// it.
class KeyCopy : DataPlanePart {
 public:
  // Why the copy cannot continue in this epoch.
  struct Stop {
    KeyMoveReport::Event event;
    std::string reason;
  };

  // `changed` runs after each step. Nothing begins before the first call of advance().
  KeyCopy(KeyMoveRanges& ranges, const KeyMove::Progress& progress, std::function<void()> changed);
  void advance();  // Begins the steps that are due.

  // Each of these four replaces the mode before it.
  void follow() { mode_ = Mode::kFollow; }
  void hold() { mode_ = Mode::kHold; }                        // No further step begins.
  void copy_up_to(const std::map<RangeId, LogIndex>& marks);  // The changes end with these log entries.
  void copy_until_fenced();
  void catch_up();  // Reads the changes of all ranges at once.

  bool has_all_rows() const;
  bool is_idle() const { return steps_ == 0; }
  // Whether the target has all changes from before the last catch_up(), up to the marks, or up to the fences.
  bool has_caught_up() const;
  uint64_t percent_of_rows() const;
  std::vector<KeyMove::Part> parts() const;
  const std::optional<Stop>& stop() const { return stop_; }
  std::string waits_for() const;  // The error of a step that has kept failing for some time, or nothing.

 private:
  enum class Mode : uint8_t { kFollow, kHold, kUpToMarks, kUntilFenced };
  struct Part : KeyMove::Part {
    bool is_busy = false, is_probing = false;  // A probe is a step that asks for few changes.
    bool has_backlog = false;                  // The last step with changes has left some.
    Instant changes_due_at = 0, retry_at = 0;
    uint64_t round = 0;  // The part has caught up in this round.
    LogIndex mark = {};
    KeyMoveRead::Kind kind = {}, failing_kind = {};  // Those of the last step, and of the last one that has failed.
    std::string error = {};  // All steps of `failing_kind` since `failing_since` have failed, the last one with this.
    Instant failing_since = 0;
  };

  Instant begin_step_if_due(Part& part, bool copies_rows, bool may_probe);
  void begin_step(Part& part, KeyMoveRead::Kind kind);
  void write_reply(Part& part, uint64_t round, KeyMoveReply reply);
  void note_changes_copied(Part& part, uint64_t round, const KeyMoveReply& reply);
  void end_step(Part& part, std::string error);
  void advance_after(Duration delay);

  KeyMoveRanges& ranges_;
  const KeyspaceId rows_id_;
  const std::function<void()> changed_;
  std::vector<Part> parts_;  // Their number never changes.
  Mode mode_ = Mode::kFollow;
  size_t steps_ = 0, probes_ = 0;   // How many steps are under way, and how many of them are probes.
  size_t next_part_ = 0;            // The ranges take turns when more steps are due than may run at once.
  size_t ranges_copying_rows_ = 1;  // How many may do so at once. It rises with each page of the usual size.
  bool has_long_names_ = false;     // The name of a key was larger than a page.
  uint64_t round_ = 1;
  Instant timer_at_ = kNever;
  std::optional<Stop> stop_;
};

}  // namespace cairn::server
