// Holds and finishes an upgrade for an operator, on any node. It stores an UpgradeOrder, which a leader of the previous
// release writes like any other row, and LevelUpgrade acts on it.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "server/node/duties/node_part.h"

namespace cairn::server {

class PlannerDriver;
struct UpgradeOrder;
struct UpgradeStatus;

class UpgradeControl : NodePart {
 public:
  using Done = std::function<void(std::string_view reply)>;  // It gets a reply like that to a Request (grants.h).

  UpgradeControl(const NodePart& part, const PlannerDriver& planner) : NodePart(part), planner_(planner) {}

  UpgradeStatus status() const;
  // After a success, the level does not rise until finish() is called.
  void hold(const Done& done);
  // After a refusal, a hold is still in force.
  void finish(const Done& done);

 private:
  bool is_finished() const;
  // `done` gets an error, or +OK when this node has applied the order and all that came before it.
  void change_order(const std::function<void(UpgradeOrder&)>& edit, const Done& done);
  void order_finish(const Done& done);
  void withdraw_finish(const Done& done);
  void refuse_finish(const Done& done);

  const PlannerDriver& planner_;
};

}  // namespace cairn::server
