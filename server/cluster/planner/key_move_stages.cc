// The state machine of a key move that has begun. Each step is one atomic change of the system range.
//
// Every step is checked against these invariants before it is proposed:
// 1. The stages follow each other only as may_follow() says.
// 2. One keyspace at a time takes the writes of a key. The target gets its rules only with the switch. The switch needs
//    every range of the source to have confirmed its fence, and no later step lifts that fence.
// 3. Nothing of the source is deleted before the switch, and nothing of the target after it. A live target always
// stays. They follow from the step's own decisions, whatever the report or the directory says, so no fault can break
// them.
#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"
#include "base/plant.h"
#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/planner/key_move_grants.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/planner/prefix_handover.h"
#include "server/cluster/planner/range_change_orders.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/wire/requests.h"

namespace cairn::server {
namespace {

bool fences_moving_keys(const sharding::RangeDescriptor& row, const KeyMove& move) {
  return std::ranges::all_of(move.prefixes,
                             [&](const std::string& prefix) { return std::ranges::count(row.fenced, prefix) != 0; });
}

// `next` is empty if the job ends. While the source is fenced, only the switch or the reopening may follow.
bool may_follow(const KeyMove& move, std::optional<KeyMove::Stage> next) {
  using enum KeyMove::Stage;
  if (next == move.stage) return true;
  const bool gives_up = !next || next == kPreparing || next == kUndoing;
  switch (move.stage) {
    case kPreparing: return gives_up || next == kCopying;
    case kCopying: return gives_up || next == kChecking;
    case kChecking: return gives_up || next == kCatchingUp;
    case kCatchingUp: return gives_up || next == kPausing;
    case kPausing: return gives_up || next == kFencing || next == kCatchingUp;
    case kFencing: return next == kOpening || next == kReopening;
    case kReopening: return gives_up || next == kCatchingUp;
    case kOpening: return move.is_conversion() ? !next : next == kCleaning;
    case kCleaning:
    case kUndoing: return !next;
  }
  return false;
}

// `before` is the running job, `next` its stage after `change`, and `parts` is what the step was told of the source.
void assert_key_move_invariants(const Directory& directory, const KeyMove& before, std::optional<KeyMove::Stage> next,
                                const std::vector<KeyMove::Part>& parts, const DirectoryChange& change) {
  CAIRN_ASSERT_MSG(may_follow(before, next), "the stages of a key move are out of order");

  constexpr const char* kTwoOwners = "two keyspaces take the writes of a moving key";
  const bool is_switched = before.has_switched() || next == KeyMove::Stage::kOpening;
  const auto target = change.keyspaces.find(before.target);
  if (!is_switched && target != change.keyspaces.end() && target->second)
    CAIRN_ASSERT_MSG(target->second->rules == directory.keyspace(before.target).rules, kTwoOwners);
  if (is_switched && !before.has_switched()) {
    for (const auto& span : directory.range_map().spans(before.source)) {
      const sharding::RangeDescriptor& row = *directory.find_range(span.range);
      const auto part = std::ranges::find(parts, row.id, &KeyMove::Part::range);
      CAIRN_ASSERT_MSG(fences_moving_keys(row, before) && part != parts.end() && part->fenced_serial == row.serial,
                       kTwoOwners);
    }
  }
  for (const auto& [id, row] : change.ranges) {
    if (is_switched && row && row->keyspace_id == before.source)
      CAIRN_ASSERT_MSG(fences_moving_keys(*row, before), kTwoOwners);
  }

  constexpr const char* kLostKeys = "a key move deletes the keyspace that has the keys";
  const KeyspaceId owner = is_switched ? before.target : before.source;
  for (const auto& [id, record] : change.keyspaces)
    CAIRN_ASSERT_MSG(record || (id != owner && !before.has_live_target()), kLostKeys);
  for (const auto& [id, row] : change.ranges) {
    const sharding::RangeDescriptor* known = directory.find_range(id);
    CAIRN_ASSERT_MSG(row || known == nullptr || known->keyspace_id != owner, kLostKeys);
  }
}

class KeyMoveStep {
 public:
  using Stage = KeyMove::Stage;
  using Outcome = KeyMove::Outcome;
  using Event = KeyMoveReport::Event;

