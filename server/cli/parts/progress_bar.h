// How far a command is, for whoever watches it.
#pragma once

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <string>
#include <utility>

namespace cairn::server {

// Draws a bar in the last line of a terminal, and erases it when it is destroyed.
class ProgressBar {
 public:
  explicit ProgressBar(std::string_view work) : work_(work) {}
  ~ProgressBar() { erase(); }
  ProgressBar(const ProgressBar&) = delete;
  ProgressBar& operator=(const ProgressBar&) = delete;

  void show(double share) {
    const auto percent = static_cast<size_t>(std::min(share, 1.0) * 100);
    if (std::exchange(shown_, percent) != percent && ::isatty(STDERR_FILENO) != 0)
      fmt::print(stderr, "\r{} [{:<50}] {}%", work_, std::string(percent / 2, '#'), percent);
  }
  static void erase() {
    if (::isatty(STDERR_FILENO) != 0) fmt::print(stderr, "\r\033[K");
  }

 private:
  const std::string_view work_;
  size_t shown_ = SIZE_MAX;
};

}  // namespace cairn::server
