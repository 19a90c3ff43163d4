// Replies that many tests expect.
#pragma once

#include <string>

namespace cairn::server {

inline const std::string kOk = "+OK\r\n";
inline const std::string kNil = "$-1\r\n";
inline const std::string kSyntax = "-ERR syntax error\r\n";
inline const std::string kNotInteger = "-ERR value is not an integer or out of range\r\n";

}  // namespace cairn::server