  // Requires: a job runs.
  explicit KeyMoveStep(const PlannerFacts& facts)
      : facts_(facts),
        directory_(*facts.directory),
        moves_(directory_.key_moves()),
        before_(moves_.running.value_or(KeyMove())),
        move_(before_),
        edits_(facts, false) {}

  Result<DirectoryChange> cancel() {
    if (move_.has_switched()) return refusal("it is too late: the keys have moved");
    if (move_.stage == Stage::kUndoing) return refusal("it is ending already, and only deletes its copy");
    tell(fmt::format("the job {} ends, and the keys stay where they are", key_move_job_id(move_.serial)));
    stop(Outcome::kCancelled, "it was cancelled");
    return finish({});
  }

  Result<DirectoryChange> advance(const KeyMoveReport& report) {
    if (report.epoch != move_.epoch || report.stage != move_.stage) return refusal("the job has gone on");
    if (report.event != Event::kTakeOver) move_.progress = report.progress;
    // This runs at every step, and so also in the change that switches.
    if (const std::string why = reason_to_give_up(); !why.empty() && move_.after_reopening <= Outcome::kRestart) {
      stop(Outcome::kFailed, why);
      return finish(report.progress.parts);
    }
    if (report.event == Event::kTakeOver) begin_next_epoch(report.reason);
    if (report.event == Event::kStageDone) CAIRN_TRY_VOID(end_stage());
    if (report.event == Event::kPauseExceeded) give_up_pause(report.reason);
    if (report.event == Event::kChangesLost) stop(Outcome::kRestart, report.reason);
    if (report.event == Event::kFailed) stop(Outcome::kFailed, report.reason);
    return finish(report.progress.parts);
  }

 private:
  static Error refusal(std::string why) { return {ErrorCode::kInvalidArgument, std::move(why)}; }
  void tell(std::string event) { edits_.change.events.push_back(std::move(event)); }

  std::vector<const sharding::RangeDescriptor*> rows_of(KeyspaceId keyspace) const {
    std::vector<const sharding::RangeDescriptor*> rows;
    for (const auto& span : directory_.range_map().spans(keyspace)) rows.push_back(directory_.find_range(span.range));
    return rows;
  }

  DirectoryChange finish(const std::vector<KeyMove::Part>& reported) {
    const std::optional<Stage> next = moves_.running ? std::optional(move_.stage) : std::nullopt;
    // That planted bug has to reach the clients, because it tests the simulator's checker.
    if (!CAIRN_PLANTED("key-move-switches-early"))
      assert_key_move_invariants(directory_, before_, next, reported, edits_.change);
    if (moves_.running) moves_.running = move_;
    edits_.change.key_moves = moves_.encode();
    return std::move(edits_.change);
  }

  std::string reason_to_give_up() const {
    if (move_.stage >= Stage::kOpening) return {};
    if (directory_.cluster()->given_up.size() != move_.lost_nodes)
      return "the cluster has recovered from the loss of nodes, which may have taken copied rows with them";
    if (move_.has_live_target() && directory_.import_of(move_.target) != 0)
      return "an import or a restore has begun in the target";
    return directory_.import_of(move_.source) != 0 ? "an import or a restore has begun in the source" : "";
  }

  // The next epoch does not know for how long the clients have waited, so it lets them continue.
  void begin_next_epoch(const std::string& why) {
    if (facts_.group0 != nullptr) move_.term = facts_.group0->term;
    ++move_.epoch;
    give_up_pause(why);
  }

