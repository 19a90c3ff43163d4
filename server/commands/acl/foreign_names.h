// The commands and categories of Redis 8 and Valkey 9 that Cairn does not have. Their ACL files name them, so a rule
// may; it allows and forbids nothing. Pure.
#pragma once

#include <string_view>

namespace cairn::server::acl {

// `name` is in lower case, and has one of the forms `debug`, `debug|sleep`, `cluster|reset` and `@topk`.
bool is_unimplemented_command_name(std::string_view name);

}  // namespace cairn::server::acl
