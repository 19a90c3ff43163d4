// Clients that increment counters and move money between accounts. The value of a counter shows exactly which of its
// increments have survived a recovery.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "test/sim/checker.h"
#include "test/sim/harness/connection.h"

namespace cairn::sim::zones {

// Every check throws a Violation.
class Ledger {
 public:
  Ledger(Cluster& cluster, KeyspaceId keyspace);

  void connect(const std::vector<SimMachine*>& machines);  // Replaces the clients. Open commands stay in doubt.
  void step();                                             // Takes the replies, and lets some idle clients send.
  void finish();                                           // Waits for all replies.

  bool tolerates_errors = false;
  bool counters_have_moved = false;  // Their present ranges have not had all of the history.
  size_t ballast_bytes = 0;          // Each command on a counter comes with a write of this size.

  void check_history() const;
  // Call it when a recovery ends. The planner may soon merge two ranges that have lost different parts of their logs.
  void note_recovered_ranges();
  // Each range must hold a prefix of its history, with all writes that were acknowledged before `safe_before`. Returns
  // how many acknowledged writes are lost, and begins a new history from the surviving values.
  size_t check_survivors(SimMachine& machine, Instant safe_before);
  int64_t bank_total(SimMachine& machine);  // It is 0 unless a transfer was partly applied.
  size_t counters_in_own_keyspace(SimMachine& machine);
  uint64_t acknowledged() const { return acknowledged_; }

 private:
  struct Client {
    std::unique_ptr<Connection> connection;
    size_t open = 0;
    std::optional<size_t> operation = {};  // The last open command has this place in the history.
  };
  std::unique_ptr<Connection> open_connection(SimMachine& machine);
  void send(Client& client);
  void receive(Client& client);

  Cluster& cluster_;
  const KeyspaceId keyspace_;
  const uint32_t number_;
  std::vector<Client> clients_;
  std::vector<Operation> history_;
  std::map<std::string, RangeId> ranges_;  // The range of each counter after the recovery.
  uint64_t acknowledged_ = 0;
};

}  // namespace cairn::sim::zones
