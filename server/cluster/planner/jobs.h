// Lists the long-running work of a cluster for operators, and says how a job is cancelled. Pure.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/cluster/wire/requests.h"

namespace cairn::sharding {
struct RangeDescriptor;
}

namespace cairn::server {

class Directory;
struct NodeRecord;
struct PlannerFacts;

inline constexpr std::string_view kCancelledReason = "it was cancelled";  // A Job::reason.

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
    kBackup,
    kKeyMove,
    // The node that has accepted one of the following jobs is the only one that knows it.
    kTransfer,
    kDrain,
    kResume,
    kCancellation,
    kScrub,
    kFlush,
    kCompaction,
    kKeyspaceDeletion
  };
  enum class State : uint8_t { kRunning, kQueued, kBlocked, kDone, kFailed, kCancelled };
  std::string id;
  Kind kind = Kind::kMove;
  State state = State::kRunning;
  std::string text = {};
  RangeId range = {};
  NodeId node = {};
  // The serial number of a range's move, split or merge, or the id of the snapshot, index, backup job or key move.
  uint64_t serial = 0;
  // Progress: bytes of a snapshot or backup, percent of an index or a key move, otherwise ranges.
  uint64_t done = 0, total = 1;
  std::vector<std::string> blocked_by = {};
  KeyspaceId keyspace = {};  // Only the job of an index has a keyspace.
  std::string reason = {};   // Why the job has failed or was cancelled.

  bool counts_bytes() const { return is_snapshot() || kind == Kind::kBackup || kind == Kind::kScrub; }
  std::string_view progress_unit() const {
    return counts_bytes() ? "bytes" : kind == Kind::kKeyMove ? "percent" : "ranges";
  }
  bool has_ended() const { return state >= State::kDone; }
  void mark_ended(State result, std::string why = {});  // Requires: `result` is kDone, kFailed or kCancelled.
  bool is_snapshot() const { return kind == Kind::kSnapshotSend || kind == Kind::kSnapshotReceive; }
};

std::string_view to_string(Job::Kind kind);
std::string_view to_string(Job::State state);

// The id of the job for the range's move, split or merge with this serial number.
std::string job_id(RangeId range, uint64_t serial);
std::string decommission_job_id(NodeId node);
// Returns the suffix for the description of a planned move that replaces, and so cancels, the given job. Released
// builds search for it, so it must not change.
std::string cancelled_job_suffix(std::string_view job);

// These describe a job that runs, without its progress and without what blocks it.
Job describe_range_change_job(const sharding::RangeDescriptor& row);  // Requires: the range has an order.
Job describe_decommission_job(const NodeRecord& node);

// Lists a recovery, the nodes that leave or have left, the planned moves, splits and merges of ranges, the indexes that
// are being built, and a key move.
std::vector<Job> cluster_jobs(const PlannerFacts& facts, bool is_recovering);

// Lists the other results that the directory holds: the last key moves and jobs on backups, the indexes that are built,
// and the recovery, if this node has given up the nodes in `given_up` and the cluster has followed.
std::vector<Job> ended_jobs_in_directory(const Directory& directory, const std::set<NodeId>& given_up);

// The request to the leader of the system range that cancels a job. An error says why no request does.
Result<Request> cancellation_request_for(const Job& job);

}  // namespace cairn::server
