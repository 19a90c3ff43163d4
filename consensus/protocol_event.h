// One step of a replication protocol or of a traced command, for people who watch it (docs/internals/extending.md). It
// has a fixed size, and no decision depends on it.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "base/types.h"
#include "consensus/configuration.h"

namespace cairn::consensus {

enum class Protocol : uint8_t;

struct ProtocolEvent {
  // The texts in protocol_event.cc show which members each kind uses.
  enum class Kind : uint8_t {
    kLeaderLost,
    kPreVote,
    kPreVoteGranted,
    kPreVoteRefused,
    kVoteRefused,
    kLeader,
    kFollower,
    kNoLeader,
    kSteppedDown,
    kFirstCommit,
    kTruncated,
    kSnapshotNeeded,
    kSnapshotSent,
    kSnapshotFailed,
    kSnapshotInstalled,
    kMembers,
    kJointMembers,
    kTransfer,
    kTransferFailed,
    kToldToCampaign,
    kSuspect,
    kDamaged,
    kMended,
    kFollowerSuspect,
    kFollowerReadmitted,
    // Raft
    kCandidate,
    kVoteGranted,
    kVoteCounted,
    // Multi-Paxos
    kPrepare,
    kPromise,
    kPromiseCounted,
    kGapsFilled,
    kAccept,
    // ZAB
    kDiscovery,
    kEpochAccepted,
    kEpochCounted,
    kBetterHistory,
    kSynchronization,
    kBroadcast,
    // Convergent ranges
    kReadRepair,
    kHintNoted,
    kHintDelivered,
    kHintStored,
    kHintHandedOn,
    kTreesEqual,
    kTreesDiffer,
    kRowsFetched,
    kSentToSite,
    kFetchedFromSite,
    kFilled,
    // The remaining kinds are steps of a traced command, and never enter an EventRing. First, routing and execution:
    kReceived,
    kAnswered,
    kForwarded,
    kReplySent,
    kRefused,
    kArrived,
    kInDoubt,
    kWaits,
    kEvaluated,
    kReadFromDisk,
    kLeaseValid,
    // Replication of the command's log entry
    kAppended,
    kEntrySent,
    kOnDisk,
    kAckSent,
    kMemoryAckSent,
    kCommitted,
    kCommitSent,
    kApplied,
    kSuperseded,
    // Steps of a transaction across ranges
    kTransactionBegun,
    kLocked,
    kLocksTaken,
    kPrepareRound,
    kPrepared,
    kCommitRound,
    kDecided,
    kResolved,
    kUnlocked,
    // Quorum reads and writes
    kCoordinates,
    kCopyOpened,
    kReplicaAsked,
    kRowSent,
    kReplicaAnswered,
    kQuorumMet,
    // Reads in the storage engine
    kMemtable,
    kSealedMemtable,
    kRowCache,
    kRunSkipped,
    kFilter,
    kTableSearched,
    kScan,
    // The number of each kind is part of the peer protocol, so later ones stand here.
    kWitnessed,
  };
  Kind kind = Kind::kLeaderLost;
  NodeId node = {};  // The peer involved, if any.
  Term term = {};
  LogIndex index = {};
  const char* why = "";  // The reason. It must be a string literal.
  uint64_t first = 0, second = 0;
};

// Stands for the counter of a zxid whose epoch began before the first retained log entry.
inline constexpr uint64_t kUnknownCounter = ~uint64_t{0};

// For `first` and `second`: a bit for each node up to 63. Bit 0 stands for all others.
uint64_t node_bits(std::span<const Member> members);

// Whether the replica sent a message to ProtocolEvent::node or received one from it.
enum class Direction : uint8_t { kNone, kTo, kFrom };

struct EventKindFacts {
  std::string_view name;  // The name that the admin API shows.
  Direction direction = Direction::kNone;
  uint64_t repeats_within_ms = 0;  // the same event again within this time is only counted; 0: never
  std::string_view text;
};
EventKindFacts facts_of(ProtocolEvent::Kind kind);

// Describes an event that happened `count` times, as a sentence whose omitted subject is the replica.
std::string text_of(const ProtocolEvent& event, Protocol protocol, uint64_t count = 1);

}  // namespace cairn::consensus
