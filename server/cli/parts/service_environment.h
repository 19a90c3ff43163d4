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

struct ServiceEnvironment {
  Variables variables;
  std::string unreadable = {};  // the environment file, if it is there and this user may not read it
  std::string unclear = {};     // An error message about the first line of that file that was left out.
};
// Takes the lines NAME=VALUE whose value is bare, or wholly in quotes, and needs no unescaping. systemd gives the
// service exactly these values. Cairn does not imitate what systemd makes of any other line, because a wrong guess
// would be a wrong password that nobody notices. Such a line is `unclear`, and sets nothing.
ServiceEnvironment read_plain_assignments(std::string_view text);
// Returns the variables in `own`, and those of cairn.env in the folder of `config_file` whose names `own` lacks. A
// missing file counts as empty.
ServiceEnvironment service_environment(Variables own, const std::string& config_file);

}  // namespace cairn::server
