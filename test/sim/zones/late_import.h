// An import into `default` that the standby zone has missed, and may still be fetching when it is promoted.
#pragma once

#include "test/sim/harness/connection.h"

namespace cairn::sim::zones {

class LateImport {
 public:
  LateImport(Cluster& cluster, SimMachine& machine);  // Runs the whole import through this machine.

  bool is_known_to(SimMachine& machine) const;  // Whether its metadata has the end of the import.
  // Requires all keys, none or LOADING, and all if the import has ended before `safe_before`. Returns true if the
  // keyspace was partial, and then accepts it.
  bool check_survivors(SimMachine& machine, Instant safe_before) const;

 private:
  Cluster& cluster_;
  LogIndex end_index_;
  Instant ended_at_ = 0;
};

}  // namespace cairn::sim::zones
