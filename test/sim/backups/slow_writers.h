// Clients whose writes are under way when a restore closes their keyspace. Each write is evaluated before the fence is
// raised, and comes to the log afterwards.
#pragma once

#include <list>
#include <set>
#include <string>

#include "test/sim/harness/connection.h"

namespace cairn::sim::backups {

class SlowWriters {
 public:
  // Sends long scripts to `database`: alone, in a transaction, and with keys of several slots. They run until finish().
  SlowWriters(Cluster& cluster, uint32_t database);

  // Waits for all replies, and returns the keys whose writes were acknowledged.
  std::set<std::string> finish();

 private:
  struct Writer {
    Writer(Cluster& cluster, SimMachine& machine) : connection(cluster, machine) {}
    Connection connection;
    Words keys;
    size_t replies = 0;
  };

  void start(uint32_t database, const Words& keys, bool in_transaction);

  Cluster& cluster_;
  std::list<Writer> writers_;
};

}  // namespace cairn::sim::backups
