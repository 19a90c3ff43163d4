// What is under way in a cluster, for people, and how a job is taken back. Pure.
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
  uint64_t serial = 0;           // of the order, or the id of the snapshot, index or backup job
  uint64_t done = 0, total = 1;  // bytes of a snapshot or backup, percent of an index, else ranges
  std::vector<std::string> blocked_by = {};
  KeyspaceId keyspace = {};  // of an index

  bool counts_bytes() const { return is_snapshot() || kind == Kind::kBackup; }
  bool is_snapshot() const { return kind == Kind::kSnapshotSend || kind == Kind::kSnapshotReceive; }
};
std::string_view to_string(Job::Kind kind);
std::string_view to_string(Job::State state);

std::string job_id(RangeId range, uint64_t serial);  // of an order
// The text of a decision ends so if its order takes the place of this job's.
std::string taken_back_mark(std::string_view job);

// A recovery, the nodes that leave or have left, the orders of ranges, and the indexes that are being built.
std::vector<Job> cluster_jobs(const PlannerFacts& facts, bool recovers);

// What to ask of the leader of group 0 to take one of these back. An error says why it is too late.
Result<Request> cancellation(const Job& job);

}  // namespace cairn::server
