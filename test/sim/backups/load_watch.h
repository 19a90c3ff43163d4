// Checks that clients see the old data, the new data or an error while a keyspace is restored or imported.
#pragma once

#include <set>
#include <string>

#include "test/sim/harness/connection.h"

namespace cairn::sim::backups {

// The new data has all watched keys. The old data has all of them too, or none. So a reply that shows only some of them
// is partial data, whichever command it answers.
class LoadWatch {
 public:
  struct Subject {
    uint32_t database = 0;
    std::set<std::string> keys = {};
    bool were_there = false;  // The old data has the keys.
    bool is_convergent = false;
  };

  LoadWatch(Cluster& cluster, Subject subject) : cluster_(cluster), subject_(std::move(subject)) {}

  // Reads through this machine in every way. Returns whether any command has got LOADING.
  bool read_through(SimMachine& machine);
  // Reads without a pause while the machine catches up. Requires: it has just stood still.
  void read_while_catching_up(SimMachine& machine);

 private:
  bool read(Connection& client);
  void judge(const Words& command, const Reply& reply) const;

  Cluster& cluster_;
  const Subject subject_;
};

}  // namespace cairn::sim::backups
