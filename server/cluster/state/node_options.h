// What a node is started with, and what it is given to live on.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "config/settings/node.h"
#include "consensus/replicated_log.h"
#include "server/call/loop.h"
#include "server/cluster/wire/node_links.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/replica/evaluation/replica_options.h"
#include "storage/log/options.h"

namespace cairn::storage {
class AsyncReader;
class CachedReader;
class DurableWriter;
class FileSystem;
}  // namespace cairn::storage

namespace cairn::server {

struct NodeOptions : config::NodeSettings {
  std::string data_dir;
  NodeAddresses addresses;        // to advertise
  std::string cluster_address;    // of the cluster port that it offers to a new cluster; empty: none
  std::string name;               // The name that it asks for. Empty: it records neither a name nor `internal`.
  InternalAddresses internal;     // to advertise
  bool bootstrap = false;         // create a cluster (bootstrap_check.h); no effect on existing data
  bool standalone = false;        // with bootstrap: the node is and stays the only member of its cluster
  uint32_t initial_nodes = 1;     // with bootstrap: the ranges are created once so many have joined
  bool ranges_named = true;       // with bootstrap: somebody has chosen `ranges`, so `default` never has fewer
  std::vector<std::string> join;  // peer addresses of members
  bool asks_for_users = false;    // The first commands wait until group 0 has said whether the cluster has users.
  uint64_t large_pending_bytes = 16u << 20;       // proposed and not committed; above it writes above 1 MiB wait
  uint64_t large_commands_bytes = 32u << 20;      // of all connections' commands above 1 MiB, until they are answered
  std::map<std::string, std::string> parameters;  // CONFIG GET
  LinkOptions link;
  consensus::RaftOptions raft;
  storage::SharedLogOptions log;
  ReplicaOptions replica;
  uint64_t snapshot_window_bytes = 4u << 20;  // sent and not confirmed by the receiver
  uint64_t snapshot_chunk_bytes = 256u << 10;
  uint64_t export_page_bytes = 1u << 20;
  uint64_t key_move_page_bytes = 256U << 10U;
  uint64_t change_log_bytes = 256U << 20U;  // The limit for the changes that a key move has yet to copy.
  size_t open_tables_at_start = SIZE_MAX;   // The most SSTable files that are open, until the shell says otherwise.
};

struct DataPlaneEnvironment : LoopEnvironment {
  storage::FileSystem* fs = nullptr;
  storage::DurableWriter* writer = nullptr;
  storage::AsyncReader* reader = nullptr;                // of rows; null: background threads
  storage::CachedReader* cached_reader = nullptr;        // of what the kernel has in memory; null: system calls
  Transport* data = nullptr;                             // on `loop`
  std::function<void(const Error&)> fatal;               // data of this process is not to be trusted: stop it
  std::function<void(uint64_t session)> session_output;  // a session has new output
  storage::AsyncReader* direct_reader = nullptr;         // Reads rows past the page cache. Null: they never are.
};

struct NodeEnvironment {
  DataPlaneEnvironment data_plane;
  Executor* link_loop = nullptr;  // the loop of the node links
  Transport* links = nullptr;     // on `link_loop`
};

}  // namespace cairn::server
