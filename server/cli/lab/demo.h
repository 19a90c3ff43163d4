// `cairnd demo`: N nodes as child processes on loopback.
#pragma once

#include "server/cli/lab/rig/demo_cluster_directory.h"

namespace cairn::server {

// Runs the demo until a signal comes, and returns the exit code. Without --lab it also ends when its last node exits.
int run_demo(const DemoOptions& options);

}  // namespace cairn::server
