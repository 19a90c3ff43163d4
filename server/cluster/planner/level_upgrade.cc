#include "server/cluster/planner/level_upgrade.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "base/fields.h"
#include "server/cluster/planner/planner_facts.h"

namespace cairn::server {

void fields(auto& io, UpgradeOrder& order) {
  io.constant(uint8_t{1});
  io(order.level, as_fixed(order.is_held), order.finish_until_ms);
}

namespace {
constexpr char kUpgradeOrderRow = 'g';

std::vector<UpgradeStatus::Obstacle> members_in_way_of_upgrade(const PlannerFacts& facts) {
  std::vector<UpgradeStatus::Obstacle> found;
  for (const auto& [id, record] : facts.directory->nodes()) {
    const PlannedNode& node = facts.node(id);
    const std::string_view why = !facts.reaches(id)         ? "does not answer"
                                 : node.leaving             ? "is shutting down"
                                 : node.level < kBuildLevel ? "runs an older version, or has just started"
                                                            : "";
    if (!why.empty()) found.push_back({id, fmt::format("node {} {}", id.value, why)});
  }
  return found;
}
}  // namespace

std::string UpgradeOrder::encode() const { return to_bytes(*this); }

UpgradeOrder UpgradeOrder::in_force(const Directory& directory) {
  const UpgradeOrder none{.level = directory.level()}, held{.level = directory.level(), .is_held = true};
  const std::string& row = directory.shared(kUpgradeOrderRow).bytes;
  const UpgradeOrder order = row.empty() ? none : from_bytes<UpgradeOrder>(row).value_or(held);
  return order.level == directory.level() ? order : none;
}

std::string_view UpgradeStatus::state_name() const {
  constexpr std::array<std::string_view, 4> kNames{"mixed", "waiting", "held", "finished"};
  return kNames.at(static_cast<size_t>(state));
}

std::string UpgradeStatus::obstacles_text() const {
  constexpr size_t kListedMax = 5;
  std::string text;
  for (size_t i = 0; i < std::min(obstacles.size(), kListedMax); ++i) text += (i == 0 ? "" : "; ") + obstacles[i].text;
  return obstacles.size() > kListedMax ? fmt::format("{}; and {} more", text, obstacles.size() - kListedMax) : text;
}

std::string UpgradeStatus::text() const {
  switch (state) {
    case State::kMixed: return fmt::format("the cluster stays at level {}: {}", level, obstacles_text());
    case State::kWaiting:
      return fmt::format(
          "all nodes run the new version, and the level rises from {} to {} {}", level, kBuildLevel,
          left == 0 ? "as soon as each has confirmed that" : fmt::format("in {} s", (left + kSecond - 1) / kSecond));
    case State::kHeld:
      return fmt::format("the cluster is held at level {}: {}", level,
                         obstacles.empty() ? "all nodes run the new version" : obstacles_text());
    case State::kFinished: break;
  }
  return fmt::format("the cluster is at level {}, the highest of this version", level);
}

std::string_view UpgradeStatus::next_step() const {
  switch (state) {
    case State::kMixed:
      return "Upgrade the other nodes one at a time, and start or decommission those that are down. `cairnd upgrade "
             "hold` keeps a rollback possible afterwards.";
    case State::kWaiting:
      return "No node can be rolled back after that. `cairnd upgrade hold` prevents it, and `cairnd upgrade finish` "
             "does it now.";
    case State::kHeld:
      return "Each node can be rolled back. `cairnd upgrade finish` ends that, and enables the new features.";
    case State::kFinished: break;
  }
  return "No node can run an older release.";
}

std::vector<NodeId> members_without_entry(const Directory& directory, const consensus::Status& leader, LogIndex index) {
  std::vector<NodeId> found;
  for (const auto& member : directory.nodes()) {
    const auto has_it = [&](const consensus::PeerStatus& peer) {
      return peer.member.node == member.first && peer.match >= index;
    };
    if (member.first != leader.leader && std::ranges::none_of(leader.peers, has_it)) found.push_back(member.first);
  }
  return found;
}

void LevelUpgrade::observe(const PlannerFacts& facts) {
  if (!facts.directory->is_loaded() || !members_in_way_of_upgrade(facts).empty()) {
    upgraded_since_.reset();
    to_confirm_.reset();
  } else if (!upgraded_since_) {
    upgraded_since_ = facts.now;
  }
}

UpgradeStatus LevelUpgrade::status(const PlannerFacts& facts) const {
  using State = UpgradeStatus::State;
  UpgradeStatus status{.level = facts.directory->level()};
  if (status.level >= kBuildLevel) return status;
  status.obstacles = members_in_way_of_upgrade(facts);
  status.state = UpgradeOrder::in_force(*facts.directory).is_held ? State::kHeld
                 : status.obstacles.empty()                       ? State::kWaiting
                                                                  : State::kMixed;
  const Duration waited = facts.now - upgraded_since_.value_or(facts.now), delay = facts.settings->upgrade_delay;
  if (status.state == State::kWaiting) status.left = delay - std::min(delay, waited);
  return status;
}

LevelUpgrade::Step LevelUpgrade::next_step(const PlannerFacts& facts) {
  if (facts.directory->level() >= kBuildLevel) return Step::kNone;
  observe(facts);
  const UpgradeStatus present = status(facts);
  const bool has_waited = present.state == UpgradeStatus::State::kWaiting && present.left == 0;
  const bool is_asked = facts.wall_ms < UpgradeOrder::in_force(*facts.directory).finish_until_ms;
  const bool is_due = present.obstacles.empty() && (has_waited || is_asked);
  if (!is_due || (to_confirm_ && to_confirm_->term != facts.group0->term)) to_confirm_.reset();
  if (!is_due || facts.has_unapplied_writes) return Step::kNone;
  if (!to_confirm_) {
    to_confirm_ = {facts.group0->term, facts.group0->last_index.next()};
    return Step::kWriteEntryToConfirm;
  }
  const bool is_confirmed = members_without_entry(*facts.directory, *facts.group0, to_confirm_->index).empty();
  return is_confirmed ? Step::kRaiseLevel : Step::kNone;
}

}  // namespace cairn::server
