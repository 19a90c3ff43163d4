// Turns a copy of a node's data directory into a member of a separate cluster. Otherwise a copy must not run.
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"
#include "server/cluster/state/identity.h"
#include "storage/io/file_system.h"

namespace cairn::server {

inline constexpr std::string_view kCopyAdvice =
    "this is a copy of its directory. Stop that node first, or give the copies a cluster of their own: run `cairnd "
    "restore --data-dir DIR --name NAME` on each";

// The error for a data directory that is older than what the peers have seen of its node.
Error outdated_directory_error(const std::string& data_dir, const Identity& identity);

// The cluster id for the copy `name` of a cluster. Every node computes the same id without asking the others.
std::string derive_restored_cluster_id(std::string_view cluster, std::string_view name);

struct RestoredCopy {
  Identity identity;
  bool changed = false;   // False: the directory belonged to this copy already.
  std::string corrected;  // The earlier name that this call has corrected, or empty.
};
// Makes the directory of a member part of the copy `name` of its cluster, and forgets the addresses of the original.
// Until the directory has served in its copy, another name corrects the first one.
// kInUse: a node runs on it. kNotFound: it holds no member. kInvalidArgument: the name.
Result<RestoredCopy> assign_dir_to_restored_cluster(storage::FileSystem& fs, const std::string& data_dir,
                                                    const std::string& name);
// Makes the name of a restored cluster final. It is called once this data directory has run as a member of that
// cluster.
Result<void> remove_original_cluster_id(storage::FileSystem& fs, const std::string& data_dir);
// Advice for a restored copy that meets a node of another cluster.
std::string mistyped_restore_name_advice(const Identity& identity);

}  // namespace cairn::server
