// Variables of the environment for commands that a person runs beside a service: what the service got from its
// environment file, the person's shell does not have.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace cairn::server {

using Variables = std::vector<std::pair<std::string, std::string>>;  // NAME, value

// The CAIRN_* variables of this process.
Variables process_environment();

// The NAME=VALUE lines of an environment file as systemd reads it; lines that are none are left out.
Variables parse_environment_file(std::string_view text);

struct ServiceEnvironment {
  Variables variables;
  std::string unreadable;  // the environment file, if it is there and this user may not read it
};
// Returns the variables in `own`, and those of cairn.env in the folder of `config_file` whose names `own` lacks. A
// missing file counts as empty.
ServiceEnvironment service_environment(Variables own, const std::string& config_file);

}  // namespace cairn::server
