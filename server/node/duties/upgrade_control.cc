#include "server/node/duties/upgrade_control.h"

#include <fmt/format.h>

#include "server/call/internal_commands.h"
#include "server/call/outcome.h"
#include "server/cluster/planner/level_upgrade.h"
#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/planner_driver.h"
#include "server/replica/range_status.h"

namespace cairn::server {
namespace {
// A node that has just started collects its facts after 2 s, and sends them with its next report, up to 1 s later.
constexpr Duration kFirstReportsAwaited = 4 * kSecond;
constexpr Duration kLevelAwaited = 3 * kSecond;
constexpr uint64_t kFinishOrderLifeMs = 30'000;  // It leaves room for clocks that differ.

std::string finished_upgrade_reply() {
  return fmt::format("+the upgrade is finished: the cluster is at level {}\r\n", kBuildLevel);
}

std::string unfinished_upgrade_reply(const UpgradeStatus& status) {
  return fmt::format(
      "{}the cluster stays at level {}: {}\r\n", kCannotBe, status.level,
      status.obstacles.empty() ? "not all nodes have confirmed their version in time" : status.obstacles_text());
}
}  // namespace

// The identity knows the level before the directory is loaded.
bool UpgradeControl::is_finished() const { return state_.level() >= kBuildLevel; }

UpgradeStatus UpgradeControl::status() const {
  return is_finished() ? UpgradeStatus{.level = state_.level()} : planner_.upgrade_status();
}

void UpgradeControl::change_order(const std::function<void(UpgradeOrder&)>& edit, const Done& done) {
  const auto next_row = [this, edit](std::string_view present) -> Result<std::string> {
    if (!state_.directory_loaded || !state_.directory.is_loaded() || state_.directory.has_old_level())
      return Error{ErrorCode::kUnavailable, "TRYAGAIN this node has not loaded the cluster's metadata yet"};
    if (is_finished()) return std::string(present);
    UpgradeOrder order = UpgradeOrder::in_force(state_.directory);
    edit(order);
    return order.encode();
  };
  data_plane_.system_rows().change(ClusterWideValues::Name::kUpgrade, next_row, [this, done](std::string_view reply) {
    reply.starts_with('-') ? done(reply) : data_plane_.system_rows().refresh_keyspaces(done);
  });
}

// The new level may be ahead of the hold in the log, so the answer depends on the level after the commit.
void UpgradeControl::hold(const Done& done) {
  const auto stored = [this, done](std::string_view reply) {
    if (is_finished()) {
      return done(fmt::format("{}it is too late: the cluster is at level {}, and no node can be rolled back\r\n",
                              kCannotBe, state_.level()));
    }
    if (reply.starts_with('-')) return done(reply);
    done(fmt::format("+the cluster is held at level {} until `cairnd upgrade finish`\r\n", state_.level()));
  };
  change_order([](UpgradeOrder& order) { order = {.level = order.level, .is_held = true}; }, stored);
}

void UpgradeControl::finish(const Done& done) {
  loop_.poll_until(
      loop_.now() + kFirstReportsAwaited, [this] { return status().obstacles.empty(); },
      [this, done] {
        if (is_finished()) return done(finished_upgrade_reply());
        const UpgradeStatus present = status();
        present.obstacles.empty() ? order_finish(done) : done(unfinished_upgrade_reply(present));
      });
}

void UpgradeControl::order_finish(const Done& done) {
  const auto stored = [this, done](std::string_view reply) {
    if (reply.starts_with('-') && !is_finished()) return done(reply);
    loop_.poll_until(
        loop_.now() + kLevelAwaited, [this] { return is_finished(); },
        [this, done] {
          if (!is_finished()) return withdraw_finish(done);
          // The operator's next command may use the new level at any node.
          data_plane_.system_rows().await_visible_on_all_nodes(
              [done](std::string_view /*reply*/) { done(finished_upgrade_reply()); });
        });
  };
  change_order([this](UpgradeOrder& order) { order.finish_until_ms = env_.clock->wall_ms() + kFinishOrderLifeMs; },
               stored);
}

// Otherwise the level could rise after the refusal, when the node in the way returns.
void UpgradeControl::withdraw_finish(const Done& done) {
  const auto withdrawn = [this, done](std::string_view reply) {
    if (is_finished()) return done(finished_upgrade_reply());
    if (!reply.starts_with('-')) return refuse_finish(done);
    done("-INDETERMINATE the system range does not answer; the level may still rise\r\n");
  };
  change_order([](UpgradeOrder& order) { order.finish_until_ms = 0; }, withdrawn);
}

// Only the leader knows which nodes have not acknowledged its entries.
void UpgradeControl::refuse_finish(const Done& done) {
  const auto answered = [this, done](std::string_view reply) {
    UpgradeStatus present = status();
    if (const auto leader = decode_bulk<RangeStatus>(reply); leader && present.obstacles.empty()) {
      for (const NodeId node : members_without_entry(state_.directory, leader->consensus, leader->consensus.commit))
        present.obstacles.push_back({node, fmt::format("node {} lags in the system range", node.value)});
    }
    done(is_finished() ? finished_upgrade_reply() : unfinished_upgrade_reply(present));
  };
  data_plane_.range_router().send_command_to_leader(kRangeStatusCommand, kSystemRange, answered);
}

}  // namespace cairn::server
