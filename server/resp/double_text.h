// A double as Redis prints it in replies, and in the arguments that a script passes to a command.
#pragma once

#include <array>
#include <cstddef>
#include <string_view>

namespace cairn::server {

// The text has the fewest digits that identify the number.
class DoubleText {
 public:
  explicit DoubleText(double number);
  std::string_view view() const { return {bytes_.data(), size_}; }

 private:
  std::array<char, 32> bytes_;
  size_t size_ = 0;
};

}  // namespace cairn::server
