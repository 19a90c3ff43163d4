// One seed: one cluster life with faults, then healing, then judgement.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "test/sim/aim.h"

namespace cairn::sim {

struct LifeOptions {
  // mix, or one of: network, process, clock, disk, power; keyspaces: mix with keyspaces; addresses: mix with
  // nodes that get other addresses; moves: mix with keys that move; or one of protocol_choice.h
  std::string mode = "mix";
  bool verbose = false;
  bool resting = false;  // The few nodes behave like those of a large cluster, whose links and reports rest.
  std::string fault;     // Only these kinds of faults strike. Commas separate them. Empty: the kinds are drawn.
  std::string scenario;  // In the mode `directed`, every run plays this scenario. Empty: the seed chooses it.
  Aim aim;
};

struct LifeReport {
  uint64_t seed = 0;
  uint64_t trace_hash = 0;
  Duration simulated = 0;
  uint64_t events = 0;
  uint64_t operations = 0;
  uint64_t acknowledged = 0;
  std::map<std::string, uint64_t> faults;  // fired, by kind: "17 kill", ...
  std::vector<std::string> violations;     // empty: all is well
};

LifeReport run_life(uint64_t seed, const LifeOptions& options);

// All fault kinds a long run has to have fired at least once.
const std::vector<std::string>& fault_kinds();
// Returns the name that `--fault` has for a kind: "lost-write" for "31 lost write".
std::string fault_argument(std::string_view kind);

}  // namespace cairn::sim
