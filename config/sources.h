// Where values come from, one function each. Inside config/: load() puts them together.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "config/node_config.h"

namespace cairn::config {

inline constexpr std::string_view kDefault = "default";  // the origin of a value that nobody has set

using Settings = std::vector<std::pair<std::string, std::string>>;  // name, value

// kInvalidArgument: "WHERE: WHAT".
Error invalid(std::string_view where, std::string_view what);
// For an error of invalid() that earlier versions did not see: load() decides whether it is one.
void doubt(NodeConfig& config, const Error& error);
bool is_group(std::string_view name);  // Some key begins with `name` and a dot.
Error unknown_key(std::string_view where, std::string_view name);
// The one of `names` that differs least from `name`; letter case and `-` for `_` do not count. `distance`: letters.
std::string nearest(std::string_view name, const std::vector<std::string>& names, size_t& distance);

Result<void> read_file(NodeConfig& config, const std::string& path);
Result<void> read_environment(NodeConfig& config, const Settings& variables);
Result<void> read_flags(NodeConfig& config, const Settings& flags);

}  // namespace cairn::config
