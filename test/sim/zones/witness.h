// A client that writes new keys along a path that a recent change of the metadata has opened, and looks for them on the
// same path after a promotion.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "test/sim/harness/connection.h"

namespace cairn::sim::zones {

// Every check throws a Violation.
class Witness {
 public:
  Witness(Cluster& cluster, SimMachine& machine, uint32_t database, std::string prefix);

  void step();  // Takes the reply, and sends the next write. Errors are tolerated.
  void disconnect() { connection_.reset(); }
  size_t acknowledged() const { return writes_.size(); }

  // Each key must be there if it was acknowledged before `safe_before`, or if the database `holder` has its row.
  void check_survivors(SimMachine& machine, Instant safe_before, uint32_t holder);

 private:
  struct Write {
    std::string key;
    Instant acknowledged_at = 0;
  };

  Cluster& cluster_;
  const uint32_t database_;
  const std::string prefix_;
  std::unique_ptr<Connection> connection_;
  std::string open_key_;  // Empty: no write is under way.
  uint64_t sent_ = 0;
  std::vector<Write> writes_;
};

}  // namespace cairn::sim::zones