  Result<void> end_stage() {
    switch (move_.stage) {
      case Stage::kPreparing:
        CAIRN_TRY_VOID(check_source_keeps_its_ranges());
        if (move_.has_live_target()) move_.first_epoch = move_.epoch;
        return enter(Stage::kCopying);
      case Stage::kCopying: return enter(CAIRN_PLANTED("key-move-skips-check") ? Stage::kCatchingUp : Stage::kChecking);
      case Stage::kChecking: return enter(Stage::kCatchingUp);
      case Stage::kCatchingUp: CAIRN_TRY_VOID(check_pause_can_be_short()); return enter(Stage::kPausing);
      case Stage::kPausing: return fence_source();
      case Stage::kFencing: return switch_to_target();
      case Stage::kReopening: go_on_after_pause(); return {};
      case Stage::kOpening:
        if (!move_.is_conversion()) return enter(Stage::kCleaning);
        break;
      case Stage::kCleaning: break;
      case Stage::kUndoing: end_job(move_.after_reopening); return {};
    }
    end_job(Outcome::kDone);
    return {};
  }

  Result<void> enter(Stage stage) {
    move_.stage = stage;
    move_.progress.waits_for.clear();
    return {};
  }

  // The planner orders no split or merge of the source while the job runs, but one may have been under way.
  Result<void> check_source_keeps_its_ranges() const {
    const auto rows = rows_of(move_.source);
    const auto is_same = [](const sharding::RangeDescriptor* row, const KeyMove::Part& part) {
      return row->id == part.range && row->generation == part.generation && row->order.other.value == 0;
    };
    if (std::ranges::equal(rows, move_.progress.parts, is_same)) return {};
    return refusal("a range of the source is being split or merged");
  }

  Result<void> check_has_no_orders(KeyspaceId keyspace) const {
    for (const sharding::RangeDescriptor* row : rows_of(keyspace)) {
      if (directory_.with_orders().contains(row->id))
        return refusal(fmt::format("range {} is busy: {}", row->id.value, row->decision.text));
    }
    return {};
  }

  // A backup may have to take its snapshot again, which it cannot from the pause on.
  Result<void> check_no_backup_runs() const {
    const std::optional<BackupJob> job = BackupCatalog::of(directory_).job;
    return job ? refusal(fmt::format("the job {} is running", job->id())) : Result<void>();
  }

  Result<void> check_pause_can_be_short() const {
    CAIRN_TRY_VOID(check_no_backup_runs());
    if (move_.has_live_target()) CAIRN_TRY_VOID(check_has_no_orders(move_.target));
    CAIRN_TRY_VOID(check_has_no_orders(move_.source));
    if (!are_rules_applied_to_all_ranges(directory_, move_.source) ||
        !are_rules_applied_to_all_ranges(directory_, move_.target))
      return refusal("some ranges do not have the present prefix rules yet");
    return {};
  }

  // The orders are part of this change, because propagate_keyspace_rules_to_ranges() takes several steps.
  Result<void> fence_source() {
    CAIRN_TRY_VOID(check_has_no_orders(move_.source));
    if (CAIRN_PLANTED("key-move-switches-early")) return switch_to_target();
    std::vector<std::string> fenced = fenced_prefixes_of(directory_, move_.source);
    fenced.insert(fenced.end(), move_.prefixes.begin(), move_.prefixes.end());
    std::ranges::sort(fenced);
    for (const sharding::RangeDescriptor* row : rows_of(move_.source)) edits_.order_keyspace_rules_update(*row, fenced);
    if (CAIRN_PLANTED("key-move-deletes-source-early") && move_.is_conversion()) replace_source();
    return enter(Stage::kFencing);
  }

  void unfence_source() {
    std::vector<std::string> fenced = fenced_prefixes_of(directory_, move_.source);
    std::erase_if(fenced, [&](const std::string& prefix) { return std::ranges::count(move_.prefixes, prefix) != 0; });
    for (const sharding::RangeDescriptor* row : rows_of(move_.source)) {
      const bool has_only_fence_order = row->order.fences && row->order.members == row->members && row->joining.empty();
      if (has_only_fence_order || !directory_.with_orders().contains(row->id))
        edits_.order_keyspace_rules_update(*row, fenced);
    }
  }

