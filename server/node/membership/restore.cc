#include "server/node/membership/restore.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/checksum.h"
#include "base/text.h"

namespace cairn::server {
namespace {

constexpr size_t kNameMax = 64;

bool is_valid_restored_cluster_name(std::string_view text) {
  const auto plain = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' || c == '_' ||
           c == '.';
  };
  return !text.empty() && text.size() <= kNameMax && std::ranges::all_of(text, plain) && text.front() != '-' &&
         text.front() != '.';
}

// load_identity() needs a Random only to create a new identity, which a restore never does.
class NoRandom final : public Random {
 public:
  uint64_t next() override { return 0; }
};

std::string original_cluster_id_path(const std::string& data_dir) { return storage::join_path(data_dir, "ORIGINAL"); }

// Returns the id of the cluster in which the data directory last ran. It is saved in the file ORIGINAL, because
// IDENTITY gets the id of the restored cluster.
Result<std::string> load_or_save_original_cluster_id(storage::FileSystem& fs, const std::string& data_dir,
                                                     const Identity& identity) {
  const std::string path = original_cluster_id_path(data_dir);
  CAIRN_TRY(const bool exists, fs.exists(path));
  if (!exists) {
    CAIRN_TRY_VOID(storage::write_file_atomic(fs, path, to_hex(identity.cluster)));
    return identity.cluster;
  }
  CAIRN_TRY(const std::string text, storage::read_file(fs, path));
  const auto cluster = from_hex(text);
  if (!cluster || cluster->size() != identity.cluster.size())
    return Error{ErrorCode::kCorruption, path + " is corrupt"};
  return *cluster;
}

}  // namespace

Result<void> remove_original_cluster_id(storage::FileSystem& fs, const std::string& data_dir) {
  CAIRN_TRY(const bool exists, fs.exists(original_cluster_id_path(data_dir)));
  if (!exists) return {};
  CAIRN_TRY_VOID(fs.remove(original_cluster_id_path(data_dir)));
  return fs.sync_dir(data_dir);
}

std::string mistyped_restore_name_advice(const Identity& identity) {
  return fmt::format(
      ". This directory is of the copy '{}'. If that name is mistyped, stop this node and run `cairnd restore` with "
      "the "
      "right one",
      identity.copy);
}

Error outdated_directory_error(const std::string& data_dir, const Identity& identity) {
  return {ErrorCode::kInvalidArgument,
          fmt::format("{} is an older copy of the directory of node {}: the other nodes have seen a newer one, or have "
                      "given it up. What the node has promised since is not in it, so it is refused permanently. The "
                      "other nodes serve without it. To use copies of all nodes as a cluster of their own, run `cairnd "
                      "restore --data-dir DIR --name NAME` on each",
                      data_dir, identity.node.value)};
}

std::string derive_restored_cluster_id(std::string_view cluster, std::string_view name) {
  const std::string text = fmt::format("{}/{}", to_hex(cluster), name);
  std::string id;
  for (uint64_t seed : {1, 2}) {
    const uint64_t word = hash64(text, seed);
    id.append(reinterpret_cast<const char*>(&word), sizeof word);
  }
  mark_cluster_id(id);
  return id;
}

Result<RestoredCopy> assign_dir_to_restored_cluster(storage::FileSystem& fs, const std::string& data_dir,
                                                    const std::string& name) {
  if (!is_valid_restored_cluster_name(name)) {
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format("'{}' is no name for a copy: 1 to {} letters, digits, '-', '_' and '.', and a letter, digit "
                    "or '_' first",
                    name, kNameMax)};
  }
  const Error empty{ErrorCode::kNotFound, data_dir + " holds no node of a cluster"};
  CAIRN_TRY(const bool exists, fs.exists(storage::join_path(data_dir, "IDENTITY")));
  if (!exists) return empty;
  auto lock = fs.lock(storage::join_path(data_dir, "LOCK"));
  if (!lock && lock.error().code == ErrorCode::kInUse) {
    return Error{ErrorCode::kInUse, data_dir + " is in use: a node runs on it. Restore a copy, not the original"};
  }
  if (!lock) return lock.error();
  NoRandom random;
  bool fresh = false;
  RestoredCopy copy;
  CAIRN_TRY(copy.identity, load_identity(fs, data_dir, random, &fresh));
  if (copy.identity.node.value == 0) return empty;
  if (copy.identity.copy == name) return copy;
  // Clear the peer addresses first. After a crash in between, the restored node would otherwise dial the original
  // cluster.
  CAIRN_TRY_VOID(save_peers(fs, data_dir, {}));
  CAIRN_TRY(const std::string original, load_or_save_original_cluster_id(fs, data_dir, copy.identity));
  if (original != copy.identity.cluster) copy.corrected = copy.identity.copy;
  copy.identity.cluster = derive_restored_cluster_id(original, name);
  copy.identity.copy = name;
  copy.identity.address.clear();
  copy.identity.outlived = {};
  CAIRN_TRY_VOID(save_identity(fs, data_dir, copy.identity));
  copy.changed = true;
  return copy;
}

}  // namespace cairn::server
