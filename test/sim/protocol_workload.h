// The clients and the checker of a mode that has no registers.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "test/sim/client.h"
#include "test/sim/protocol_choice.h"

namespace cairn::sim {

class ProtocolWorkload {
 public:
  struct Stage {
    World& world;
    Network& network;
    std::vector<std::unique_ptr<SimMachine>>& machines;
    ProtocolChoice choice;
    std::function<bool(Instant limit, const std::function<bool()>& done)> run_until;
    uint64_t seed = 0;
    Aim aim;
  };

  virtual ~ProtocolWorkload() = default;
  virtual void drive(SimClient& client) = 0;  // until stop()
  virtual void stop() = 0;
  // After the healing. Returns the violations.
  virtual std::vector<std::string> judge(SimClient& client) = 0;
  virtual uint64_t operations() const = 0;
  virtual uint64_t answered() const = 0;
  virtual void process_ends(SimMachine& /*machine*/) {}
  virtual std::map<std::string, uint64_t> counts() const { return {}; }  // printed among the faults
};

std::unique_ptr<ProtocolWorkload> make_convergent_workload(ProtocolWorkload::Stage stage);
std::unique_ptr<ProtocolWorkload> make_durability_workload(ProtocolWorkload::Stage stage);
std::unique_ptr<ProtocolWorkload> make_feed_workload(ProtocolWorkload::Stage stage);
std::unique_ptr<ProtocolWorkload> make_moment_workload(ProtocolWorkload::Stage stage);
std::unique_ptr<ProtocolWorkload> make_series_workload(ProtocolWorkload::Stage stage);
std::unique_ptr<ProtocolWorkload> make_transaction_workload(ProtocolWorkload::Stage stage);

}  // namespace cairn::sim
