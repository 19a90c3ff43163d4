// Faults that are aimed at writes under way. Those of the nemesis seldom strike in the millisecond between a write and
// its reply.
#pragma once

#include <map>
#include <string>

#include "test/sim/protocol_workload.h"

namespace cairn::sim::transactions {

class Ambush {
 public:
  explicit Ambush(const ProtocolWorkload::Stage& stage) : stage_(stage) {}

  void lay();  // a leader of the keyspace is hit within the next milliseconds
  void stop() { stopped_ = true; }
  const std::map<std::string, uint64_t>& fired() const { return fired_; }

 private:
  SimMachine* draw_leader() const;  // null: there is none
  void strike(SimMachine& leader);
  void note(const std::string& fault);
  void cut_for_a_while(const std::string& from, const std::string& to, Duration time);

  const ProtocolWorkload::Stage& stage_;
  bool stopped_ = false;
  std::map<std::string, uint64_t> fired_;
};

}  // namespace cairn::sim::transactions
