// The modes of the simulator, and the dimensions that `--only` can fix in each of them.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "test/sim/aim.h"

namespace cairn::sim {

std::span<const std::string_view> mode_names();
// Whether run_life() of life.h runs the mode. The others build their own cluster, and have no Nemesis.
bool has_nemesis(std::string_view mode);
std::vector<Aim::Dimension> dimensions_of(std::string_view mode);

// These are the dimensions with other values than yes and no. A run uses the index of a value, so the order matters.
namespace dimensions {
inline const Aim::Dimension kNodes{"nodes", {"3", "4", "5"}};
inline const Aim::Dimension kOperator{"operator", {"none", "usual", "busy", "splits", "moves"}};
inline const Aim::Dimension kWorkload{"workload", {"usual", "registers", "collections", "scripts"}};
inline const Aim::Dimension kLeaderProtocol{"protocol", {"raft", "multipaxos", "zab"}};
inline const Aim::Dimension kAnyProtocol{"protocol", {"raft", "multipaxos", "zab", "quorum", "sites"}};
inline const Aim::Dimension kQuorums{"quorums", {"single", "sloppy", "majorities"}};
inline const Aim::Dimension kFeedEnding{"ending", {"plain", "lost write", "overdue keys", "flush"}};
inline const Aim::Dimension kMovedKeys{"moved", {"prefixes", "selected keyspace", "transactions"}};
inline const Aim::Dimension kOddNodes{"nodes", {"3", "5"}};
inline const Aim::Dimension kScope{"scope", {"node", "link"}};
inline const Aim::Dimension kSteadyClients{
    "clients", {"one node", "two nodes", "one zone", "cluster clients", "named zones", "a full loop"}};
inline const Aim::Dimension kZoneSizes{"nodes", {"2+1", "2+2", "3+3"}};
inline const Aim::Dimension kZoneReplicas{"replicas", {"3", "4", "5"}};
inline const Aim::Dimension kIncident{"incident",
                                      {"cut", "long cut", "dead node", "narrow link", "switchover", "none"}};
inline const Aim::Dimension kLateChange{"late-change", {"none", "switch", "prefix rule", "deletion", "new keyspace"}};
}  // namespace dimensions

}  // namespace cairn::sim
