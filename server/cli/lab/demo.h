// `cairnd demo`: N nodes as child processes on loopback.
#pragma once

#include "server/cli/lab/rig/demo_files.h"

namespace cairn::server {

// Until a signal. A plain demo also ends with its last node. Gives the exit code.
int run_demo(const DemoOptions& options);

}  // namespace cairn::server
