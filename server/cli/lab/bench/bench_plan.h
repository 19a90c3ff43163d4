// What `cairnd bench protocols` compares, and how long. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"

namespace cairn::server {

struct BenchKeyspace {
  std::string_view name;
  std::string_view choices;  // The body for POST /v1/keyspaces, without the name.
  // These flags describe the keyspace's protocol. They tell the benchmark what to count and what to wait for, and never
  // stand in for a measured result.
  bool commits_first = false;  // A reply waits for a round of the log.
  bool needs_all = false;  // Writes need every replica, so the benchmark does not wait for them while one is missing.
};

inline constexpr auto kBenchKeyspaces = std::to_array<BenchKeyspace>({
    {"raft", R"({"consensus": "raft"})", true},
    {"multipaxos", R"({"consensus": "multipaxos"})", true},
    {"zab", R"({"consensus": "zab"})", true},
    {"raft-all", R"({"durability": "all"})", true, true},
    {"raft-semi-sync", R"({"durability": "semi-sync"})", true},
    {"raft-own-disk", R"({"durability": "own-disk"})"},
    {"raft-memory", R"({"durability": "memory"})"},
    {"quorum", R"({"consensus": "quorum"})"},
    {"quorum-r1-w1", R"({"consensus": "quorum", "read_quorum": 1, "write_quorum": 1})"},
    {"quorum-sloppy", R"({"consensus": "quorum", "sloppy_quorum": true})"},
    {"sites", R"({"consensus": "sites"})"},
});
inline constexpr BenchKeyspace kBenchBaseline = kBenchKeyspaces[0];

inline constexpr auto kBenchParts = std::to_array<std::string_view>({"speed", "neighbours", "kills", "cuts"});
inline constexpr unsigned kBenchClients = 64, kBenchValueBytes = 64;

struct BenchPlan {
  std::vector<std::string_view> parts;
  std::vector<BenchKeyspace> keyspaces;
  uint32_t delay_ms = 0;  // The delay between sites, in each direction.
  Duration round = 0;     // How long one keyspace is measured in one round.
  unsigned rounds = 0, faults = 0;
};

using KeyspaceScores = std::map<std::string, double>;            // Maps the name of a figure to its value.
using BenchScores = std::map<std::string_view, KeyspaceScores>;  // Maps the name of a keyspace to its figures.

inline double in_ms(Duration time) { return static_cast<double>(time) / kMillisecond; }

}  // namespace cairn::server
