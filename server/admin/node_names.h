// Finds the node that an operator has named by its number or its name, and names nodes in answers.
#pragma once

#include <expected>
#include <string>
#include <string_view>

#include "base/types.h"
#include "server/http/admin_message.h"

namespace cairn::server {

class Directory;

// Returns a member of the cluster. The problem is a 404 if there is no such member, and a 400 that lists the candidates
// if several have that name. `field` is the argument that the problem blames.
std::expected<NodeId, Problem> node_named(const Directory& directory, std::string_view number_or_name,
                                          std::string_view field);

std::string node_name(const Directory& directory, NodeId node);  // Empty: there is no such node, or it has no name.
// Says which machine a number means, as in "node 3 is db2 at 10.0.0.2:7379". The address is the one for peers.
std::string node_identity_text(const Directory& directory, NodeId node);

}  // namespace cairn::server
