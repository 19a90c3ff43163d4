// Keyspaces that come and go under faults. Their keys are registers of the history, whichever keyspace has them just
// now: in an ordered keyspace, in the tags of a compound one, under a prefix that a rule takes while they are written,
// and in a second database.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "server/cluster/wire/requests.h"
#include "test/sim/client.h"

namespace cairn::sim {

class KeyspaceWorkload {
 public:
  KeyspaceWorkload(World& world, std::vector<std::unique_ptr<SimMachine>>& machines, std::vector<Operation>& history)
      : world_(world), machines_(machines), history_(history) {}

  void manage();                  // creates and deletes keyspaces until stop()
  void drive(SimClient& client);  // likewise
  void stop() { stopped_ = true; }
  void read_back(SimClient& client);
  const std::vector<std::string>& problems() const { return problems_; }

  static std::string ordered_key(uint64_t number);
  static constexpr uint64_t kOrderedKeys = 12;

 private:
  void ask_for_keyspace(server::Node& node);
  void use_register(SimClient& client, const std::string& key, OpKind kind);
  void read_in_order(SimClient& client, std::string_view head, uint64_t first, uint64_t end, bool reverse);
  size_t begin_operation(OpKind kind, const std::string& key);
  bool end_operation(size_t index, std::string_view reply);  // false: it has no result

  World& world_;
  std::vector<std::unique_ptr<SimMachine>>& machines_;
  std::vector<Operation>& history_;
  bool stopped_ = false;
  bool ordered_ = false;   // some node has seen the rule of the ordered keyspace active
  bool compound_ = false;  // and that of the compound one
  bool databases_ = false;
  std::vector<std::string> problems_;
};

}  // namespace cairn::sim
