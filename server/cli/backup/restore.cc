#include "server/cli/backup/restore.h"

#include <cstdio>

#include "base/text.h"
#include "server/daemon/daemon.h"
#include "server/http/http_guard.h"
#include "server/node/membership/restore.h"
#include "storage/io/real_file_system.h"

namespace cairn::server {

int run_restore(const std::string& data_dir, const std::string& name) {
  const auto fs = storage::make_real_file_system();
  const auto copy = assign_dir_to_restored_cluster(*fs, data_dir, name);
  if (!copy) {
    std::fprintf(stderr, "cairnd: %s\n", copy.error().message.c_str());
    if (copy.error().code == ErrorCode::kInUse) return kExitInUse;
    const bool asked_wrong =
        copy.error().code == ErrorCode::kInvalidArgument || copy.error().code == ErrorCode::kNotFound;
    return asked_wrong ? kExitConfiguration : kExitRunTime;
  }
  // The generated token would open the original too. The node makes a new one.
  if (copy->changed) (void)std::remove((data_dir + "/" + std::string(kGeneratedTokenFile)).c_str());
  std::printf("%s %s node %llu of the copy '%s', cluster %s\n", data_dir.c_str(),
              copy->changed ? "is now" : "was already", static_cast<unsigned long long>(copy->identity.node.value),
              name.c_str(), to_hex(copy->identity.cluster).c_str());
  if (!copy->corrected.empty())
    std::printf("it has never served as '%s', so that name is corrected\n", copy->corrected.c_str());
  if (copy->changed)
    std::printf("start it with addresses of its own and --join HOST:PORT of any other node of the copy\n");
  return kExitClean;
}

}  // namespace cairn::server
