// The limits that Linux control groups, of version 1 or 2, put on this process.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::server {

// Returns the directories of this process's groups for a controller such as "cpu", and of all groups above them.
// `memberships` is the file that names the groups, and `groups` is where they are mounted.
std::vector<std::string> control_group_directories(std::string_view controller, const std::string& memberships,
                                                   const std::string& groups);

// Returns the lowest limit on the memory of this process, or UINT64_MAX.
uint64_t control_group_memory_limit(const std::string& memberships = "/proc/self/cgroup",
                                    const std::string& groups = "/sys/fs/cgroup");

}  // namespace cairn::server
