// Events that operators and machines cause.
#pragma once

#include "test/sim/crossing/meanwhile.h"

namespace cairn::sim::crossing {

std::optional<Happening> split_range(const Scene& scene);
std::optional<Happening> merge_ranges(const Scene& scene);
std::optional<Happening> move_replica(const Scene& scene);
std::optional<Happening> transfer_leadership(const Scene& scene);
std::optional<Happening> flush_memtables(const Scene& scene);
std::optional<Happening> compact_tables(const Scene& scene);
std::optional<Happening> take_cut(const Scene& scene);
std::optional<Happening> restart_nodes(const Scene& scene);
std::optional<Happening> kill_other_node(const Scene& scene);
std::optional<Happening> stop_replica(const Scene& scene);
std::optional<Happening> stop_majority(const Scene& scene);
std::optional<Happening> delete_keyspace(const Scene& scene);

// A machine that may die without taking a write along, however few copies that has. Null: there is none.
SimMachine* dispensable_machine(const Scene& scene);

}  // namespace cairn::sim::crossing
