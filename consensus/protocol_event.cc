#include "consensus/protocol_event.h"

#include <algorithm>
#include <array>

#include "consensus/ballot_number.h"
#include "consensus/protocol.h"

namespace cairn::consensus {
namespace {

constexpr uint64_t kNodeBits = 64;
constexpr uint64_t kBurstMs = 5'000;
constexpr uint64_t kComparisonsMs = 30'000;  // quiet replicas compare their trees every 10 s

std::string format_node_bitmask(uint64_t bits) {
  std::string text;
  for (uint64_t node = 1; node < kNodeBits; ++node) {
    if ((bits >> node & 1) != 0) text += (text.empty() ? "" : ", ") + std::to_string(node);
  }
  if ((bits & 1) != 0) text += text.empty() ? "nodes above 63" : " and nodes above 63";
  return text.empty() ? "none" : text;
}

std::string zxid_text(const ProtocolEvent& event) {
  const std::string epoch = std::to_string(event.first);
  if (event.second == kUnknownCounter) return "entry " + std::to_string(event.index.value) + " of epoch " + epoch;
  return "zxid " + epoch + ":" + std::to_string(event.second);
}

std::string term_text(Protocol protocol, Term term) {
  if (protocol == Protocol::kMultiPaxos) return "ballot " + ballot_text(term);
  return (protocol == Protocol::kZab ? "epoch " : "term ") + std::to_string(term.value);
}

// Expands one {placeholder} of an event's text. For example, "first key" gives the number `first` with the noun "key".
std::string expand_event_placeholder(std::string_view name, const ProtocolEvent& event, Protocol protocol,
                                     uint64_t count) {
  if (name == "node") return "node " + std::to_string(event.node.value);
  if (name == "term") return term_text(protocol, event.term);
  if (name == "index")
    return (protocol == Protocol::kMultiPaxos ? "slot " : "entry ") + std::to_string(event.index.value);
  if (name == "why") return *event.why == '\0' ? "" : std::string(": ") + event.why;
  if (name == "what") return event.why;
  if (name == "times") return count == 1 ? "" : " (" + std::to_string(count) + " times)";
  if (name == "zxid") return zxid_text(event);
  if (name == "epoch") return std::to_string(event.term.value);
  if (name == "voters") return format_node_bitmask(event.first);
  if (name == "others") return format_node_bitmask(event.second);
  const size_t blank = std::min(name.find(' '), name.size());
  const uint64_t number = name.starts_with("first") ? event.first : name.starts_with("second") ? event.second : count;
  return std::to_string(number) + std::string(name.substr(blank)) + (blank == name.size() || number == 1 ? "" : "s");
}

// Returns how a protocol speaks of a kind that it shares with others, or nothing if it has no words of its own.
std::string_view protocol_specific_text(ProtocolEvent::Kind kind, Protocol protocol) {
  using enum ProtocolEvent::Kind;
  struct Wording {
    Protocol protocol;
    ProtocolEvent::Kind kind;
    std::string_view text;
  };
  static constexpr auto kWordings = std::to_array<Wording>({
      {Protocol::kMultiPaxos, kPreVote,
       "asks whether it could win an election; it knows what is chosen up to {index}{times}"},
      {Protocol::kMultiPaxos, kFollower, "phase 2b: accepts what {node} proposes in {term}"},
      {Protocol::kMultiPaxos, kAppended, "accepts the value for {index}, in {term}"},
      {Protocol::kMultiPaxos, kEntrySent, "phase 2a: asks {node} to accept {index}"},
      {Protocol::kMultiPaxos, kAckSent, "phase 2b: tells {node} that it has accepted {index}"},
      {Protocol::kMultiPaxos, kCommitted, "knows that {index} is chosen: a quorum has accepted it"},
      {Protocol::kMultiPaxos, kCommitSent, "tells {node} that {index} is chosen"},
      {Protocol::kZab, kEntrySent, "sends {node} the PROPOSAL of {index}"},
      {Protocol::kZab, kAckSent, "sends {node} the ACK of {index}"},
      {Protocol::kZab, kCommitSent, "sends {node} the COMMIT of {index}"},
      {Protocol::kQuorum, kAppended, "writes the new version of the row"},
      {Protocol::kQuorum, kOnDisk, "has the row on its disk"},
  });
  if (protocol == Protocol::kSites) protocol = Protocol::kQuorum;
  for (const Wording& wording : kWordings) {
    if (wording.protocol == protocol && wording.kind == kind) return wording.text;
  }
  return {};
}

}  // namespace

uint64_t node_bits(std::span<const Member> members) {
  uint64_t bits = 0;
  for (const Member& member : members) bits |= uint64_t{1} << (member.node.value < kNodeBits ? member.node.value : 0);
  return bits;
}

EventKindFacts facts_of(ProtocolEvent::Kind kind) {
  using enum ProtocolEvent::Kind;
  using enum Direction;
  switch (kind) {
    case kLeaderLost: return {"leader-lost", kNone, 0, "has lost its leader, {node}"};
    case kPreVote:
      return {"pre-vote", kNone, kBurstMs, "asks whether it could win an election; its log ends at {index}{times}"};
    case kPreVoteGranted: return {"pre-vote-granted", kTo, kBurstMs, "would vote for {node}{times}"};
    case kPreVoteRefused: return {"pre-vote-refused", kTo, kBurstMs, "would not vote for {node}{why}{times}"};
    case kVoteRefused: return {"vote-refused", kTo, 0, "refuses {node} in {term}{why}"};
    case kLeader: return {"leader", kNone, 0, "leads {term}"};
    case kFollower: return {"follower", kFrom, 0, "follows {node} in {term}"};
    case kNoLeader: return {"no-leader", kNone, kBurstMs, "knows no leader in {term}{why}{times}"};
    case kSteppedDown: return {"stepped-down", kNone, 0, "steps down, and is in {term}{why}"};
    case kFirstCommit: return {"first-commit", kNone, 0, "has a quorum for {term}: all up to {index} is committed"};
    case kTruncated: return {"truncated", kNone, 0, "drops its log from {index} on{why}"};
    case kSnapshotNeeded:
      return {"snapshot-needed", kTo, kBurstMs, "sends {node} a snapshot, for its log begins at {index}{times}"};
    case kSnapshotSent: return {"snapshot-sent", kTo, 0, "has brought {node} up to {index} with a snapshot"};
    case kSnapshotFailed: return {"snapshot-failed", kTo, kBurstMs, "could not send {node} a snapshot{times}"};
    case kSnapshotInstalled: return {"snapshot-installed", kNone, 0, "has installed a snapshot up to {index}"};
    case kMembers: return {"members", kNone, 0, "has the voters {voters} from {index} on; learners: {others}"};
    case kJointMembers: return {"joint-members", kNone, 0, "needs quorums of {voters} and of {others} from {index} on"};
    case kTransfer: return {"transfer", kTo, 0, "hands its leadership to {node}"};
    case kTransferFailed: return {"transfer-failed", kNone, kBurstMs, "cannot hand over to {node}{why}{times}"};
    case kToldToCampaign: return {"told-to-campaign", kFrom, 0, "is told by {node} to campaign at once"};
    case kSuspect: return {"suspect", kNone, 0, "has lost entries of its log, and counts for nothing"};
    case kDamaged: return {"damaged", kNone, 0, "has corrupt tables, and waits for a snapshot"};
    case kMended: return {"mended", kNone, 0, "is whole again"};
    case kFollowerSuspect: return {"follower-suspect", kFrom, 0, "does not count {node} any more{why}"};
    case kFollowerReadmitted: return {"follower-readmitted", kTo, 0, "counts {node} again"};
    case kCandidate: return {"candidate", kNone, 0, "asks for votes in {term}; its log ends at {index}"};
    case kVoteGranted: return {"vote-granted", kTo, 0, "votes for {node} in {term}"};
    case kVoteCounted: return {"vote-counted", kFrom, 0, "has the vote of {node}"};
    case kPrepare: return {"prepare", kNone, 0, "phase 1a: prepares {term}, from {index} on"};
    case kPromise: return {"promise", kTo, 0, "phase 1b: promises {node} {term}, and reports {first slot}"};
    case kPromiseCounted: return {"promise-counted", kFrom, 0, "has the promise of {node}"};
    case kGapsFilled: return {"gaps-filled", kNone, 0, "fills {first gap} with no-ops, the first at {index}"};
    case kAccept:
      return {"accept", kNone, 0, "phase 2a: proposes in {term} from {index} on, with {first adopted value}"};
    case kDiscovery: return {"discovery", kNone, 0, "discovery: proposes {term}; its history ends at {zxid}"};
    case kEpochAccepted:
      return {"epoch-accepted", kTo, 0, "discovery: accepts {term} of {node}; its history ends at {zxid}"};
    case kEpochCounted: return {"epoch-counted", kFrom, 0, "discovery: hears that {node} has accepted {term}"};
    case kBetterHistory:
      return {"better-history", kFrom, 0, "discovery: takes over the better history of {node}, up to {zxid}"};
    case kSynchronization:
      return {"synchronization", kNone, 0,
              "synchronization: sends its history up to {zxid}, and NEWLEADER as zxid {epoch}:0"};
    case kBroadcast: return {"broadcast", kNone, 0, "broadcast: has brought a quorum to its history, up to {zxid}"};
    case kReadRepair:
      return {"read-repair", kTo, kBurstMs, "read repair: finds that {node} differs in {count key}, and merges both"};
    case kHintNoted: return {"hint-noted", kNone, kBurstMs, "notes hints for {count key} that {node} has not taken"};
    case kHintDelivered: return {"hint-delivered", kTo, kBurstMs, "has delivered {count hint} to {node}"};
    case kHintStored:
      return {"hint-stored", kFrom, kBurstMs, "stands in for range {first}: keeps {count hint} of {node}"};
    case kHintHandedOn:
      return {"hint-handed-on", kNone, kBurstMs, "has handed {count hint} on to the replicas of range {first}"};
    case kTreesEqual: return {"merkle-equal", kFrom, kComparisonsMs, "has the same Merkle tree as {node}{times}"};
    case kTreesDiffer:
      return {"merkle-differs", kFrom, kBurstMs,
              "differs from the Merkle tree of {node} in {first} of 64 branches; leaves to check: {second}{times}"};
    case kRowsFetched: return {"rows-fetched", kFrom, kBurstMs, "anti-entropy: has merged {count row} from {node}"};
    case kSentToSite: return {"site-sent", kTo, kBurstMs, "has sent {count missed key} to {node} in another site"};
    case kFetchedFromSite:
      return {"site-fetched", kFrom, kBurstMs, "has merged {count row} from {node} in another site"};
    case kFilled: return {"filled", kNone, 0, "has all rows, and counts in quorums"};
    case kReceived: return {"received", kNone, 0, "gets the command from its client"};
    case kAnswered: return {"answered", kNone, 0, "has the reply for its client"};
    case kForwarded: return {"forwarded", kTo, 0, "sends {what} to {node}"};
    case kReplySent: return {"reply-sent", kTo, 0, "sends the reply to {node}"};
    case kRefused: return {"refused", kTo, 0, "tells {node} that it does not serve the range just now"};
    case kArrived: return {"arrived", kFrom, 0, "gets {what} from {node}"};
    case kInDoubt: return {"in-doubt", kNone, 0, "does not know whether the write has committed, and asks for that"};
    case kWaits: return {"waits", kNone, 0, "waits for {what}"};
    case kEvaluated: return {"evaluated", kNone, 0, "evaluates {what}"};
    case kReadFromDisk: return {"read-from-disk", kNone, 0, "has read the missing rows from its disk"};
    case kLeaseValid: return {"lease-valid", kNone, 0, "holds a valid lease, so it answers without asking anybody"};
    case kWitnessed: return {"witnessed", kNone, 0, "is a quorum together with the sender, so it asks nobody else"};
    case kAppended: return {"appended", kNone, 0, "appends {index} to its log, in {term}"};
    case kEntrySent: return {"entry-sent", kTo, 0, "sends {index} to {node}"};
    case kOnDisk: return {"on-disk", kNone, 0, "has {index} on its disk"};
    case kAckSent: return {"ack-sent", kTo, 0, "acknowledges {index} to {node}"};
    case kMemoryAckSent: return {"memory-ack-sent", kTo, 0, "tells {node} that it has {index} in memory"};
    case kCommitted: return {"committed", kNone, 0, "knows that {index} is committed: a quorum has it on disk"};
    case kCommitSent: return {"commit-sent", kTo, 0, "tells {node} that {index} is committed"};
    case kApplied: return {"applied", kNone, 0, "applies {index} to its memtable"};
    case kSuperseded: return {"superseded", kNone, 0, "learns that the leader of {term} has decided {index}"};
    case kTransactionBegun: return {"transaction", kNone, 0, "begins attempt {first} of a transaction across ranges"};
    case kLocked: return {"locked", kNone, 0, "locks {first key} {what}"};
    case kLocksTaken: return {"locks-taken", kNone, 0, "cannot lock the keys just now"};
    case kPrepareRound:
      return {"prepare-round", kNone, 0, "round 1: asks {first range} to prepare; range {second} is the anchor"};
    case kPrepared: return {"prepared", kNone, 0, "keeps its share of the writes as an intent, and keeps the locks"};
    case kCommitRound: return {"commit-round", kNone, 0, "round 2: asks the anchor, range {second}, to commit"};
    case kDecided: return {"decided", kNone, 0, "is the anchor: its next entry commits the whole transaction"};
    case kResolved: return {"resolved", kNone, 0, "resolves its intent, and releases the locks"};
    case kUnlocked: return {"unlocked", kNone, 0, "releases the locks"};
    case kCoordinates: return {"coordinates", kNone, 0, "coordinates the command, as one of {first replica}"};
    case kCopyOpened: return {"copy-opened", kNone, 0, "looks at {what}"};
    case kReplicaAsked: return {"replica-asked", kTo, 0, "asks {node} whether it has the same version"};
    case kRowSent: return {"row-sent", kTo, 0, "sends the row to {node}"};
    case kReplicaAnswered: return {"replica-answered", kTo, 0, "answers {node}{why}"};
    case kQuorumMet: return {"quorum", kNone, 0, "has its {what} quorum, with these nodes: {voters}"};
    case kMemtable: return {"memtable", kNone, 0, "looks in the memtable{why}"};
    case kSealedMemtable: return {"sealed-memtable", kNone, 0, "looks in a memtable that waits for its flush{why}"};
    case kRowCache: return {"row-cache", kNone, 0, "finds the row in its cache of rows"};
    case kRunSkipped: return {"run-skipped", kNone, 0, "skips a run of level {first}: no table there spans the key"};
    case kFilter: return {"filter", kNone, 0, "skips table {second} of level {first}: its filter rules the key out"};
    case kTableSearched: return {"table", kNone, 0, "searches table {second} of level {first}{why}"};
    case kScan: return {"scan", kNone, 0, "scans rows, which it merges from its memtables and {first table}"};
  }
  return {};
}

std::string text_of(const ProtocolEvent& event, Protocol protocol, uint64_t count) {
  std::string_view rest = protocol_specific_text(event.kind, protocol);
  if (rest.empty()) rest = facts_of(event.kind).text;
  std::string text;
  for (size_t open = rest.find('{'); open != std::string_view::npos; open = rest.find('{')) {
    const size_t close = rest.find('}');
    text += rest.substr(0, open);
    text += expand_event_placeholder(rest.substr(open + 1, close - open - 1), event, protocol, count);
    rest.remove_prefix(close + 1);
  }
  return text += rest;
}

}  // namespace cairn::consensus
