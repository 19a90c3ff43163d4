// Copies of data directories: one becomes part of a cluster of its own, or it must not run.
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

// Of a directory that is older than what the peers have seen of its node.
Error outlived_error(const std::string& data_dir, const Identity& identity);

// The id of the copy called `name` of a cluster: the same on all nodes, without a word between them.
std::string copy_cluster_id(std::string_view cluster, std::string_view name);

struct RestoredCopy {
  Identity identity;
  bool changed = false;   // false: it was this copy already
  std::string corrected;  // the name that it had instead; empty: none
};
// Makes the directory of a member part of the copy `name` of its cluster, and forgets the addresses of the original.
// Until the directory has served in its copy, another name corrects the first one.
// kInUse: a node runs on it. kNotFound: it holds no member. kInvalidArgument: the name.
Result<RestoredCopy> restore_copy(storage::FileSystem& fs, const std::string& data_dir, const std::string& name);
// The directory serves in its copy: its name can be corrected no more.
Result<void> forget_original(storage::FileSystem& fs, const std::string& data_dir);
std::string mistyped_name_advice(const Identity& identity);  // for a copy that meets another cluster

}  // namespace cairn::server
