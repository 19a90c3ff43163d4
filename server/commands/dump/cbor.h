// Reads a JSON document from CBOR (RFC 8949), as version 4 of the module type ReJSON-RL has it.
#pragma once

#include <string_view>

#include "base/result.h"
#include "server/commands/json/builder.h"

namespace cairn::server::rdb {

// An array of numbers may be a typed array of RFC 8746 in little-endian order. A float of 16 or 32 bits keeps its exact
// value. The bytes may be any, and the message of an error is the text of a reply.
Result<json::Parsed> parse_cbor(std::string_view bytes);

}  // namespace cairn::server::rdb
