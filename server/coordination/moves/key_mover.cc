#include "server/coordination/moves/key_mover.h"

#include "server/call/internal_commands.h"
#include "server/call/outcome.h"
#include "server/cluster/state/node_state.h"
#include "server/coordination/moves/key_move_run.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/routing/range_router.h"

namespace cairn::server {

KeyMover::KeyMover(const DataPlanePart& part, const Ranges& ranges, RangeRouter& router, ConsistentCutCoordinator& cuts)
    : DataPlanePart(part), ranges_(ranges), router_(router), cuts_(cuts) {}

KeyMover::~KeyMover() = default;

void KeyMover::advance_later() {
  if ((!run_ && !node_.directory.key_moves().running) || std::exchange(is_scheduled_, true)) return;
  loop_.run_later([this] {
    is_scheduled_ = false;
    advance();
  });
}

void KeyMover::note_clients_paused(const Request& request) {
  if (run_ && run_id_ == std::pair(request.serial, request.slot)) run_->note_clients_paused(request.node);
  advance_later();
}

void KeyMover::advance() {
  const Replica* system = ranges_.find(kSystemRange);
  const std::optional<KeyMove>& move = node_.directory.key_moves().running;
  if (!move || !node_.directory_loaded || system == nullptr || !system->is_elected()) return run_.reset();
  const bool is_ours = move->term == system->core().term();
  if (!is_ours || run_id_ != std::pair(move->serial, move->epoch)) run_.reset();
  if (is_reporting_ || !system->leads()) return;
  if (!is_ours) {
    return submit(move->serial, {.event = KeyMoveReport::Event::kTakeOver,
                                 .epoch = move->epoch,
                                 .stage = move->stage,
                                 .reason = "the system range has changed its leader"});
  }
  if (!run_) {
    run_id_ = {move->serial, move->epoch};
    const DataPlanePart& part = *this;
    run_ = std::make_unique<KeyMoveRun>(part, router_, cuts_, *move, [this] { advance_later(); });
  }
  if (const std::optional<KeyMoveReport> report = run_->advance(*move)) submit(move->serial, *report);
}

// Only this node's own leadership may take the report. Another leader would think that it had taken the job over.
void KeyMover::submit(uint64_t serial, const KeyMoveReport& report) {
  is_reporting_ = true;
  const Request request{
      .kind = Request::Kind::kAdvanceKeyMove, .node = node_.identity.node, .serial = serial, .text = report.encode()};
  const auto answered = [this, id = std::pair(serial, report.epoch)](std::string_view reply) {
    is_reporting_ = false;
    if (!reply.starts_with('-')) return advance_later();
    if (!run_ || run_id_ != id) return;
    const std::string why = error_in(reply).message;
    run_->note_refusal(why.substr(why.find(' ') + 1));
  };
  router_.send_command_to_leader(kRequestCommand, kSystemRange, answered, request.encode());
}

}  // namespace cairn::server
