// Enforces the size limits of all keyspaces on one node (docs/using/cache.md). It passes the configured limits to the
// replicas, runs a KeyspaceEvictor for each keyspace with a limit, and owns their shared table of LRU and LFU data.
#pragma once

#include <map>
#include <memory>

#include "server/call/peers.h"
#include "server/cluster/state/data_plane_part.h"
#include "server/replica/evaluation/key_use_table.h"

namespace cairn::server {

class KeyspaceEvictor;
class RangeRouter;
class Ranges;
class Replica;
class SystemRowStore;

// Thread safety: on the range loop.
class SizeLimits final : DataPlanePart, public KeyspaceLimits {
 public:
  SizeLimits(const DataPlanePart& part, Ranges& ranges, RangeRouter& router, SystemRowStore& system_rows);
  ~SizeLimits() override;

  void sync_limits_with_directory();
  // Passes the limit to a replica that is new or has installed a snapshot.
  void apply_policy_and_size_tracking(Replica& replica);
  void wake_evictors_and_grow_use_table();
  void pass_peer_report_to_evictor(NodeId from, std::string_view frame);

  // These two are for a replica whose keyspace has a limit. False: its writes wait for Replica::resume_held().
  bool admit_or_hold_writes(const Replica& replica);
  void record_written_bytes(const Replica& replica, size_t bytes);

  KeyUseTable& uses() { return uses_; }  // It is empty unless a keyspace has the policy LRU or LFU.

  // KeyspaceLimits
  bool knows_limits() const override { return follows_; }
  SizeLimit limit_of(KeyspaceId keyspace) const override;
  CacheState cache_state_of(KeyspaceId keyspace) const override;
  std::optional<uint64_t> size_of(KeyspaceId keyspace) const override;
  std::string objection_to(KeyspaceId keyspace, const SizeLimit& limit) const override;
  void change_limit(KeyspaceId keyspace, const SizeLimitChange& change, ReplyDone done) override;

 private:
  KeyspaceId resolve_placeholder_keyspace(KeyspaceId keyspace) const;
  SizeLimit effective_limit(KeyspaceId keyspace, SizeLimit limit) const;

  Ranges& ranges_;
  RangeRouter& router_;
  SystemRowStore& system_rows_;
  KeyUseTable uses_;
  bool follows_ = false;                    // The limits have been read from the directory at least once.
  std::map<KeyspaceId, SizeLimit> limits_;  // The keyspaces with a limit or a policy, as the replicas know them.
  std::map<KeyspaceId, std::unique_ptr<KeyspaceEvictor>> evictors_;
};

}  // namespace cairn::server
