// Whether a keyspace holds a key with some prefix.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "base/result.h"
#include "base/types.h"

namespace cairn::server {

class CommandRouter;

// The callback gets one key with the prefix, or none, in a later iteration of the event loop. In a hash keyspace the
// search scans all keys.
using PrefixFound = std::function<void(const Result<std::optional<std::string>>&)>;
void find_key_with_prefix(CommandRouter& router, KeyspaceId keyspace, const std::string& prefix, PrefixFound done);

}  // namespace cairn::server
