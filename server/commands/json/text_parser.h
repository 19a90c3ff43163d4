// Reads JSON text by RFC 8259.
#pragma once

#include <string_view>

#include "base/result.h"
#include "server/commands/json/builder.h"

namespace cairn::server::json {

// Here and in all of this folder, the message of an error is the text of its reply.
Result<Parsed> parse_json_text(std::string_view text);
bool is_utf8(std::string_view text);

}  // namespace cairn::server::json
