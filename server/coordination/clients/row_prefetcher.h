// Tells the tablets which rows the next commands of a pipeline will read, so that the CPU loads them into its
// cache in parallel, and the device reads their blocks.
#pragma once

#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "base/key_place.h"
#include "server/commands/command.h"

namespace cairn::storage {
class BlockReadAhead;
class Tablet;
}  // namespace cairn::storage

namespace cairn::server {

class Ranges;
class Replica;

// See CommandSink::expect(). A wrong hint costs time, and changes no reply. Thread safety: on the range loop.
class RowPrefetcher {
 public:
  RowPrefetcher(const Ranges& ranges, uint64_t members_min) : ranges_(ranges), members_min_(members_min) {}

  void prefetch_key_rows(KeyspaceId keyspace, Argv keys, std::span<const uint16_t> slots, bool on_followers);
  void prefetch_member_rows(KeyPlace place, std::string_view key, Argv members, bool on_followers);

  bool should_read_ahead() const;
  // Requires: should_read_ahead().
  void queue_key_for_read_ahead(KeyPlace place, std::string_view key, bool on_followers);
  // False: no block is read, and `done` is dropped. Requires: should_read_ahead() has held.
  bool start_queued_block_reads(Task done);

 private:
  Replica* replica_at(KeyPlace place, bool on_followers) const;  // Null: the command runs on another node.

  const Ranges& ranges_;
  const uint64_t members_min_;  // The members of a collection with fewer members than this are not prefetched.
  mutable storage::BlockReadAhead* ahead_ = nullptr;  // It is null until the store is open.
  // These buffers are kept only to save allocations.
  std::vector<std::pair<const storage::Tablet*, uint64_t>> hashes_;
  std::string meta_key_;
  std::vector<std::string> row_keys_;
};

}  // namespace cairn::server
