// Carries out the stages of a key move for one epoch, and reports the end of each to the system range
// (docs/design/key-moves.md#stages).
#pragma once

#include <memory>
#include <set>

#include "server/coordination/moves/key_copy_check.h"
#include "server/coordination/moves/old_row_deleter.h"

namespace cairn::server {

// It keeps nothing that the next epoch needs, so its owner may destroy it between any two calls.
// Thread safety: on the range loop.
class KeyMoveRun : DataPlanePart {
 public:
  // `changed` asks the owner to call advance() in a later iteration of the event loop.
  KeyMoveRun(const DataPlanePart& part, RangeRouter& router, ConsistentCutCoordinator& cuts, const KeyMove& move,
             std::function<void()> changed);

  // Does the work that is due. Returns a report if the system range has to learn something.
  std::optional<KeyMoveReport> advance(const KeyMove& move);
  // The system range has not taken the last report. The same one is not repeated at once.
  void note_refusal(std::string why) { wait_and_retry(std::move(why)); }
  void note_clients_paused(NodeId node) { paused_nodes_.insert(node); }

 private:
  using Event = KeyMoveReport::Event;
  using Stage = KeyMove::Stage;
  using Side = KeyMoveRanges::Side;
  struct Outcome {
    Event event = Event::kStageDone;
    std::string reason = {};
  };
  using Step = std::optional<Outcome>;  // None: the stage continues.

  void begin_stage(const KeyMove& move);
  Step work_on_stage(const KeyMove& move);
  Step prepare(const KeyMove& move);
  Step clear_target(const KeyMove& move);
  Step check(const KeyMove& move);
  Step catch_up(const KeyMove& move);
  Step pause(const KeyMove& move);
  Step reopen_source(const KeyMove& move);
  Step open_target(const KeyMove& move);
  Step delete_old_rows(const KeyMove& move);
  void advance_deleter();
  bool waits_for_standby(const KeyMove& move, Instant written_until);

  // Returns a callback for a request to the ranges. It sets `succeeded` if the request has no error.
  KeyMoveRanges::WriteDone begin_request(bool& succeeded);
  bool is_hindered() const;
  void wait_and_retry(std::string why);
  void wake_after(Duration delay);
  void update_progress();

  KeyMoveRanges ranges_;
  ConsistentCutCoordinator& cuts_;
  const std::function<void()> changed_;
  KeyMove::Progress progress_;
  std::optional<Stage> stage_;
  std::unique_ptr<KeyCopy> copy_;
  std::unique_ptr<KeyCopyCheck> check_;
  std::unique_ptr<OldRowDeleter> deleter_;

  bool is_busy_ = false;         // A request of this class is under way.
  bool has_target_ = false;      // The target takes only the writes of this epoch.
  bool has_late_flush_ = false;  // The beginning of a new copy may still be applied in the target.
  bool has_lost_copy_ = false;   // A live target was flushed.
  bool has_succeeded_ = false;   // The request that the stage needs has succeeded.
  Instant stage_began_ = 0, pause_began_ = 0, report_at_ = 0;
  Instant round_began_ = kNever;  // When the present round of catching up has begun.
  Instant deleted_at_ = kNever;   // When the last old row was deleted.
  std::string standby_obstacle_;  // Why the job waits for a standby zone, if it has done so for a while.
  uint64_t slow_rounds_ = 0;
  std::set<NodeId> paused_nodes_;
  std::string obstacle_;  // Why the last try has failed.
  Instant obstacle_since_ = 0, retry_at_ = 0;
};

}  // namespace cairn::server
