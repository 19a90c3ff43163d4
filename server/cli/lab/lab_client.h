// `cairnd lab ...`: asks the lab of a running demo.
#pragma once

#include <string>

namespace cairn::server {

struct LabClientOptions {
  unsigned port = 0;  // the demo's --port
  std::string token;
  bool json = false;
};

// These print the answer, and give the exit code.
int throw_lab_switch(const LabClientOptions& options, const std::string& path);
int show_lab_status(const LabClientOptions& options);

}  // namespace cairn::server
