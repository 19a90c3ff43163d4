// Lists the long-running work of a cluster for operators, and says how a job is cancelled. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/cluster/wire/requests.h"

namespace cairn::server {

struct PlannerFacts;

struct Job {
  enum class Kind : uint8_t {
    kRecovery,
    kDecommission,
    kMove,
    kSplit,
    kMerge,
    kSnapshotSend,
    kSnapshotReceive,
    kIndex,
    kBackup
  };
  enum class State : uint8_t { kRunning, kQueued, kBlocked, kDone };
  std::string id;
  Kind kind = Kind::kMove;
  State state = State::kRunning;
  std::string text = {};
  RangeId range = {};
  NodeId node = {};
  // The serial number of a range's move, split or merge, or the id of the snapshot, index or backup job.
  uint64_t serial = 0;
  uint64_t done = 0, total = 1;  // Progress: bytes of a snapshot or backup, percent of an index, otherwise ranges.
  std::vector<std::string> blocked_by = {};
  KeyspaceId keyspace = {};  // Only the job of an index has a keyspace.

  bool counts_bytes() const { return is_snapshot() || kind == Kind::kBackup; }
  bool is_snapshot() const { return kind == Kind::kSnapshotSend || kind == Kind::kSnapshotReceive; }
};
std::string_view to_string(Job::Kind kind);
std::string_view to_string(Job::State state);

// The id of the job for the range's move, split or merge with this serial number.
std::string job_id(RangeId range, uint64_t serial);
// Returns the suffix for the description of a planned move that replaces, and so cancels, the given job.
std::string taken_back_mark(std::string_view job);

// Lists a recovery, the nodes that leave or have left, the planned moves, splits and merges of ranges, and the indexes
// that are being built.
std::vector<Job> cluster_jobs(const PlannerFacts& facts, bool recovers);

// The request to the leader of the system range that cancels a job of cluster_jobs(). An error says why it is too late.
Result<Request> cancellation(const Job& job);

}  // namespace cairn::server
