// What the replicas of one group say to each other. Values; payloads are shared, not copied.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/bytes.h"
#include "base/types.h"

namespace cairn::consensus {

enum class EntryType : uint8_t {
  kNoOp = 0,           // a new leader's own-term entry
  kData = 1,           // effects for the state machine, opaque here
  kConfiguration = 2,  // an encoded Configuration
  kShape = 3,          // what the range is or does next, opaque here
  kAdopted = 4,        // in a slot of Multi-Paxos: the value of an earlier ballot (multipaxos/slot_value.h)
};

struct Entry {
  LogIndex index;
  Term term;
  EntryType type = EntryType::kNoOp;
  uint64_t time_ms = 0;  // leader-stamped, never decreasing along the log
  SharedBytes payload;
  friend bool operator==(const Entry&, const Entry&) = default;
};

// Raft paper 5.2, 5.4.1; pre-vote: thesis 9.6. `transfer`: sent on behalf of a leader that gave up its lease
// (thesis 3.10), voters ignore their support for it.
struct VoteRequest {
  Term term;
  LogIndex last_index;
  Term last_term;
  Incarnation incarnation;  // of the candidate's node; votes are bound to (node, incarnation)
  bool pre = false;
  bool transfer = false;
  bool unanimous = false;  // The candidate will lead only if every voter agrees, so an uncertain replica may vote too.
  friend bool operator==(const VoteRequest&, const VoteRequest&) = default;
};
struct VoteReply {
  Term term;  // pre-vote granted: the term asked for; otherwise the voter's own
  bool pre = false;
  bool granted = false;
  // The voter is suspect. If it grants a pre-vote or refuses an ordinary election, it is uncertain, and votes only in a
  // unanimous election. If it refuses a pre-vote or a unanimous election, it has lost its state and abstains.
  bool suspect = false;
  friend bool operator==(const VoteReply&, const VoteReply&) = default;
};

// Raft paper 5.3. Without entries: probe, commit notice, or ReadIndex round. read_seq numbers the leader's rounds and
// is echoed by the answer, so that an answer to an earlier round cannot be taken for one to a later.
struct AppendRequest {
  Term term;
  LogIndex prev_index;
  Term prev_term;
  LogIndex commit;
  uint64_t read_seq = 0;
  std::vector<Entry> entries;
  friend bool operator==(const AppendRequest&, const AppendRequest&) = default;
};
struct AppendReply {
  Term term;
  bool ok = false;
  LogIndex match;       // ok: the log matches the leader's up to here, durably
  LogIndex hint_index;  // refused: the leader should probe at or below here
  Term hint_term;       // and the follower's term there
  uint64_t read_seq = 0;
  Incarnation incarnation;     // of the follower's node
  SupportEpoch support_epoch;  // under which the follower's node supports the leader's, as its range loop knows it
  friend bool operator==(const AppendReply&, const AppendReply&) = default;
};

// Thesis 3.10: the leader, which has given up its lease, asks the receiver to campaign at once.
struct TimeoutNow {
  Term term;
  friend bool operator==(const TimeoutNow&, const TimeoutNow&) = default;
};

// The four below bring back a follower whose log has lost what it had acknowledged (docs/internals/consensus.md,
// "Damage"). Nodes that do not know them drop them.

// What such a follower answers to an append. It tells the leader where to go on and counts for nothing.
struct SuspectReply {
  AppendReply reply;
  bool uncertain = false;  // The follower has kept its log and hard state, except perhaps for its last writes.
  friend bool operator==(const SuspectReply&, const SuspectReply&) = default;
};
// From the leader: this life of the follower lacks entries up to `index` that an earlier one acknowledged.
struct LostEntries {
  Term term;
  Incarnation incarnation;  // of the follower's node
  LogIndex index;
  friend bool operator==(const LostEntries&, const LostEntries&) = default;
};
// From the leader: nothing that the follower has forgotten can do harm any more, and its log holds all that is
// committed up to `index`, where `configuration` is in force.
struct Readmission {
  Term term;
  Incarnation incarnation;
  LogIndex index;
  std::string configuration;  // encoded
  friend bool operator==(const Readmission&, const Readmission&) = default;
};
// From the follower, once that is durable: from here on it votes, and what it acknowledges counts.
struct Readmitted {
  Term term;
  Incarnation incarnation;
  friend bool operator==(const Readmitted&, const Readmitted&) = default;
};

// Multi-Paxos. A ballot is a term. Phase 2a is an AppendRequest and 2b its reply; a VoteReply refuses a Prepare.

// Phase 1a, for all slots from `from` on. In a transfer, the claim's `last_term` is the ballot of the leader that
// has sent the candidate.
struct Prepare {
  VoteRequest claim;
  LogIndex from;
  friend bool operator==(const Prepare&, const Prepare&) = default;
};
// Phase 1b, in pages. Each slot has the ballot that it was accepted in as its term.
struct PromiseReply {
  Term term;
  LogIndex from;
  LogIndex chosen;  // all slots up to here are
  LogIndex more;    // where the next page begins; 0: this is the last one
  std::vector<Entry> slots;
  friend bool operator==(const PromiseReply&, const PromiseReply&) = default;
};
// Phase 2b for slots behind a gap.
struct AcceptedAhead {
  Term term;
  Incarnation incarnation;
  LogIndex first, last;
  friend bool operator==(const AcceptedAhead&, const AcceptedAhead&) = default;
};

// ZAB. An epoch is a term. A proposal is an AppendRequest and its ACK the reply; a VoteReply refuses a NewEpoch.

struct NewEpoch {
  VoteRequest claim;
  friend bool operator==(const NewEpoch&, const NewEpoch&) = default;
};
// How far the history of a follower goes. `last_term` is its current epoch.
struct AckEpoch {
  Term term;
  LogIndex last_index;
  Term last_term;
  std::string configuration;  // encoded; in force at its end
  friend bool operator==(const AckEpoch&, const AckEpoch&) = default;
};
struct HistoryRequest {
  Term term;
  LogIndex after;
  friend bool operator==(const HistoryRequest&, const HistoryRequest&) = default;
};
struct History {
  AppendRequest part;
  friend bool operator==(const History&, const History&) = default;
};
struct Commit {
  Term term;
  LogIndex index;
  friend bool operator==(const Commit&, const Commit&) = default;
};

// For semi-synchronous replies: the follower has the log up to `index` in memory. No core sends or needs it.
struct InMemory {
  Term term;
  LogIndex index;
  friend bool operator==(const InMemory&, const InMemory&) = default;
};

using Message = std::variant<VoteRequest, VoteReply, AppendRequest, AppendReply, TimeoutNow, SuspectReply, LostEntries,
                             Readmission, Readmitted, Prepare, PromiseReply, AcceptedAhead, NewEpoch, AckEpoch,
                             HistoryRequest, History, Commit, InMemory>;

// Wire form, see docs/internals/formats/peer-messages.md. decode: nullopt on malformed bytes; `backing` owns the bytes
// that entry payloads then share.
void encode_message(std::string& out, const Message& message);
std::optional<Message> decode_message(const SharedBytes& backing);

}  // namespace cairn::consensus
