// `cairnd demo`: N nodes as child processes on loopback.
#pragma once

#include "server/cli/lab/rig/demo_cluster_directory.h"

namespace cairn::server {

// Runs until a signal comes, and returns the exit code. A demo without a lab also ends with its last node.
int run_demo(const DemoOptions& options);

}  // namespace cairn::server
