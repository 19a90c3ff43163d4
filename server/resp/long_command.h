// A command with very many arguments, put together while it arrives: its bytes are copied once, into blocks that stay
// where they are, and whoever keeps the command shares them.
#pragma once

#include <algorithm>
#include <cstring>
#include <memory>
#include <string_view>
#include <vector>

namespace cairn::server {

class LongCommand {
 public:
  void add(std::string_view argument) {
    if (room_ < argument.size()) {
      room_ = std::max(kBlockBytes, argument.size());
      blocks_.push_back(std::make_unique_for_overwrite<char[]>(room_));
      next_ = blocks_.back().get();
    }
    if (!argument.empty()) std::memcpy(next_, argument.data(), argument.size());
    argv_.emplace_back(next_, argument.size());
    next_ += argument.size();
    room_ -= argument.size();
    bytes_ += argument.size();
  }
  void reserve(size_t arguments) { argv_.reserve(arguments); }
  const std::vector<std::string_view>& argv() const { return argv_; }
  size_t bytes() const { return bytes_; }

 private:
  static constexpr size_t kBlockBytes = 256 * 1024;
  std::vector<std::unique_ptr<char[]>> blocks_;
  char* next_ = nullptr;
  size_t room_ = 0;  // The free bytes of the current block, from `next_` on.
  size_t bytes_ = 0;
  std::vector<std::string_view> argv_;
};

}  // namespace cairn::server
