#include "server/daemon/load_progress.h"

#include <algorithm>
#include <filesystem>
#include <fstream>

namespace cairn::server {
namespace {

uint64_t bytes_read_by_process() {
  std::ifstream facts("/proc/self/io");
  std::string name;
  uint64_t value = 0;
  while (facts >> name >> value) {
    if (name == "rchar:") return value;
  }
  return 0;
}

}  // namespace

LoadProgress::LoadProgress(const std::string& data_dir) : read_before_(bytes_read_by_process()) {
  std::error_code error;
  std::filesystem::recursive_directory_iterator at(data_dir + "/log", error), end;
  while (!error && at != end) {
    std::error_code gone;
    if (at->is_regular_file(gone)) {
      const uint64_t bytes = at->file_size(gone);
      if (!gone) total_ += bytes;
    }
    at.increment(error);
  }
}

uint64_t LoadProgress::loaded_bytes() const {
  const uint64_t now = bytes_read_by_process();
  return std::min(total_, now - std::min(now, read_before_));
}

}  // namespace cairn::server
