// What happens to a cluster while the commands of a trial run. A new kind of event is one more row of meanwhiles().
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "test/sim/crossing/stage.h"

namespace cairn::sim::crossing {

// What an event knows of its trial.
struct Scene {
  Stage& stage;
  std::string key;               // the commands use it most
  SimMachine* door = nullptr;    // they go there
  bool may_lose_writes = false;  // the trial demands less than a majority
  bool flushes = false;          // the commands may delete or move any key
  bool kills_scripts = false;    // the commands may end the scripts of other clients
  bool goes_by_rule = false;     // The commands find their keys by a prefix rule, and nobody looks at their database.
};

struct Happening {
  std::function<void()> begin = [] {};  // in a task of the world: it must not wait
  std::function<bool()> over = [] { return true; };
  std::function<void()> finish = [] {};  // after the commands: it may wait, and checks what the event promises
};

struct Meanwhile {
  enum Trait : uint8_t {
    kKills = 1,       // outcomes may be unknown, and messages may be lost
    kReshapes = 2,    // leaders and replicas change
    kAddsKeys = 4,    // to the keyspace of the commands, until it is finished; their names have kEventKey
    kLacksCopy = 8,   // a replica of Scene::key is down all the time
    kOneLoss = 16,    // with kKills: all who go on know what became of each write, so no error leaves that open
    kOutage = 32,     // with kKills: some range has no majority for longer than cluster.wait_for_leader
    kMovesRows = 64,  // the keys come into a range that has given out other version numbers
  };
  std::string_view name;
  // It may wait. None: the event cannot take place now.
  std::optional<Happening> (*prepare)(const Scene&) = nullptr;
  uint8_t traits = 0;
  uint32_t weight = 1;

  bool has(Trait trait) const { return (traits & trait) != 0; }
};
std::span<const Meanwhile> meanwhiles();
inline constexpr std::string_view kEventKey = "x:";

}  // namespace cairn::sim::crossing
