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
  struct Latitude {
    bool reshaped = false;        // Leaders may have changed.
    bool several_ranges = false;  // The commands may have run in different ones.
  };
  bool broken() const { return subject_->broken(); }
  // Empty: both have heard the same within `patience`. Requires: the subject is at rest.
  std::string compare(const Latitude& latitude, Duration patience);

 private:
  using Heard = std::map<std::string, Words>;  // messages by channel, or changed keys; the empty name stands for all
  void collect(Connection& connection, Heard& heard) const;
  std::string difference(const Latitude& latitude) const;

  Stage& stage_;
  const bool subscribes_;
  std::unique_ptr<Connection> subject_, plain_;
  Heard got_, expected_;
};

}  // namespace cairn::sim::crossing
