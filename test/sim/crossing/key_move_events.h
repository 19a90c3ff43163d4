// The events in which keys move to another keyspace while the commands run.
#pragma once

#include "test/sim/crossing/meanwhile.h"

namespace cairn::sim::crossing {

// Converts the keyspace of the commands into one with the same settings, so that the rest of the run stays valid.
std::optional<Happening> convert_keyspace(const Scene& scene);
// Moves the keys of the commands if they are found by a prefix rule, and otherwise an unused prefix of `default`.
// Afterwards the new keyspace is deleted.
std::optional<Happening> move_prefix(const Scene& scene);
// Moves the same keys away before the commands begin, and back while they run.
std::optional<Happening> return_prefix(const Scene& scene);

}  // namespace cairn::sim::crossing
