// Finds the files of the repository that tests read.
#pragma once

#include <string>

namespace cairn::test {

std::string in_source_tree(const std::string& path);  // `path` begins at the root of the repository.

}  // namespace cairn::test
