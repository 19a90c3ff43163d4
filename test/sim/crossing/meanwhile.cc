#include "test/sim/crossing/meanwhile.h"

#include <array>

#include "test/sim/crossing/key_move_events.h"
#include "test/sim/crossing/node_events.h"
#include "test/sim/crossing/rival_events.h"
#include "test/sim/crossing/slowness.h"

namespace cairn::sim::crossing {
namespace {
std::optional<Happening> nothing_at_all(const Scene& /*scene*/) { return Happening(); }

// Events that few places allow, or that often leave a command without a verdict, have more weight.
constexpr auto kMeanwhiles = std::to_array<Meanwhile>({
    {"nothing", &nothing_at_all, 0, 2},
    {"split", &split_range, Meanwhile::kReshapes | Meanwhile::kMovesRows, 5},
    {"merge", &merge_ranges, Meanwhile::kReshapes | Meanwhile::kMovesRows, 5},
    {"move", &move_replica, Meanwhile::kReshapes},
    {"transfer", &transfer_leadership, Meanwhile::kReshapes, 2},
    {"flush", &flush_memtables},
    {"compaction", &compact_tables},
    {"cut", &take_cut},
    {"restart", &restart_nodes, Meanwhile::kKills | Meanwhile::kReshapes, 2},
    {"other node dies", &kill_other_node, Meanwhile::kKills | Meanwhile::kReshapes | Meanwhile::kOneLoss, 2},
    {"replica down", &stop_replica, Meanwhile::kKills | Meanwhile::kReshapes | Meanwhile::kLacksCopy, 2},
    {"no majority", &stop_majority, Meanwhile::kKills | Meanwhile::kReshapes | Meanwhile::kOutage},
    {"slow but healthy", &slow_down, Meanwhile::kAddsKeys},
    {"clock step", &step_clock, Meanwhile::kAddsKeys},
    {"FLUSHDB", &flush_neighbour},
    {"SWAPDB", &swap_neighbours, 0, 2},
    {"keyspace deletion", &delete_keyspace},
    {"expiry", &expire_keys, Meanwhile::kAddsKeys},
    {"rival writers", &race_writers, Meanwhile::kAddsKeys},
    {"renames and listings", &rename_and_list, Meanwhile::kAddsKeys, 2},
    {"conversion", &convert_keyspace, Meanwhile::kReshapes | Meanwhile::kMovesRows, 5},
    {"prefix move", &move_prefix, Meanwhile::kReshapes, 2},
    {"prefix return", &return_prefix, Meanwhile::kReshapes, 2},
});
}  // namespace

std::span<const Meanwhile> meanwhiles() { return kMeanwhiles; }

}  // namespace cairn::sim::crossing
