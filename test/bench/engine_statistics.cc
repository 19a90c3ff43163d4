#include "test/bench/engine_statistics.h"

#include <sys/resource.h>

#include <chrono>
#include <filesystem>
#include <fstream>

namespace cairn::bench {

ProcessUse ProcessUse::now() {
  ProcessUse use;
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  for (const timeval& t : {usage.ru_utime, usage.ru_stime}) {
    use.cpu_s += static_cast<double>(t.tv_sec) + static_cast<double>(t.tv_usec) * 1e-6;
  }
  std::ifstream io("/proc/self/io");
  std::string name;
  for (uint64_t value = 0; io >> name >> value;) {
    if (name == "write_bytes:") use.written_bytes = value;
  }
  return use;
}

Instant monotonic_ns() {
  const auto since = std::chrono::steady_clock::now().time_since_epoch();
  return static_cast<Instant>(std::chrono::duration_cast<std::chrono::nanoseconds>(since).count());
}

uint64_t directory_bytes(const std::string& dir) {
  uint64_t bytes = 0;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(dir)) {
    if (!entry.is_regular_file()) continue;
    std::error_code error;
    const uint64_t size = entry.file_size(error);
    if (error == std::errc::no_such_file_or_directory) continue;  // a compaction has removed it meanwhile
    if (error) throw std::filesystem::filesystem_error("cannot get file size", entry.path(), error);
    bytes += size;
  }
  return bytes;
}

double median(std::vector<double> values) {
  if (values.empty()) return 0;
  const size_t half = values.size() / 2;
  std::sort(values.begin(), values.end());
  return values.size() % 2 == 1 ? values[half] : (values[half - 1] + values[half]) / 2;
}

}  // namespace cairn::bench
