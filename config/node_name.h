// The rules for the name of a node (`node.name`).
#pragma once

#include <string>
#include <string_view>

namespace cairn::config {

inline constexpr size_t kNodeNameBytesMax = 100;

// Why a node cannot have this name, or an empty text if it can. Commands take a number, a name or `all` in the same
// place, so a name must not look like the other two.
std::string_view node_name_problem(std::string_view name);

// The name of a node that has none configured: its host name, changed as far as the rules require.
std::string default_node_name(std::string_view host_name);

}  // namespace cairn::config
