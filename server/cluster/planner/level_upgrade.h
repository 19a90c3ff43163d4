// Decides when the level of an upgraded cluster rises (docs/operating/upgrading.md). Pure.
//
// Until then each node can return to the previous release, and afterwards none can. So the level rises only if
// - all members have reported the new build for the upgrade delay, or an operator has asked to finish;
// - no hold is stored, and the leader has no write that is not applied yet, which could be one;
// - every member has acknowledged a log entry that was written after all that was found. A report may be seconds old,
//   and its sender may have been stopped for a rollback since.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"

namespace cairn::consensus {
struct Status;
}

namespace cairn::server {

class Directory;
struct PlannerFacts;

// What operators have asked for: the row `g` of the system range. The previous release stores it without reading it.
struct UpgradeOrder {
  uint32_t level = 0;  // The level that was in force. The order is void at any other.
  bool is_held = false;
  // Until this time, neither the hold nor the delay counts. It limits an order whose node died before withdrawing it.
  uint64_t finish_until_ms = 0;

  std::string encode() const;
  static UpgradeOrder in_force(const Directory& directory);  // A row that cannot be read holds the level.
};

struct UpgradeStatus {
  enum class State : uint8_t { kMixed, kWaiting, kHeld, kFinished };
  struct Obstacle {
    NodeId node;
    std::string text;  // Such as "node 3 does not answer".
  };

  State state = State::kFinished;
  uint32_t level = 0;
  std::vector<Obstacle> obstacles = {};  // The members that are not known to run the new build.
  Duration left = 0;                     // Of the upgrade delay, with kWaiting.

  std::string_view state_name() const;
  std::string text() const;
  std::string obstacles_text() const;
  std::string_view next_step() const;
};

// Returns the members that the leader with this status does not know to have its log up to `index`.
std::vector<NodeId> members_without_entry(const Directory& directory, const consensus::Status& leader, LogIndex index);

class LevelUpgrade {
 public:
  enum class Step : uint8_t { kNone, kWriteEntryToConfirm, kRaiseLevel };

  // Every node calls this, so that each can tell the time that is left, and a new leader does not wait anew.
  void observe(const PlannerFacts& facts);
  UpgradeStatus status(const PlannerFacts& facts) const;
  Step next_step(const PlannerFacts& facts);  // For the leader of the system range.

 private:
  struct Entry {
    Term term;
    LogIndex index;
  };
  std::optional<Instant> upgraded_since_;  // Since then no member has been an obstacle.
  std::optional<Entry> to_confirm_;
};

}  // namespace cairn::server
