// Base64 with padding, as HTTP headers carry bytes.
#pragma once

#include <string>
#include <string_view>

namespace cairn::server {

std::string to_base64(std::string_view bytes);
std::string from_base64(std::string_view text);  // Returns an empty string if `text` is malformed.

}  // namespace cairn::server
