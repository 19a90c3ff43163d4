#include "server/coordination/moves/key_move_pause.h"

#include <algorithm>

#include "server/call/internal_commands.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/wire/requests.h"
#include "server/routing/range_router.h"
#include "server/session/session.h"

namespace cairn::server {

void KeyMovePause::follow_directory() {
  if (!node_.directory_loaded) return;
  const Instant now = loop_.now();
  const std::optional<KeyMove>& move = node_.directory.key_moves().running;
  // A blocked client may have lost the right to its keys, which are in another database now.
  if (std::exchange(switches_, hub_.keyspaces.switches) != hub_.keyspaces.switches)
    loop_.run_later([this] { hub_.follow_users(); });
  const bool is_asked = move && move->holds_clients();
  began_at_ = is_asked ? std::min(began_at_, now) : kNever;
  if (is_asked && move->stage == KeyMove::Stage::kPausing && pause_ != PauseId(move->serial, move->epoch)) {
    pause_ = {move->serial, move->epoch};
    began_at_ = now;
    loop_.run_later([this, pause = pause_] { confirm_when_drained(pause); });
  }
  // A node that is cut off from the system range does not learn the end of the pause. Its clients then get errors.
  const bool holds =
      is_asked && now < began_at_ + 2 * move->max_pause_ms * kMillisecond + node_.options.wait_for_leader;
  if (std::exchange(hub_.keyspaces.holds_moving_keys, holds) && !holds)
    loop_.run_later([this] { hub_.resume_postponed(); });
}

void KeyMovePause::confirm_when_drained(PauseId pause) {
  if (pause != pause_ || !hub_.keyspaces.holds_moving_keys) return;
  if (std::ranges::any_of(hub_.sessions(), [](const auto& one) { return one.second->uses_moving_keys(); })) {
    loop_.run_after(kMillisecond, [this, pause] { confirm_when_drained(pause); });
    return;
  }
  const Request request{
      .kind = Request::Kind::kClientsPaused, .node = node_.identity.node, .slot = pause.second, .serial = pause.first};
  router_.send_command_to_leader(
      kRequestCommand, kSystemRange, [](std::string_view /*reply*/) {}, request.encode());
}

}  // namespace cairn::server
