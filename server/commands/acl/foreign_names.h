// The commands and categories of Redis 8 and Valkey 9 that Cairn does not have. Their ACL files name them, so a rule
// may; it allows and forbids nothing. Pure.
#pragma once

#include <string_view>

namespace cairn::server::acl {

// `name` is in lower case, and has one of the forms `debug`, `debug|sleep`, `cluster|reset` and `@topk`.
// `as_before_documents`: every name that begins with `json.` or `bf.` counts, as in builds without those commands.
bool is_unimplemented_command_name(std::string_view name, bool as_before_documents);

}  // namespace cairn::server::acl
