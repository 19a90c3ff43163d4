// The kinds of faults that never end, and what each one allows the cluster to get away with.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "test/sim/aim.h"
#include "test/sim/stays/cluster.h"

namespace cairn::sim::stays {

class Injector;

struct FaultKind {
  enum class Scope : uint8_t { kNode, kLink, kEither };
  enum Trait : uint8_t {
    kNamed = 1,        // Status must name it.
    kMild = 2,         // The cluster may live with it, so neither speed nor rest is demanded.
    kOfClock = 4,      // Status may say `clock_differs`.
    kNeedsLoad = 8,    // An idle cluster cannot notice it.
    kNeedsBytes = 16,  // The clients must write more than a narrow link carries.
    kRestarts = 32,    // The process comes and goes. So its logs have no bound, and status names it only at times.
    kBreaks = 64,      // Connections keep breaking, which leaves writes without receipts in doubt.
  };
  std::string_view name;
  Scope scope;
  unsigned traits;
  void (*begin)(Injector&);
};

std::span<const FaultKind> all_fault_kinds();

struct Fault {
  const FaultKind* kind = nullptr;
  size_t node = 0;
  std::optional<size_t> other_end;  // With it, the link between the two nodes is ill, and both nodes are healthy.
  std::string text;                 // It describes the fault once that has begun.
  bool over = false;                // The ill node has been killed, for the comparison of speeds.

  bool has(FaultKind::Trait trait) const { return (kind->traits & trait) != 0; }
  bool touches(size_t index) const { return index == node || index == other_end; }
};

// The faults of one life. No two of them touch the same node.
class Faults {
 public:
  Faults() = default;
  // Draws one fault for three nodes, and two for five. If `pinned` is not empty, it names their kind, or two kinds
  // with a comma between them.
  Faults(Random& random, size_t nodes, std::string_view pinned, const Aim& aim);

  void begin(Cluster& cluster);
  void kill_ill_nodes(Cluster& cluster);

  const std::vector<Fault>& all() const { return faults_; }
  bool any(FaultKind::Trait trait) const;
  bool is_healthy(size_t node) const;
  bool touches(size_t node) const;  // The node is ill, or an end of an ill link.
  std::string text() const;

 private:
  std::vector<Fault> faults_;
};

}  // namespace cairn::sim::stays
