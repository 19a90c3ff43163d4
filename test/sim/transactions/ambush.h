// Faults and changes of ranges that are aimed at requests under way. Those of the nemesis and of the operator seldom
// strike in the milliseconds between a request and its reply.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "test/sim/protocol_workload.h"

namespace cairn::sim::transactions {

class Ambush {
 public:
  Ambush(const ProtocolWorkload::Stage& stage, const std::vector<SimClient*>& clients)
      : stage_(stage), clients_(clients) {}

  // Within the next milliseconds it hits a leader of the keyspace, the node of a client that waits, or both.
  void lay();
  // Asks at once for a split, a merge, a move or a transfer in the keyspace.
  void reshape();
  // Asks for one node to lead all ranges of which it has a replica, so that other nodes forward their transactions.
  void gather_leaders();
  void stop() { stopped_ = true; }
  const std::map<std::string, uint64_t>& fired() const { return fired_; }

 private:
  SimMachine* draw_leader() const;  // null: there is none
  SimMachine* draw_coordinator() const;
  void strike(SimMachine& victim, const std::string& role);
  void ask_for_change(server::Node& node);
  void note(const std::string& fault);
  void cut_for_a_while(const std::string& from, const std::string& to, Duration time);

  const ProtocolWorkload::Stage& stage_;
  const std::vector<SimClient*>& clients_;
  bool stopped_ = false;
  std::map<std::string, uint64_t> fired_;
};

}  // namespace cairn::sim::transactions
