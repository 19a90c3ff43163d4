// A command with very many arguments, put together while it arrives, or a script with its long text. Its bytes are
// copied once at most, into blocks that stay where they are, and whoever keeps the command shares them.
#pragma once

#include <algorithm>
#include <cstring>
#include <memory>
#include <string_view>
#include <vector>

#include "base/bytes.h"

namespace cairn::server {

class LongCommand {
 public:
  explicit LongCommand(size_t block_bytes = kBlockBytes) : block_bytes_(block_bytes) {}

  void add_shared(const SharedBytes& argument) {
    argv_.push_back(shared_.emplace_back(argument).view());
    bytes_ += argument.size();
  }
  void add(std::string_view argument) {
    if (room_ < argument.size()) {
      room_ = std::max(block_bytes_, argument.size());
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
  size_t block_bytes_;
  std::vector<std::unique_ptr<char[]>> blocks_;
  std::vector<SharedBytes> shared_;
  char* next_ = nullptr;
  size_t room_ = 0;  // The free bytes of the current block, from `next_` on.
  size_t bytes_ = 0;
  std::vector<std::string_view> argv_;
};

}  // namespace cairn::server
