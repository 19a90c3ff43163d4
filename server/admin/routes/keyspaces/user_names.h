// Names the users whom a change of a keyspace affects, for the confirmation of that change.
#pragma once

#include <cstdint>
#include <string>

namespace cairn::server {

class NodeAdmin;

// Lists the first few users with a selector that allows the database `allowed`, but not `denied`. Empty: there is none.
std::string names_of_users_with_only(const NodeAdmin& node, uint32_t allowed, uint32_t denied);

}  // namespace cairn::server
