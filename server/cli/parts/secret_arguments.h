// Every user of a machine can read the arguments of a process, with ps. Pure.
#pragma once

#include <string>
#include <vector>

namespace cairn::server {

// Returns the command line with a star in place of each character of a secret. `words` lacks the program's name. Every
// word keeps its length, so that it can overwrite the original.
std::vector<std::string> with_secrets_masked(std::vector<std::string> words);

}  // namespace cairn::server
