// Plays the operator of a simulated cluster: splits, merges and moves ranges, cancels that, and adds, drains, removes
// and replaces nodes.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/cluster/wire/requests.h"
#include "test/sim/sim_node.h"

namespace cairn::sim {

class Operator {
 public:
  // `add`: makes a machine at this address, which joins when it is started.
  Operator(World& world, std::vector<std::unique_ptr<SimMachine>>& machines,
           std::function<SimMachine&(const std::string& address)> add);

  // The order is that of dimensions::kOperator. All styles after kUsual give orders as fast as any run does. With
  // kSplits the orders are splits and merges, and with kMoves they are moves.
  enum class Style : uint8_t { kNone, kUsual, kBusy, kSplits, kMoves };

  void keep_members() { keeps_members_ = true; }  // no node leaves or loses its disk; before start()
  void start(Style style, bool may_lose_a_disk);
  void stop();  // the planner only repairs from then on
  const std::map<std::string, uint64_t>& granted() const { return granted_; }
  // Empty: no order is open, no node is on its way out, and every range has its copies, and no others.
  std::string unrest() const;

 private:
  void next();
  void act(server::Node& node);
  void ask(server::Node& node, const char* name, const server::Request& request);
  void lose_disk();
  std::string unrest_of(SimMachine& machine) const;

  World& world_;
  std::vector<std::unique_ptr<SimMachine>>& machines_;
  std::function<SimMachine&(const std::string&)> add_;
  SeededRandom random_;
  std::shared_ptr<bool> running_ = std::make_shared<bool>(true);
  Style style_ = Style::kNone;
  Duration mean_gap_ = kSecond;
  uint32_t joins_left_ = 0;
  bool loses_a_disk_ = false;
  bool keeps_members_ = false;
  std::map<std::string, uint64_t> granted_;
};

}  // namespace cairn::sim