  // A range may report the fence of an earlier pause, and then apply the order that has lifted it. So only a report
  // that includes the newest order counts.
  bool has_last_changes_of_all_ranges() const {
    const auto is_final = [this](const sharding::RangeDescriptor* row, const KeyMove::Part& part) {
      return row->id == part.range && row->generation == part.generation && fences_moving_keys(*row, move_) &&
             (part.fenced_serial == row->serial || CAIRN_PLANTED("key-move-trusts-old-fence"));
    };
    return std::ranges::equal(rows_of(move_.source), move_.progress.parts, is_final);
  }

  Result<void> switch_to_target() {
    if (!has_last_changes_of_all_ranges() && !CAIRN_PLANTED("key-move-switches-early"))
      return refusal("a range of the source has got another order");
    if (move_.has_live_target()) {
      hand_prefixes_over();
    } else {
      const std::optional<KeyspaceRecord> settings = KeyspaceRecord::decode(move_.settings);
      if (!settings) return refusal("the settings of the new keyspace cannot be read");
      edits_.change.keyspaces[move_.target] = settings;
      if (move_.is_conversion()) replace_source();
    }
    ++moves_.switches;
    move_.progress.parts.clear();
    tell(fmt::format("job {} has switched: {}", key_move_job_id(move_.serial), move_.description));
    return enter(Stage::kOpening);
  }

  // The clients wait until the target's ranges take the keys, so their orders are part of this change.
  void hand_prefixes_over() {
    const auto is_moving = [this](const std::string& key) {
      return std::ranges::any_of(move_.prefixes, [&](const std::string& prefix) { return key.starts_with(prefix); });
    };
    std::vector<std::string> fenced = fenced_prefixes_of(directory_, move_.target);
    std::erase_if(fenced, is_moving);
    for (auto& [id, record] : keyspaces_after_handover(directory_, move_.prefixes, move_.source, move_.target)) {
      for (const PrefixRule& rule : record.rules) {
        if (rule.from == move_.target && is_moving(rule.prefix)) fenced.push_back(rule.prefix);
      }
      edits_.change.keyspaces[id] = std::move(record);
    }
    std::ranges::sort(fenced);
    for (const sharding::RangeDescriptor* row : rows_of(move_.target)) {
      if (!directory_.with_orders().contains(row->id)) edits_.order_keyspace_rules_update(*row, fenced);
    }
  }

  void replace_source() {
    remove_keyspace_and_ranges(directory_, move_.source, edits_);
    for (const auto& [id, known] : directory_.keyspaces()) {
      KeyspaceRecord record = known;
      for (PrefixRule& rule : record.rules) rule.from = rule.from == move_.source ? move_.target : rule.from;
      if (record != known) edits_.change.keyspaces[id] = std::move(record);
    }
    std::erase_if(moves_.successors, [&](const auto& entry) { return directory_.deleted(entry.second); });
    if (moves_.successors.size() >= KeyMoves::kSuccessorsMax)
      moves_.successors.erase(
          std::ranges::min_element(moves_.successors, {}, [](const auto& entry) { return serial_of(entry.first); }));
    for (auto& [old, present] : moves_.successors) present = present == move_.source ? move_.target : present;
    moves_.successors[move_.source] = move_.target;
  }

  void give_up_pause(const std::string& why) {
    if (move_.stage != Stage::kPausing && move_.stage != Stage::kFencing) return;
    ++move_.pauses;
    tell(fmt::format("job {}: the pause ends without a switch, because {}", key_move_job_id(move_.serial), why));
    stop(Outcome::kNone, why);
  }

