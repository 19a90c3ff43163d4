// Events that other clients cause, or that concern their keys. Each one checks what became of those.
#pragma once

#include "test/sim/crossing/meanwhile.h"

namespace cairn::sim::crossing {

std::optional<Happening> flush_neighbour(const Scene& scene);
std::optional<Happening> swap_neighbours(const Scene& scene);
std::optional<Happening> step_clock(const Scene& scene);
std::optional<Happening> expire_keys(const Scene& scene);
std::optional<Happening> rename_and_list(const Scene& scene);
std::optional<Happening> race_writers(const Scene& scene);

}  // namespace cairn::sim::crossing
