#include "server/cluster/state/key_move.h"

#include <fmt/format.h>

#include "base/assert.h"
#include "base/fields.h"
#include "server/commands/import.h"
#include "server/commands/rows/level.h"

namespace cairn::server {
namespace {
constexpr uint8_t kKeyMoveFormat = 1;
}  // namespace

template <class Io>
void fields(Io& io, KeyMove::Part& part) {
  io(part.range, part.generation, part.position, part.cursor, part.is_copied, part.fenced_serial);
}
template <class Io>
void fields(Io& io, KeyMove::Progress& progress) {
  io(progress.rows_id, progress.parts, progress.percent, progress.keys, progress.pause_ms, progress.waits_for);
}
template <class Io>
void fields(Io& io, KeyMove& move) {
  io(move.serial, move.source, move.target, move.prefixes, move.description, move.settings, move.max_pause_ms,
     move.lost_nodes, move.stage, move.term, move.epoch, move.attempt, move.pauses, move.progress, move.after_reopening,
     move.reason);
}
template <class Io>
void fields(Io& io, KeyMoves::Ended& ended) {
  io(ended.serial, ended.outcome, ended.description, ended.reason);
}
template <class Io>
void fields(Io& io, KeyMoves& moves) {
  io(moves.last_serial, moves.running, moves.ended, moves.switches, moves.last_done_ms, moves.successors);
  if (moves.running && io.continues(moves.running->has_live_target())) io(moves.running->first_epoch);
}
template <class Io>
void fields(Io& io, KeyMoveOrder& order) {
  io(order.converts, order.keyspace, order.max_pause_ms);
}
template <class Io>
void fields(Io& io, KeyMoveReport& report) {
  io(report.event, report.epoch, report.stage, report.progress, report.reason);
}

uint64_t KeyMove::import() const { return import_number(fmt::format("{}@{}", key_move_job_id(serial), epoch)); }

std::string key_move_job_id(uint64_t serial) { return fmt::format("{}{}", kKeyMoveJobPrefix, serial); }

// An earlier release would try to restore the target, which such a backup lacks.
bool KeyMoves::allows_snapshots(uint32_t level) const {
  if (!running) return true;
  // Until a live target is cleared again, the stage does not tell its own keys from those of an earlier attempt.
  const bool is_unclear =
      running->has_live_target() && running->stage == KeyMove::Stage::kPreparing && running->attempt > 1;
  return level >= kRuleUpkeepLevel && running->stage <= KeyMove::Stage::kCatchingUp && !is_unclear;
}

std::string KeyMoves::running_job_text() const {
  CAIRN_ASSERT(running.has_value());
  return fmt::format("the job {} is running ({}); wait for it{}", key_move_job_id(running->serial),
                     running->description, running->stage >= KeyMove::Stage::kOpening ? "" : ", or cancel it");
}

std::string KeyMoves::encode() const { return cairn::encode_fields(kKeyMoveFormat, *this); }

std::optional<KeyMoves> KeyMoves::decode(std::string_view row) {
  std::optional<KeyMoves> moves = cairn::decode_fields<KeyMoves>(kKeyMoveFormat, row);
  if (!moves || !moves->running) return moves;
  const KeyMove& move = *moves->running;
  return move.prefixes.empty() || move.stage > KeyMove::Stage::kUndoing ? std::nullopt : moves;
}

std::string KeyMoveOrder::encode() const { return cairn::encode_fields(kKeyMoveFormat, *this); }

std::optional<KeyMoveOrder> KeyMoveOrder::decode(std::string_view bytes) {
  return cairn::decode_fields<KeyMoveOrder>(kKeyMoveFormat, bytes);
}

std::string KeyMoveReport::encode() const { return cairn::encode_fields(kKeyMoveFormat, *this); }

std::optional<KeyMoveReport> KeyMoveReport::decode(std::string_view bytes) {
  std::optional<KeyMoveReport> report = cairn::decode_fields<KeyMoveReport>(kKeyMoveFormat, bytes);
  return report && report->event <= Event::kFailed ? report : std::nullopt;
}

}  // namespace cairn::server
