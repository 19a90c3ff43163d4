#include "server/observe/process_facts.h"

#include <dirent.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>

namespace cairn::server {

uint64_t resident_bytes() {
  FILE* statm = std::fopen("/proc/self/statm", "r");
  if (statm == nullptr) return 0;
  unsigned long size = 0, resident = 0;
  const bool read = std::fscanf(statm, "%lu %lu", &size, &resident) == 2;
  std::fclose(statm);
  return read ? resident * static_cast<uint64_t>(sysconf(_SC_PAGESIZE)) : 0;
}

ProcessFacts process_facts() {
  ProcessFacts facts;
  facts.rss_bytes = resident_bytes();
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  facts.cpu_user_s = static_cast<double>(usage.ru_utime.tv_sec) + static_cast<double>(usage.ru_utime.tv_usec) * 1e-6;
  facts.cpu_system_s = static_cast<double>(usage.ru_stime.tv_sec) + static_cast<double>(usage.ru_stime.tv_usec) * 1e-6;
  return facts;
}

uint64_t count_open_files() {
  // Since Linux 6.2, the size of the directory is the number of its entries. Listing them takes time for each.
  struct stat directory {};
  if (stat("/proc/self/fd", &directory) == 0 && directory.st_size > 0) return static_cast<uint64_t>(directory.st_size);
  uint64_t count = 0;
  if (DIR* dir = opendir("/proc/self/fd")) {
    while (readdir(dir) != nullptr) ++count;
    closedir(dir);
  }
  return count;
}

void raise_descriptor_limit() {
  rlimit files{};
  if (getrlimit(RLIMIT_NOFILE, &files) != 0 || files.rlim_cur >= files.rlim_max) return;
  files.rlim_cur = files.rlim_max;
  (void)setrlimit(RLIMIT_NOFILE, &files);
}

uint64_t descriptor_limit() {
  rlimit files{};
  return getrlimit(RLIMIT_NOFILE, &files) == 0 ? files.rlim_cur : 1024;
}

uint64_t descriptors_for_clients() {
  const uint64_t limit = descriptor_limit();
  return limit - std::min<uint64_t>(512, limit / 4);
}

// SSTables get what is not used by clients, the log, the files that are being written, peers and the admin API.
uint64_t descriptors_for_tables(uint64_t clients) {
  constexpr uint64_t kOthersMin = 192, kTablesMin = 8;
  const uint64_t limit = descriptor_limit(), for_clients = descriptors_for_clients();
  const uint64_t taken = std::min(clients, for_clients) + std::max(kOthersMin, (limit - for_clients) / 4 * 3);
  return std::max(limit - std::min(limit, taken), kTablesMin);
}

}  // namespace cairn::server
