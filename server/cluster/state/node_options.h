// The options of a node, and the environment that it runs in: event loops, file system and network.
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
  NodeAddresses addresses;  // The addresses that the node advertises to peers and clients.
  // The address of the port for cluster clients that the node offers to a new cluster. Empty: none.
  std::string cluster_address;
  bool bootstrap = false;      // create a cluster (bootstrap_check.h); no effect on existing data
  uint32_t initial_nodes = 1;  // with bootstrap: the ranges are created once so many have joined
  // With bootstrap: the operator has set `ranges`, so the keyspace `default` never has fewer ranges.
  bool ranges_named = true;
  std::vector<std::string> join;    // peer addresses of members
  bool asks_for_users = false;      // The first commands wait until group 0 has said whether the cluster has users.
  Duration follower_staleness = 0;  // reads on followers may be as old as this; 0: linearizable
  // While more bytes than this are proposed and not committed, writes above 1 MiB wait.
  uint64_t large_pending_bytes = 16u << 20;
  // The budget for the unanswered commands above 1 MiB of all connections together.
  uint64_t large_commands_bytes = 32u << 20;
  std::map<std::string, std::string> parameters;  // The names and values that CONFIG GET shows.
  LinkOptions link;
  consensus::RaftOptions raft;
  storage::SharedLogOptions log;
  ReplicaOptions replica;
  uint64_t snapshot_window_bytes = 4u << 20;  // The most bytes of a snapshot that may be sent and not yet acknowledged.
  uint64_t snapshot_chunk_bytes = 256u << 10;
  uint64_t export_page_bytes = 1u << 20;
};

struct ShardEnvironment : LoopEnvironment {
  storage::FileSystem* fs = nullptr;
  storage::DurableWriter* writer = nullptr;
  storage::AsyncReader* reader = nullptr;  // Reads rows from disk asynchronously. Null: background threads do that.
  // Reads data that is in the kernel's page cache. Null: system calls are used.
  storage::CachedReader* cached_reader = nullptr;
  Transport* data = nullptr;                // The transport for replication and forwarded commands. It runs on `loop`.
  std::function<void(const Error&)> fatal;  // data of this process is not to be trusted: stop it
  std::function<void(uint64_t session)> session_output;  // a session has new output
};

struct NodeEnvironment {
  std::vector<ShardEnvironment> shards;  // at least one; the first holds group 0
  Executor* link_loop = nullptr;         // the loop of the node links
  Transport* links = nullptr;            // on `link_loop`
};

}  // namespace cairn::server
