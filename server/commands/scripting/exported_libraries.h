// Function libraries as other servers must get them. A library that does not load keeps such a server from starting.
#pragma once

#include <string>
#include <string_view>

namespace cairn::server {

// Appends the library as a record of an RDB file or of FUNCTION DUMP.
void append_library_record(std::string& out, std::string_view text);

// Whether loading the library reads a name that only Valkey and Cairn define, such as `server`.
// Requires: the library loads in Cairn.
bool needs_valkey_to_load(std::string_view text);

}  // namespace cairn::server
