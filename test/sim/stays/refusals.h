// States in which clients rightly get refusals, although no minority of nodes is at fault. The status must name them.
#pragma once

#include <span>
#include <string_view>

#include "test/sim/stays/cluster.h"

namespace cairn::sim::stays {

struct LastingRefusal {
  std::string_view name;
  std::string_view message;  // The status must have a message of this name.
  bool needs_leader;         // An eventually consistent keyspace cannot get into this state.
  void (*begin)(Cluster&);
};

std::span<const LastingRefusal> all_lasting_refusals();
const LastingRefusal* find_lasting_refusal(std::string_view name);  // Null: there is none of this name.

}  // namespace cairn::sim::stays
