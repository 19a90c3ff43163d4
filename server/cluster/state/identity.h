// DATA/IDENTITY: who this data directory is. Text, one "name value" a line, checksummed, replaced atomically.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/result.h"
#include "base/types.h"
#include "server/commands/rows/level.h"
#include "storage/io/file_system.h"

namespace cairn::server {

struct Identity {
  std::string uuid;         // 16 random bytes, made before the first join request
  std::string cluster;      // 16 bytes; empty until joined
  NodeId node;              // 0 until joined
  Incarnation incarnation;  // of the boot under way; durable before the first message
  uint32_t shards = 1;      // The file keeps this field, which is always 1.
  std::string address;      // peer address under which this node took part last; empty: not known
  std::string copy;         // name that `cairnd restore` was given last; empty: never
  Incarnation outlived;     // peers have seen this life of the node, which the directory does not know: it is an older
                            // copy and refused for good; 0: no
  uint32_t level = 0;       // of the cluster; a build below it neither starts nor is a peer; 0: none was recorded
  std::set<NodeId> given_up;  // see quorum_loss_planner.h
  // The first fence index that this node's log of the system range lacked when its last recovery began. 0: not known.
  LogIndex fence_index_at_takeover;
  // The migration has raised `level` to keep old builds out, and the cluster has yet to record that level.
  bool is_migrating = false;

  uint32_t level_in_force() const { return is_migrating ? kOldestLevel : level; }
};

// Reads it, or makes a fresh one if the directory has none. Damage is kCorruption: never guess an identity.
Result<Identity> load_identity(storage::FileSystem& fs, const std::string& data_dir, Random& random, bool* fresh);
Result<void> save_identity(storage::FileSystem& fs, const std::string& data_dir, const Identity& identity);

// DATA/PEERS: the other members as last known. Their addresses are a hint that lets a whole cluster find itself after a
// full stop; by their lives an older copy of one's directory is recognized.
struct PeerHint {
  NodeId node;
  std::string address;      // empty: not known
  Incarnation incarnation;  // the newest that was seen; 0: none
  uint64_t life = 0;        // LifeFrame::life of it; 0: not known
  friend bool operator==(const PeerHint&, const PeerHint&) = default;
};
Result<std::vector<PeerHint>> load_peers(storage::FileSystem& fs, const std::string& data_dir);
Result<void> save_peers(storage::FileSystem& fs, const std::string& data_dir, const std::vector<PeerHint>& peers);

// The name of a node towards clients: 40 hex digits. Clusters whose id is marked have names that differ in their first
// 8 digits, where tools cut them; earlier ones keep the names that they have, for every version shows the same.
void mark_cluster_id(std::string& cluster);
std::string node_name(const std::string& cluster, NodeId node);

}  // namespace cairn::server
