// The progress of a node that replays its log at startup.
#pragma once

#include <cstdint>
#include <string>

namespace cairn::server {

// Estimates how much of the log a starting node has loaded. It counts the bytes that the process has read since this
// object was made, because hardly anything else is read then. Thread safety: any thread.
class LoadProgress {
 public:
  explicit LoadProgress(const std::string& data_dir);
  uint64_t total_bytes() const { return total_; }  // 0: there is no log
  uint64_t loaded_bytes() const;                   // at most total_bytes()

 private:
  uint64_t total_ = 0;
  const uint64_t read_before_;
};

}  // namespace cairn::server
