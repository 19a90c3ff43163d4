#include "server/runtime/control_groups.h"

#include <algorithm>
#include <fstream>

namespace cairn::server {

std::vector<std::string> control_group_directories(std::string_view controller, const std::string& memberships,
                                                   const std::string& groups) {
  std::vector<std::string> directories;
  const std::string wanted(controller);
  std::ifstream lines(memberships);
  for (std::string line; std::getline(lines, line);) {  // "0::/path", "4:cpu,cpuacct:/path"
    const size_t name = line.find(':'), path = line.find(':', name + 1);
    if (path == std::string::npos) continue;
    const std::string controllers = "," + line.substr(name + 1, path - name - 1) + ",";
    const bool unified = controllers == ",,";
    if (!unified && !controllers.contains("," + wanted + ",")) continue;
    const std::string root = unified ? groups : (groups + "/").append(wanted);
    for (std::string dir = root + line.substr(path + 1); dir.size() >= root.size(); dir.resize(dir.rfind('/')))
      directories.push_back(dir);
  }
  return directories;
}

uint64_t control_group_memory_limit(const std::string& memberships, const std::string& groups) {
  uint64_t lowest = UINT64_MAX;
  for (const std::string& dir : control_group_directories("memory", memberships, groups)) {
    for (const char* name : {"/memory.max", "/memory.high", "/memory.limit_in_bytes"}) {
      uint64_t bytes = 0;
      if (std::ifstream(dir + name) >> bytes) lowest = std::min(lowest, bytes);  // "max" is no number.
    }
  }
  return lowest;
}

}  // namespace cairn::server
