// One node as a process: loops, threads, sockets, signals around a Node.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace cairn::config {
struct LoadRequest;
struct NodeConfig;
}  // namespace cairn::config

namespace cairn::server {

struct StartFlags {
  bool bootstrap = false;
  bool standalone = false;
  uint32_t initial_nodes = 1;
  std::vector<std::string> join;
  // For a container engine that restarts every process whose exit code is not 0. A node that has been removed from its
  // cluster must stay down, and one that was stopped for a reboot of the host must come back.
  bool exit_zero_only_if_removed = false;
};

inline constexpr int kExitClean = 0;
inline constexpr int kExitRunTime = 1;
inline constexpr int kExitConfiguration = 2;
inline constexpr int kExitInUse = 3;
inline constexpr int kExitStopped = 143;  // Replaces kExitClean after a signal, with exit_zero_only_if_removed.

// Runs in the foreground until SIGTERM or SIGINT; prints READY on standard output by the rule of /readyz. Returns the
// exit code of the process.
int run_daemon(const config::NodeConfig& config, const config::LoadRequest& loaded_from, const StartFlags& flags);

}  // namespace cairn::server
