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
  Incarnation incarnation;  // The node's boot counter for this run. It is on disk before the first message is sent.
  uint32_t shards = 1;      // fixed when the directory is made
  std::string address;      // peer address under which this node took part last; empty: not known
  std::string copy;         // name that `cairnd restore` was given last; empty: never
  // If not 0, peers have seen this boot counter of the node, which the data directory does not know. So the directory
  // is an outdated copy, and is refused for good.
  Incarnation outlived;
  uint32_t level = kFirstLevel;  // The cluster's format version. A build that knows only older formats does not start.
  std::set<NodeId> given_up;     // The nodes that the operator has declared lost for good. See quorum_loss_planner.h.
};

// Reads it, or makes a fresh one if the directory has none. Damage is kCorruption: never guess an identity.
Result<Identity> load_identity(storage::FileSystem& fs, const std::string& data_dir, Random& random, bool* fresh);
Result<void> save_identity(storage::FileSystem& fs, const std::string& data_dir, const Identity& identity);

// DATA/PEERS: the other members as last known. Their addresses are a hint that lets a whole cluster find itself after a
// full stop; their boot counters reveal a peer that starts from an outdated copy of its data directory.
struct PeerHint {
  NodeId node;
  std::string address;      // empty: not known
  Incarnation incarnation;  // The highest boot counter that was seen of the peer. 0: none.
  uint64_t life = 0;  // The random id of the peer's process with that boot counter (LifeFrame::life). 0: not known.
  friend bool operator==(const PeerHint&, const PeerHint&) = default;
};
Result<std::vector<PeerHint>> load_peers(storage::FileSystem& fs, const std::string& data_dir);
Result<void> save_peers(storage::FileSystem& fs, const std::string& data_dir, const std::vector<PeerHint>& peers);

// node_name() returns the name that clients see: 40 hex digits. If mark_cluster_id() was applied to the cluster's id,
// the names differ in their first 8 digits, to which tools shorten them. Older clusters keep their names, so that every
// version shows the same.
void mark_cluster_id(std::string& cluster);
std::string node_name(const std::string& cluster, NodeId node);

}  // namespace cairn::server
