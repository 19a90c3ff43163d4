// A double as Redis prints it in replies, and in the arguments that a script passes to a command.
#pragma once

#include <array>
#include <cstddef>
#include <string_view>

#include "server/resp/redis_version.h"

namespace cairn::server {

// Redis 7.0 prints 17 significant digits. Redis 7.4 prints the fewest digits that identify the number.
class DoubleText {
 public:
  DoubleText(double number, RedisVersion version);
  std::string_view view() const { return {bytes_.data(), size_}; }

 private:
  std::array<char, 32> bytes_;
  size_t size_ = 0;
};

}  // namespace cairn::server
