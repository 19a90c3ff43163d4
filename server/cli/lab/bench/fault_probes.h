// The clients of one range on both sides of a fault. Each side writes new keys, and reads those of the other side as
// soon as they are acknowledged. They note all in a history.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/cli/lab/bench/bench_connection.h"
#include "server/cli/lab/rig/lab_cluster.h"
#include "server/cli/lab/rules/client_history.h"

namespace cairn::server {

class FaultProbes {
 public:
  struct Places {
    const RigNode* struck = nullptr;
    const RigNode* spared = nullptr;
    unsigned keyspace = 0;
    std::string prefix;  // The prefix of the keys. It keeps them in one range, and no earlier key has it.
  };
  FaultProbes(LabCluster& rig, Places places);

  bool is_any_probe_connecting() const;
  // Why a connection to the node that the fault does not hit has failed, or empty.
  std::string spared_node_connection_error() const;
  void start_probe_writers();
  // Starts another writer at the node that the fault does not hit. Call it when the fault begins, because the first
  // writer may be stuck in the middle of a write.
  void add_writer() { write_probe_keys_repeatedly(FaultSide::kSpared, latecomer_); }
  void stop() { stopped_ = true; }  // Commands that are under way still enter the history.

  // After stop(), and when all is well again: asks all replicas for each acknowledged write, until they answer.
  void verify_acknowledged_writes();
  bool busy() const { return unanswered_ > 0; }

  const ClientHistory& history() const { return history_; }

 private:
  struct Side {
    Side(LabCluster& rig, const RigNode& node, unsigned keyspace);
    BenchConnection writer, reader;
    std::optional<size_t> unread;  // The newest write of the other side that this side has not read yet.
    bool reading = false;
  };
  Side& at(FaultSide side) { return side == FaultSide::kStruck ? struck_ : spared_; }
  std::string key_of(size_t write) const { return places_.prefix + std::to_string(write); }
  void write_probe_keys_repeatedly(FaultSide side, BenchConnection& connection);
  void read_back_latest_write(Side& side);
  void verify_write(size_t write);

  LabCluster& rig_;
  Places places_;
  Side struck_, spared_;
  BenchConnection latecomer_, auditor_;
  ClientHistory history_;
  std::vector<size_t> to_audit_again_;
  size_t unanswered_ = 0;  // The number of writes and audits that are under way.
  bool stopped_ = false;
};

}  // namespace cairn::server
