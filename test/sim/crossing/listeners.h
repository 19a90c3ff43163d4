// A subscriber or a client with a cache on each of the two clusters. They must hear the same.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "test/sim/crossing/meanwhile.h"

namespace cairn::sim::crossing {

class Listeners {
 public:
  Listeners(Stage& stage, bool subscribes);  // otherwise they track all keys
  // Requires: both clusters have run the same commands, and the subject is at rest.
  void compare(const Meanwhile& meanwhile, bool several_ranges);

 private:
  using Heard = std::map<std::string, Words>;  // messages by channel, or changed keys; the empty name stands for all
  void collect(Connection& connection, Heard& heard) const;
  std::string difference(const Meanwhile& meanwhile, bool several_ranges) const;

  Stage& stage_;
  const bool subscribes_;
  std::unique_ptr<Connection> subject_, plain_;
  Heard got_, expected_;
};

}  // namespace cairn::sim::crossing
