// Reads settings from the file, the environment and flags. load() combines them. Internal to config/.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "config/node_config.h"

namespace cairn::config {

inline constexpr std::string_view kDefault = "default";  // the origin of a value that nobody has set

using Settings = std::vector<std::pair<std::string, std::string>>;  // name, value

// Returns a kInvalidArgument error with the message "WHERE: WHAT".
Error invalid(std::string_view where, std::string_view what);
// Records a mistake that earlier versions accepted. load() decides whether to reject the configuration for it.
void doubt(NodeConfig& config, const Error& error);
bool is_group(std::string_view name);  // Some key begins with `name` and a dot.
Error unknown_key(std::string_view where, std::string_view name);
// Returns the entry of `names` closest to `name`, and sets `distance` to their edit distance. Ignores letter case, and
// treats `-` as `_`.
std::string nearest(std::string_view name, const std::vector<std::string>& names, size_t& distance);

Result<void> read_file(NodeConfig& config, const std::string& path);
Result<void> read_environment(NodeConfig& config, const Settings& variables);
Result<void> read_flags(NodeConfig& config, const Settings& flags);

}  // namespace cairn::config