  // Ends a pause, an attempt or the job. If the source is fenced, the clients wait until it takes the keys again.
  void stop(Outcome outcome, const std::string& why) {
    if (move_.stage >= Stage::kOpening || outcome < move_.after_reopening) return;
    move_.after_reopening = outcome;
    move_.reason = why;
    if (move_.stage == Stage::kReopening) return;
    ++move_.epoch;
    for (KeyMove::Part& part : move_.progress.parts) part.fenced_serial = 0;
    if (move_.stage != Stage::kFencing) return go_on_after_pause();
    unfence_source();
    move_.stage = Stage::kReopening;
  }

  void go_on_after_pause() {
    const Outcome outcome = std::exchange(move_.after_reopening, Outcome::kNone);
    if (outcome == Outcome::kNone && move_.pauses < KeyMove::kPausesMax) {
      move_.stage = Stage::kCatchingUp;
    } else if (outcome == Outcome::kNone) {
      move_.reason =
          fmt::format("{} pauses did not end within {} ms, the last one because {}. Try a longer --max-pause",
                      move_.pauses, move_.max_pause_ms, move_.reason);
      give_up_job(Outcome::kFailed);
    } else if (outcome != Outcome::kRestart) {
      give_up_job(outcome);
    } else if (move_.attempt < KeyMove::kAttemptsMax) {
      ++move_.attempt;
      move_.stage = Stage::kPreparing;
      move_.progress = {};
      tell(fmt::format("job {}: the copy begins again, because {}", key_move_job_id(move_.serial), move_.reason));
    } else {
      move_.reason =
          fmt::format("the copy had to begin {} times, the last time because {}", move_.attempt, move_.reason);
      give_up_job(Outcome::kFailed);
    }
  }

  // Until the first copy begins, the keys with the prefixes in a live target may be its own.
  void give_up_job(Outcome outcome) {
    if (!move_.has_live_target() || (move_.stage == Stage::kPreparing && move_.attempt == 1)) return end_job(outcome);
    move_.after_reopening = outcome;
    move_.stage = Stage::kUndoing;
    move_.progress = {};
  }

  void end_job(Outcome outcome) {
    CAIRN_ASSERT((outcome == Outcome::kDone) == move_.has_switched());
    KeyMoves::Ended ended{move_.serial, outcome, move_.description};
    if (outcome == Outcome::kDone) {
      moves_.last_done_ms = facts_.wall_ms;
      ended.description +=
          fmt::format(": {} keys compared, with a pause of {} ms", move_.progress.keys, move_.progress.pause_ms);
    } else {
      ended.reason = move_.reason;
      if (!move_.has_live_target()) remove_keyspace_and_ranges(directory_, move_.target, edits_);
    }
    tell(fmt::format("job {} has ended: {}", key_move_job_id(move_.serial),
                     outcome == Outcome::kDone ? ended.description : ended.reason));
    moves_.ended.push_back(std::move(ended));
    if (moves_.ended.size() > KeyMoves::kEndedKept) moves_.ended.erase(moves_.ended.begin());
    moves_.running.reset();
  }

  const PlannerFacts& facts_;
  const Directory& directory_;
  KeyMoves moves_;
  const KeyMove before_;
  KeyMove move_;
  RangeChangeOrders edits_;
};

}  // namespace

Result<DirectoryChange> plan_key_move_step(const Request& request, const PlannerFacts& facts) {
  const std::optional<KeyMove>& move = facts.directory->key_moves().running;
  if (!move || move->serial != request.serial)
    return Error{ErrorCode::kInvalidArgument, "it is too late: that job has ended"};
  if (request.kind == Request::Kind::kCancelKeyMove) return KeyMoveStep(facts).cancel();
  const std::optional<KeyMoveReport> report = KeyMoveReport::decode(request.text);
  if (request.node != facts.self) return Error{ErrorCode::kInvalidArgument, "another node leads the system range"};
  if (!report) return Error{ErrorCode::kInvalidArgument, "the leader of the system range cannot read this report"};
  return KeyMoveStep(facts).advance(*report);
}

}  // namespace cairn::server
