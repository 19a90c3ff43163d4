#include "server/session/connection/pipeline_order.h"

#include <algorithm>

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/commands/scripting/script_call.h"

namespace cairn::server {
namespace {
// A transaction takes two commits in a row, as do two lanes one after the other. So a run pays from three lanes on.
constexpr size_t kLanesOfRunMin = 3;
// So many commands of one range share a commit well enough, and cost much less than in a transaction.
constexpr size_t kStreamedCommandsMin = 32;
// A script counts as this many commands, because all commands of a run share one turn of the event loop.
constexpr size_t kWeightOfScript = 8;
constexpr size_t kRunCommandBytesMax = 128U << 10U;

[[gnu::always_inline]] inline bool is_unordered(const ClientState& client) {
  return client.orders_only_keys || client.of_node || client.import != 0 || client.reads >= Consistency::kOne ||
         client.writes >= Consistency::kOne;
}

// Under an LRU or LFU policy, a leader counts each key that a transaction locks as used, and does not tell it how a key
// has been used. The internal commands are EXEC and scripts, which may contain OBJECT. DEL joins a run although its
// keys then take room in the table of uses, because the pipelines of a cache would take several commits for each DEL.
bool depends_on_key_uses(const CommandSpec& spec) {
  const bool only_looks = (spec.flags & (kKeepsIdle | kWrite)) == kKeepsIdle;
  return only_looks || (spec.flags & kRestoresUse) != 0 || is_internal(spec.name);
}

[[gnu::always_inline]] inline bool is_same_lane(const Lane& one, const Lane& other) {
  return one.kind == other.kind && one.kind != Lane::Kind::kAlone &&
         (one.range == other.range || (one.is_local && other.is_local));
}

// Injected bugs, each of which lets one kind of command pass another on the way to a different range.
bool passes_by_injected_bug(bool writes, bool has_written) {
  if (writes) return has_written && CAIRN_PLANTED("pipeline-write-passes-write");
  return has_written ? CAIRN_PLANTED("pipeline-read-passes-write") : CAIRN_PLANTED("pipeline-read-passes-read");
}
}  // namespace

[[gnu::always_inline]] inline Lane PipelineOrder::lane_of(const Way& way, std::string_view key) const {
  // A command that was to run in the only range of its keyspace may have waited here while that range has split. It
  // becomes a transaction, which no range keeps in order even with later commands on its own keys.
  const KeyPlace place = way.place;
  if (place.needs_all_keys && !sink_.has_sole_range(place.keyspace)) return {};
  if (is_unordered(client_) || way.consistency >= Consistency::kOne || CAIRN_PLANTED("pipeline-ignores-ranges"))
    return {Lane::Kind::kKeys};
  // A connection that is only guessed to be a cluster client's may be a plain one of the same library.
  if (client_.cluster_port || client_.cluster_client || client_.read_only) return {Lane::Kind::kSlots};
  if (place.slot == kAcrossRanges) return {};
  const Lane lane = lanes_.lane_of(place, key);
  return way.is_part && lane.kind == Lane::Kind::kRange ? Lane() : lane;
}

Lane PipelineOrder::lane_of(const OwnedCommand& command) const {
  const ReplyTarget& target = command.target();
  const bool is_part = replies_.command_of(target.sequence) != target.sequence;
  return lane_of({command.place(), target.consistency, is_part}, command.key());
}

[[gnu::always_inline]] inline const Lane& PipelineOrder::current_lane() {
  if (unresolved_) set_lane(lane_of(*unresolved_, {}));
  return lane_;
}

// Commands of local ranges keep their order only because each is evaluated before the next one starts, and because
// their writes share the log. A message has no log entry, so it would leave before an earlier write is durable.
[[gnu::always_inline]] inline bool PipelineOrder::may_follow(const CommandSpec& spec, const Lane& next) {
  const bool only_sends = (spec.flags & (kSendsMessages | kWrite)) == kSendsMessages;
  const bool has_written = replies_.oldest() < writes_until_;
  if (only_sends && next.is_local && has_written) return false;
  const Lane& lane = current_lane();
  if (passes_by_injected_bug((spec.flags & kWrite) != 0, has_written) && next.kind == Lane::Kind::kRange) return true;
  return is_same_lane(lane, next) &&
         (lane.range == next.range || lanes_.try_change_local_range(client_.id, lane.range, has_written) ||
          CAIRN_PLANTED("local-ranges-pass-waiting-command"));
}

bool PipelineOrder::try_start_in_lane(const CommandSpec& spec, const Way& way, std::string_view key,
                                      uint64_t sequence) {
  // The Barrier has made a transaction across ranges wait for all commands of another kind.
  const bool is_across = way.place.slot == kAcrossRanges;
  CAIRN_ASSERT(queue_.empty() || !is_across);
  if (!queue_.empty()) return false;
  const Lane lane = lane_of(way, key);
  if (lane.kind != Lane::Kind::kAlone && (lane.kind != Lane::Kind::kRange || lane.is_local || lane.has_all_keys))
    stays_in_lane_ = true;
  // The rest of the pipeline shows whether this command begins a run.
  const bool awaits_rest = has_more_input_ && lane.kind == Lane::Kind::kRange && !stays_in_lane_;
  const bool starts = is_across || (is_first(sequence) ? !awaits_rest : may_follow(spec, lane));
  if (starts) {
    set_lane(lane);
    note_start(spec, sequence);
  }
  is_streaming_ = false;
  return starts;
}

// WATCH is tied to the leader of its range, and subcommands such as OBJECT FREQ ask that leader about its own state.
bool PipelineOrder::can_join_run(const OwnedCommand& command) const {
  const CommandSpec& spec = *command.spec();
  const OwnedCommand& first = queue_.front();
  if (command.size() > kRunCommandBytesMax || command.place().keyspace != first.place().keyspace ||
      command.target().consistency != first.target().consistency || command.target().trace != 0 ||
      command.target().no_touch || spec.evaluate == nullptr || has_subcommands(spec))
    return false;
  if (!is_internal(spec.name)) return spec.first_key != 0 || (spec.flags & kMovableKeys) != 0;
  if (!is_exec(spec) && !is_internal_script_command(spec.name)) return false;
  std::vector<std::string_view> words;
  const Argv argv = command.call(words).argv;
  bool has_keys = false;
  for_each_key(spec, argv, [&](std::string_view /*key*/) { has_keys = true; });
  return has_keys && (!is_exec(spec) || argv[1].empty());
}

// Returns 0 if the commands at the front of the queue had better go to their ranges. A run ends before a range without
// a leader, because it would only delay the error of that range.
size_t PipelineOrder::length_of_next_run() {
  const OwnedCommand& first = queue_.front();
  if (!places_.joins_ranges(first.place().keyspace)) return 0;
  const size_t weight_max = first.target().sequence < shortened_until_ ? shortened_to_ : kRunCommandsMax;
  // After a run was halved, the next ones grow again, so that one obstacle does not slow the whole pipeline. After an
  // error they do not, because each of them might wait for the same timeout.
  if (shortened_to_ > 1) shortened_to_ = std::min(2 * shortened_to_, kRunCommandsMax);
  const bool tracks_uses = lanes_.tracks_key_uses(first.place().keyspace);
  size_t length = 0, lanes = 0, weight = 0, bytes = 0;
  Lane last;
  uint64_t next = first.target().sequence;
  for (const OwnedCommand& command : queue_) {
    // Commands are taken back one by one. One that is missing here still waits elsewhere, and must not be passed.
    while (next < command.target().sequence && !replies_.is_open(next)) ++next;
    if (next++ != command.target().sequence) break;
    if (weight >= weight_max || bytes >= kRunBytesMax || !can_join_run(command) ||
        (tracks_uses && depends_on_key_uses(*command.spec())) ||
        failure_.refuses_sequence(command.target().sequence, *command.spec()))
      break;
    const Lane lane = lane_of(command);
    if (lane.kind != Lane::Kind::kRange) break;
    if (!is_same_lane(last, lane)) {
      if (!lanes_.has_leader(lane.range)) break;
      ++lanes;
    }
    last = lane;
    if (++length == kStreamedCommandsMin && lanes == 1) break;
    weight += (command.spec()->flags & kRunsScripts) != 0 ? kWeightOfScript : 1;
    bytes += command.size();
  }
  stays_in_lane_ = lanes <= 1;
  return lanes >= kLanesOfRunMin ? length : 0;
}

PipelineOrder::Step PipelineOrder::take_step() {
  CAIRN_ASSERT(has_step());
  Step step;
  const OwnedCommand& front = queue_.front();
  const bool is_oldest = is_first(front);
  if (client_gave_up_ || failure_.refuses_sequence(replies_.command_of(front.target().sequence), *front.spec())) {
    step.refusal = client_gave_up_ ? kClientClosed : failure_.refusal();
  } else if (const size_t length = is_oldest && !is_streaming_ ? length_of_next_run() : 0; length != 0) {
    const auto end = queue_.begin() + static_cast<ptrdiff_t>(length);
    step.run.assign(std::make_move_iterator(queue_.begin()), std::make_move_iterator(end));
    queue_.erase(queue_.begin(), end);
    close_lane();
    moved_until_ = 0;
    return step;
  } else {
    const Lane lane = lane_of(front);
    // A command that was answered at once leaves the next one first, which may then begin a run.
    if (is_streaming_ ? !may_follow(*front.spec(), lane) : !is_oldest) {
      is_streaming_ = false;
      return step;
    }
    set_lane(lane);
    note_start(*front.spec(), front.target().sequence);
    is_streaming_ = true;
    if (is_oldest) moved_until_ = 0;
  }
  step.command = std::move(queue_.front());
  queue_.pop_front();
  return step;
}

void PipelineOrder::insert(OwnedCommand command) {
  const auto sequence_of = [](const OwnedCommand& queued) { return queued.target().sequence; };
  const auto at = std::ranges::upper_bound(queue_, command.target().sequence, {}, sequence_of);
  queue_.insert(at, std::move(command));
  is_streaming_ = false;
}

// After a split, the commands that were sent to one range would go on to both halves, and overtake each other there.
bool PipelineOrder::try_take_back(const OwnedCommand& command, bool has_moved) {
  const uint64_t sequence = command.target().sequence;
  if (!replies_.is_open(sequence)) return false;
  if (has_moved && current_lane().orders_connection() && !CAIRN_PLANTED("split-reorders-pipeline")) {
    close_lane();
    moved_until_ = next_sequence();
  }
  const bool is_refused = failure_.refuses_sequence(replies_.command_of(sequence), *command.spec());
  // Where a lane orders only keys, the command may have left before an earlier one was taken back.
  const bool follows_queued = !queue_.empty() && queue_.front().target().sequence < sequence;
  if (!is_refused && !follows_queued && (sequence >= moved_until_ || is_first(sequence))) return false;
  insert(command);
  return true;
}

void PipelineOrder::take_back_run(std::vector<OwnedCommand> run, size_t commands_max) {
  CAIRN_ASSERT(!run.empty());
  if (client_.killed) return;
  shortened_until_ = std::max(shortened_until_, run.back().target().sequence + 1);
  shortened_to_ = commands_max;
  queue_.insert(queue_.begin(), std::make_move_iterator(run.begin()), std::make_move_iterator(run.end()));
  is_streaming_ = false;
}

void PipelineOrder::refuse_behind_failure(uint64_t next, std::string_view error) {
  const Outcome outcome = outcome_of(error);
  const bool has_closed = error.substr(1).starts_with(kClientClosed);
  const bool has_failed = outcome != Outcome::kDone && outcome != Outcome::kShortOfCopies;
  if ((has_failed || has_closed) && !error.substr(1).starts_with(kBehindFailure) && !is_unordered(client_) &&
      !CAIRN_PLANTED("pipeline-passes-failure"))
    failure_.note_failure(next, replies_.oldest(), has_closed ? kClientClosed : kBehindFailure);
}

void PipelineOrder::note_error(uint64_t sequence, std::string_view error) {
  if (replies_.is_open(sequence) && current_lane().kind != Lane::Kind::kKeys)
    refuse_behind_failure(replies_.command_of(sequence) + 1, error);
}

}  // namespace cairn::server
