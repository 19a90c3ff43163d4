#include "server/coordination/moves/key_move_run.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/zones/standby_marks.h"
#include "server/commands/import.h"

namespace cairn::server {
namespace {
constexpr Duration kReportProgressEvery = kSecond, kTellObstacleAfter = 2 * kSecond;
constexpr Duration kRetryStageAfter = 100 * kMillisecond, kRetryInPauseAfter = 2 * kMillisecond;
constexpr Duration kLeastTimeBetweenPauses = kSecond;
constexpr Duration kLagReportDelay = kSecond;  // A leader's report of the standby's lag is this old at most.
constexpr uint64_t kSlowRoundsMax = 10, kPausesForAllNodes = 3;
constexpr uint64_t kPercentWhenCopied = 70, kPercentWhenChecked = 80;

// Whether rules had given all the moving prefixes from the target to the source.
bool has_refused_before(const Directory& directory, const KeyMove& move) {
  return std::ranges::all_of(move.prefixes, [&](const std::string& prefix) {
    return std::ranges::any_of(directory.keyspace(move.source).rules, [&](const PrefixRule& rule) {
      return rule.prefix == prefix && rule.from == move.target;
    });
  });
}

Duration longest_pause(const KeyMove& move) { return move.max_pause_ms * kMillisecond; }
Duration patience_with_slow_nodes(const KeyMove& move) { return longest_pause(move) / 4; }
}  // namespace

KeyMoveRun::KeyMoveRun(const DataPlanePart& part, RangeRouter& router, ConsistentCutCoordinator& cuts,
                       const KeyMove& move, std::function<void()> changed)
    : DataPlanePart(part),
      ranges_(part, router, move),
      cuts_(cuts),
      changed_(std::move(changed)),
      progress_(move.progress),
      pause_began_(loop_.now()) {}

std::optional<KeyMoveReport> KeyMoveRun::advance(const KeyMove& move) {
  if (stage_ != move.stage) begin_stage(move);
  Step step = loop_.now() >= retry_at_ ? work_on_stage(move) : Step();
  if (copy_ && has_target_) copy_->advance();
  if (const auto stop = copy_ ? copy_->stop() : std::nullopt; stop && loop_.now() >= retry_at_)
    step = {stop->event, stop->reason};
  // A report of progress in a pause would delay the one that ends it.
  if (!step && (loop_.now() < report_at_ || move.holds_clients())) return std::nullopt;
  if (!step) report_at_ = loop_.now() + kReportProgressEvery;
  update_progress();
  const Outcome outcome = step.value_or(Outcome{Event::kProgress});
  return KeyMoveReport{outcome.event, move.epoch, move.stage, progress_, outcome.reason};
}

void KeyMoveRun::update_progress() {
  if (copy_) progress_.parts = copy_->parts();
  if (stage_ == Stage::kCopying)
    progress_.percent = copy_->percent_of_rows() * kPercentWhenCopied / KeyMove::kAllPercent;
  if (stage_ > Stage::kChecking && stage_ != Stage::kUndoing) progress_.percent = kPercentWhenChecked;
  if (stage_ == Stage::kCleaning)
    progress_.percent += deleter_->percent() * (KeyMove::kAllPercent - kPercentWhenChecked) / KeyMove::kAllPercent;
  const bool tells_obstacle = is_hindered() && loop_.now() >= obstacle_since_ + kTellObstacleAfter;
  progress_.waits_for = tells_obstacle ? obstacle_ : copy_ ? copy_->waits_for() : "";
  if (progress_.waits_for.empty()) progress_.waits_for = standby_obstacle_;
}

void KeyMoveRun::begin_stage(const KeyMove& move) {
  stage_ = move.stage;
  stage_began_ = loop_.now();
  has_succeeded_ = false;
  obstacle_.clear();
  retry_at_ = 0;
  check_.reset();
  const bool copies = move.stage >= Stage::kCopying && move.stage <= Stage::kFencing;
  if (copies && !copy_) copy_ = std::make_unique<KeyCopy>(ranges_, move.progress, changed_);
  if (!copies && copy_) copy_->hold();
  if (move.stage == Stage::kPausing) {
    pause_began_ = loop_.now();
    copy_->catch_up();
    wake_after(patience_with_slow_nodes(move));
  }
  if (move.stage == Stage::kFencing) copy_->copy_until_fenced();
  if (move.stage == Stage::kCleaning)
    deleter_ = std::make_unique<OldRowDeleter>(ranges_, Side::kSource, false, changed_);
  if (move.holds_clients()) wake_after(longest_pause(move));
}

KeyMoveRun::Step KeyMoveRun::work_on_stage(const KeyMove& move) {
  if (has_lost_copy_) return Outcome{Event::kChangesLost, "the target was flushed"};
  if (copy_ && !has_target_) {
    if (!is_busy_) ranges_.probe_target(begin_request(has_target_));
    return std::nullopt;
  }
  switch (move.stage) {
    case Stage::kPreparing: return prepare(move);
    case Stage::kCopying: return copy_->has_all_rows() ? Step(Outcome()) : Step();
    case Stage::kChecking: return check(move);
    case Stage::kCatchingUp: return catch_up(move);
    case Stage::kPausing:
    case Stage::kFencing: return pause(move);
    case Stage::kReopening: return reopen_source(move);
    case Stage::kOpening: return open_target(move);
    case Stage::kCleaning: return delete_old_rows(move);
    case Stage::kUndoing: return clear_target(move);
  }
  return std::nullopt;
}

KeyMoveRun::Step KeyMoveRun::prepare(const KeyMove& move) {
  if (is_busy_) return std::nullopt;
  if (std::exchange(has_succeeded_, false)) return Outcome();
  if (Step cleared = clear_target(move); !cleared || cleared->event != Event::kStageDone) return cleared;
  // A flush or a claim that is applied late would undo or hide later ones. Only a new epoch makes the target refuse it.
  if (has_late_flush_) return Outcome{Event::kTakeOver, "the target has not answered"};
  is_busy_ = true;
  ranges_.survey(Side::kSource, [this](const Result<std::vector<KeyMoveRanges::RangeStatus>>& all) {
    is_busy_ = false;
    if (!all) return wait_and_retry(all.error().message);
    progress_.parts.clear();
    for (const KeyMoveRanges::RangeStatus& range : *all) {
      if (!range.reply.is_at_end)
        return wait_and_retry(fmt::format("range {} does not know the job yet", range.range.value));
      progress_.parts.push_back({range.range, range.generation, range.reply.position});
      progress_.rows_id = range.reply.rows_id;
    }
    has_succeeded_ = true;
    changed_();
  });
  return std::nullopt;
}

// Takes the target for this epoch, and rids it of an earlier copy.
KeyMoveRun::Step KeyMoveRun::clear_target(const KeyMove& move) {
  if (is_busy_) return std::nullopt;
  const bool is_first_copy = move.attempt == 1 && move.stage == Stage::kPreparing;
  // A flush empties the caches of all clients, and a new target is empty at first anyway.
  if (!has_target_ && is_first_copy && !move.has_live_target()) {
    ranges_.probe_target(begin_request(has_target_));
    return std::nullopt;
  }
  if (!has_target_) {
    ranges_.begin_new_copy([this, done = begin_request(has_target_)](const std::string& error) {
      has_late_flush_ = has_late_flush_ || is_indeterminate(outcome_of(error));
      done(error);
    });
    return std::nullopt;
  }
  if (!move.has_live_target()) return Outcome();
  // Clients that have selected the target may have written such keys, unless it has refused them all along.
  const bool only_looks = is_first_copy && !has_refused_before(node_.directory, move);
  if (!deleter_) deleter_ = std::make_unique<OldRowDeleter>(ranges_, Side::kTarget, only_looks, changed_);
  if (const std::optional<std::string>& key = deleter_->found_key())
    return Outcome{Event::kFailed, fmt::format("the target has its own key {}", sharding::quoted(*key))};
  if (deleter_->is_done()) return Outcome();
  advance_deleter();
  return std::nullopt;
}

KeyMoveRun::Step KeyMoveRun::check(const KeyMove& move) {
  if (!check_) check_ = std::make_unique<KeyCopyCheck>(ranges_, cuts_, *copy_, move, changed_);
  check_->advance();
  const std::optional<Result<KeyCopyCheck::Verdict>> result = check_->result();
  if (!result) return std::nullopt;
  if (!*result) {
    check_.reset();
    wait_and_retry("the keys cannot be counted: " + result->error().message);
    return std::nullopt;
  }
  progress_.keys = (*result)->keys;
  const std::string& difference = (*result)->difference;
  if (difference.empty()) return Outcome();
  // A flush of a live target explains the difference, and only makes the copy begin again.
  if (has_succeeded_) return Outcome{Event::kFailed, "the copy differs from the source: " + difference};
  if (!is_busy_) ranges_.probe_target(begin_request(has_succeeded_));
  return std::nullopt;
}

// A round copies what has changed up to its beginning. The round in the pause will take no longer than one before it.
KeyMoveRun::Step KeyMoveRun::catch_up(const KeyMove& move) {
  const Instant now = loop_.now();
  if (round_began_ == kNever && waits_for_standby(move, stage_began_)) return std::nullopt;
  if (now < stage_began_ + move.pauses * std::max(longest_pause(move), kLeastTimeBetweenPauses)) return std::nullopt;
  if (round_began_ != kNever && !copy_->has_caught_up()) return std::nullopt;
  if (round_began_ != kNever) {
    const Duration took = now - std::exchange(round_began_, kNever);
    if (took <= longest_pause(move) / 2) {
      slow_rounds_ = 0;
      return Outcome();
    }
    if (++slow_rounds_ >= kSlowRoundsMax) {
      return Outcome{Event::kFailed,
                     fmt::format("the keys change too fast for a pause of {} ms: copying their recent changes took {} "
                                 "ms. Try a longer --max-pause",
                                 move.max_pause_ms, took / kMillisecond)};
    }
  }
  round_began_ = now;
  copy_->catch_up();
  return std::nullopt;
}

// A node that is left out here does no harm to the data, because the source refuses its commands after the fence. Its
// clients may get TRYAGAIN, which is better than a job that one slow node can keep from ever switching.
KeyMoveRun::Step KeyMoveRun::pause(const KeyMove& move) {
  std::string missing;
  if (move.stage == Stage::kPausing) {
    const bool is_late = loop_.now() >= pause_began_ + patience_with_slow_nodes(move);
    for (const auto& [id, record] : node_.directory.nodes()) {
      const bool is_left_out = is_late && (node_.on_probation(id) || move.pauses >= kPausesForAllNodes);
      if (node_.reaches(id) && !is_left_out && !paused_nodes_.contains(id))
        missing = fmt::format("node {} has not finished its clients' commands", id.value);
    }
  } else if (!copy_->has_caught_up()) {
    missing = "the last changes were not copied in time";
  } else if (move.has_live_target() && !has_succeeded_) {
    // A later flush of the target does no harm, because no client can see the keys between now and the switch.
    if (!is_busy_) ranges_.probe_target(begin_request(has_succeeded_));
    missing = "the target has not answered in time";
  }
  const Instant deadline = pause_began_ + longest_pause(move);
  if (loop_.now() >= deadline) return Outcome{Event::kPauseExceeded, missing.empty() ? "it took too long" : missing};
  return missing.empty() ? Step(Outcome()) : Step();
}

// The clients continue after the longest pause even if a range is not ready, because the other ranges can serve them.
KeyMoveRun::Step KeyMoveRun::reopen_source(const KeyMove& move) {
  if (has_succeeded_ || loop_.now() >= stage_began_ + longest_pause(move)) return Outcome();
  if (std::exchange(is_busy_, true)) return std::nullopt;
  ranges_.survey(Side::kSource, [this](const Result<std::vector<KeyMoveRanges::RangeStatus>>& all) {
    is_busy_ = false;
    has_succeeded_ = all && std::ranges::all_of(*all, [this](const KeyMoveRanges::RangeStatus& range) {
                       return !range.reply.is_fenced && ranges_.has_newest_order(range.range, range.reply);
                     });
    has_succeeded_ ? changed_() : wait_and_retry("the source does not take the keys yet");
  });
  return std::nullopt;
}

KeyMoveRun::Step KeyMoveRun::open_target(const KeyMove& move) {
  progress_.pause_ms = (loop_.now() - pause_began_) / kMillisecond;
  if (has_succeeded_ || loop_.now() >= stage_began_ + longest_pause(move)) return Outcome();
  if (!is_busy_) ranges_.probe_opened_target(begin_request(has_succeeded_));
  return std::nullopt;
}

KeyMoveRun::Step KeyMoveRun::delete_old_rows(const KeyMove& move) {
  if (deleter_->is_done()) {
    deleted_at_ = std::min(deleted_at_, loop_.now());
    return waits_for_standby(move, deleted_at_) ? Step() : Step(Outcome());
  }
  if (waits_for_standby(move, stage_began_)) return std::nullopt;
  CAIRN_ASSERT_MSG(move.has_switched(), "a key move deletes rows before its switch");
  advance_deleter();
  return std::nullopt;
}

void KeyMoveRun::advance_deleter() {
  const std::string error = deleter_->take_error();
  if (error.empty()) return deleter_->advance();
  if (error == kKeyMoveClaimLost) has_target_ = false;
  wait_and_retry("the old rows cannot be deleted: " + error);
}

// A standby zone receives each range by itself, and may be promoted at any moment. So it must have the copy before the
// switch, the switch before the deletions, and the deletions before the job ends. Otherwise a promotion could lose all
// moved keys, or bring their old rows back.
bool KeyMoveRun::waits_for_standby(const KeyMove& move, Instant written_until) {
  standby_obstacle_.clear();
  const Instant needed = written_until + kLagReportDelay;
  if (node_.standby_complete_before > needed || CAIRN_PLANTED("key-move-ignores-standby")) return false;
  const ZoneByKeyspace standbys = standby_zones_by_keyspace(node_.directory);
  const auto standby = standbys.contains(move.target) ? standbys.find(move.target) : standbys.find(move.source);
  if (standby == standbys.end()) return false;
  if (loop_.now() >= needed + kTellObstacleAfter) {
    standby_obstacle_ = fmt::format(
        "standby zone {} is behind. To continue without it, {}unset cluster.primary_zone, and clear --leader-zones of "
        "{} and of `default`",
        standby->second, move.has_switched() ? "" : "cancel the job, ",
        move.has_switched() ? "both keyspaces" : "the keyspace");
  }
  return true;
}

KeyMoveRanges::WriteDone KeyMoveRun::begin_request(bool& succeeded) {
  is_busy_ = true;
  return [this, &succeeded, stage = stage_](const std::string& error) {
    is_busy_ = false;
    has_lost_copy_ = has_lost_copy_ || error.contains(kKeyMoveClaimLost);
    if (error.contains(kOtherImport)) return wait_and_retry("a leader of the target does not know the job yet");
    if (!error.empty()) return wait_and_retry("the target is not ready: " + error_in(error).message);
    succeeded = stage == stage_;
    changed_();
  };
}

// A try fails within the time for which a command waits for a leader. So an obstacle without a new failure is over.
bool KeyMoveRun::is_hindered() const {
  return !obstacle_.empty() && loop_.now() <= retry_at_ + node_.options.wait_for_leader + kTellObstacleAfter;
}

void KeyMoveRun::wait_and_retry(std::string why) {
  const Instant now = loop_.now();
  if (!is_hindered()) obstacle_since_ = now;
  obstacle_ = std::move(why);
  const Duration delay = stage_ >= Stage::kPausing && stage_ <= Stage::kOpening ? kRetryInPauseAfter : kRetryStageAfter;
  retry_at_ = now + delay;
  wake_after(delay);
}

void KeyMoveRun::wake_after(Duration delay) { loop_.run_after(delay, ranges_.life().guard(changed_)); }

}  // namespace cairn::server
