// `cairnd restore`: a copied data directory becomes part of a cluster of its own.
#pragma once

#include <string>

namespace cairn::server {
// Returns the exit code.
int run_restore(const std::string& data_dir, const std::string& name);
}  // namespace cairn::server
