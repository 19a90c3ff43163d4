// Finds the node that an operator has named by its number or its name.
#pragma once

#include <expected>
#include <string_view>

#include "base/types.h"
#include "server/http/admin_message.h"

namespace cairn::server {

class Directory;

// Returns a member of the cluster. The problem is a 404 if there is no such member, and a 400 that lists the candidates
// if several have that name. `field` is the argument that the problem blames.
std::expected<NodeId, Problem> node_named(const Directory& directory, std::string_view number_or_name,
                                          std::string_view field);

}  // namespace cairn::server
