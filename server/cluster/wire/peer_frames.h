// What travels inside transport frames (docs/internals/formats/peer.md). Every decode is bounds-checked and total.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/node_addresses.h"
#include "base/trace_id.h"
#include "base/types.h"
#include "server/commands/consistency.h"
#include "server/commands/rows/level.h"

namespace cairn::server {

enum class FrameKind : uint8_t {
  kHeartbeat = 3,
  kHeartbeatReply = 4,
  kFindings = 5,  // probe_frames.h
  kConsensus = 16,
  kForward = 17,
  kForwardReply = 18,
  kForwardPiece = 19,
  kGreeting = 20,
  kWithdraw = 21,
  kClusterClient = 22,
  kHealth = 23,
  kRelay = 24,      // relay.h
  kRelayLost = 25,  // relay.h
  kLeaving = 26,
  kNotices = 27,     // cluster_pub_sub.h
  kRangeFacts = 28,  // range_facts.h
  kConvergent = 29,  // server/ranges/convergent/values/notes.h
  kForwardWrite = 30,
  kKnownLog = 31,
  kSnapshotBegin = 32,
  kSnapshotChunk = 33,
  kSnapshotReply = 34,
  kSnapshotRequest = 35,
  kSnapshotResume = 36,
  kReportRequest = 37,  // replica_report.h
  kReport = 38,
  kProbe = 39,  // probe_frames.h
  kProbeAnswer = 40,
  kRangeSizes = 43,  // range_sizes.h
  kCutRequest = 44,  // server/coordination/cut/consistent_cut_rpc.h
  kCutAnswer = 45,
  kEvictionRanks = 46,  // range_sizes.h
  kTracedEntry = 47,    // replica_report.h
  kJoin = 48,
  kJoinReply = 49,
  kLife = 50,
  kLifeReply = 51,
  kCommandBundle = 52,  // frame_sender.h
  kReplyBundle = 53,
  kScriptText = 54,  // server/routing/forward/script_texts.h
  kForwardWithoutTexts = 55,
  kWitnessRequest = 60,  // server/node/data_plane/witness_frames.h
  kWitnessReply = 61,
};
inline constexpr size_t kRelayHeaderMax = 64;             // what a node that passes a frame on adds
inline constexpr size_t kForwardArgumentsMax = 1u << 20;  // of a forwarded command
// First byte of a frame; 0 for an empty one.
inline uint8_t frame_kind(std::string_view frame) { return frame.empty() ? 0 : static_cast<uint8_t>(frame.front()); }

struct HeartbeatFrame {
  uint64_t sequence = 0;
  Instant sent_at = 0;            // sender's clock; only echoed
  Incarnation to_incarnation;     // of the receiver, as the sender knows it; 0 = unknown
  bool healthy = true;            // false: the sender's range loop or log stands still; do not renew support
  std::vector<NodeId> reachable;  // whom the sender reaches: see PeerReport::Contact
  uint64_t write_delay_ps =
      0;                 // picoseconds for every byte of a write, so that the sender's flushes keep up; 0: they do
  Duration promise = 0;  // that the sender asks for; never 0
  std::string encode() const;
  static std::optional<HeartbeatFrame> decode(std::string_view frame);
};
struct HeartbeatReplyFrame {
  uint64_t sequence = 0;
  Instant sent_at = 0;         // echoed
  SupportEpoch epoch;          // under which the replier supports the receiver until its promise ends; 0 = not
  Incarnation to_incarnation;  // the incarnation of the receiver that is supported
  Duration promise = 0;        // that is given; as in HeartbeatFrame
  std::string encode() const;
  static std::optional<HeartbeatReplyFrame> decode(std::string_view frame);
};

// Header of a consensus message; the encoded message follows.
struct ConsensusFrame {
  RangeId range;
  ReplicaId from;
  ReplicaId to;
  SharedBytes message;
  static void encode_header(std::string& out, RangeId range, ReplicaId from, ReplicaId to);
  static std::optional<ConsensusFrame> decode(const SharedBytes& frame);
};

// A command for the leader of a range. The answer may come in any order.
struct ForwardFrame {
  uint64_t request = 0;  // of the sending node
  RangeId range;
  uint64_t session = 0;  // (sending node, session, range) is one first-in first-out stream
  uint64_t epoch = 0;    // after a refusal everything of the stream with this epoch or a lower one is refused too
  uint8_t proto = 2;
  uint16_t slot = 0;
  std::vector<std::string_view> argv;               // views into the frame
  uint8_t database = 0;                             // sent only if it is not 0, or if the next field is
  Consistency consistency = Consistency::kDefault;  // sent only if it is another one
  // Of a write that wants a receipt. With it the frame is a kForwardWrite.
  struct Terms {
    Term term;           // a leader of another one refuses the write
    LogIndex commit;     // as far as the sender knows
    uint64_t floor = 0;  // the sender will not ask for a lower request
  };
  std::optional<Terms> terms;
  bool needs_all_keys = false;  // It is the highest bit of the slot. See KeyPlace.
  bool no_touch = false;        // It is the next bit of the slot. See ReplyTarget.
  TraceId trace = 0;            // It is sent only if it is not 0.
  // A sender that has the words encoded already, each behind its length, gives them here and leaves `argv` empty.
  std::string_view packed_words = {};
  size_t packed_count = 0;
  // The sender's replica of the range, and its term just now. The highest bit of `proto` announces them.
  struct Witness {
    ReplicaId replica;
    Term term;
  };
  std::optional<Witness> witness = {};

  size_t bytes_max() const;
  char* write(char* out) const;  // Writes at most bytes_max(), and returns their end.
  std::string encode() const;
  bool read(std::string_view frame);  // Decodes into this frame, whose `argv` keeps its memory. False: it is malformed.
  static std::optional<ForwardFrame> decode(std::string_view frame);
};
// From the leader of a range to a node whose writes have outdated ForwardFrame::Terms.
struct KnownLogFrame {
  RangeId range;
  Term term;
  LogIndex commit;
  std::string encode() const;
  static std::optional<KnownLogFrame> decode(std::string_view frame);
};
struct ForwardReplyFrame {
  enum class Status : uint8_t { kReply = 0, kRefused = 1 };
  uint64_t request = 0;
  Status status = Status::kReply;
  NodeId leader;           // kRefused: who may know better; 0 = unknown
  std::string_view reply;  // kReply: RESP bytes
  size_t bytes_max() const;
  char* write(char* out) const;  // Writes at most bytes_max(), and returns their end.
  std::string encode() const;
  static std::optional<ForwardReplyFrame> decode(std::string_view frame);
};

// A reply that is long comes in pieces, in order.
struct ForwardPieceFrame {
  uint64_t request = 0;
  uint64_t total = 0;     // bytes of the reply
  uint64_t offset = 0;    // of these
  std::string_view data;  // RESP bytes
  std::string encode() const;
  static std::optional<ForwardPieceFrame> decode(std::string_view frame);
};
// It goes to each node that is reached, and ahead of the commands that are forwarded.
struct GreetingFrame {
  uint64_t features = 0b100111;  // Only 0.33 reads these bits: see kOldMagic in server/net/peer_wire.cc.
  std::string encode() const;
  static std::optional<GreetingFrame> decode(std::string_view frame);
};
// The client of a connection of the sender has closed its side, or is gone: what the connection has forwarded before
// this frame and has to wait for memory, or in the second case for anything, is not run any more.
struct WithdrawFrame {
  uint64_t session = 0;
  bool gone = false;
  std::string encode() const;
  static std::optional<WithdrawFrame> decode(std::string_view frame);
};
// The sender is being stopped in order.
struct LeavingFrame {
  enum class Stage : uint8_t {
    kDraining = 1,  // it gives away what it leads, and wants nothing new
    kClosing = 2,   // it leads nothing any more: send it no further command
    kNoted = 3,     // the answer to kClosing: no command of the sender follows this frame
  };
  Stage stage = Stage::kDraining;
  std::string encode() const;
  static std::optional<LeavingFrame> decode(std::string_view frame);
};
// A client library on a host has asked the sender for the slot map.
struct ClusterClientFrame {
  std::string_view host;
  std::string_view library;
  uint64_t map = 0;  // the version that it got; 0: not said
  std::string encode() const;
  static std::optional<ClusterClientFrame> decode(std::string_view frame);
};

// Asks to become a member, or to change the addresses of a member.
struct JoinFrame {
  std::string uuid;     // 16 random bytes of the joining node's IDENTITY; group 0 deduplicates by it
  std::string cluster;  // 16 bytes; empty: any
  NodeAddresses addresses;
  uint32_t level = 0;  // That of the sender's build. 0: the frame ends before it, as the first attempt of 0.33 may.
  // It is sent once the cluster has asked for it. Empty: the node has no cluster port.
  std::optional<std::string> cluster_address = {};
  // Without a name neither of these two is sent, and the record keeps its own.
  std::string name = {};
  InternalAddresses internal = {};
  std::string encode() const;
  static std::optional<JoinFrame> decode(std::string_view frame);
};
struct JoinReplyFrame {
  enum class Status : uint8_t { kAccepted = 0, kAskOther = 1, kRefused = 2 };
  Status status = Status::kRefused;
  std::string detail;  // kAskOther: peer address of who may lead group 0 (may be empty); kRefused: why
  std::string cluster;
  NodeId node;
  ReplicaId system_replica;
  std::vector<std::pair<NodeId, std::string>> peers;  // peer addresses of the members
  std::string encode() const;
  static std::optional<JoinReplyFrame> decode(std::string_view frame);
};

// A life of a node is one run of its process. A node that starts again tells its peers of it, and they say whether they
// have seen a newer one: then its directory is an older copy. Whoever is asked also says who he is.
struct LifeFrame {
  std::string uuid;     // of the IDENTITY of who asks
  std::string cluster;  // 16 bytes
  NodeId node;
  Incarnation incarnation;
  uint64_t life = 0;        // random: tells two runs with one incarnation apart
  bool takes_part = false;  // false: not yet, so nothing is to be remembered of it
  std::string address;      // peer address of who asks
  std::string encode() const;
  static std::optional<LifeFrame> decode(std::string_view frame);
};
struct LifeReplyFrame {
  Incarnation newer;  // the life that was seen of the asking node, and is not this one; 0: none
  std::string uuid;   // from here on of who answers
  std::string cluster;
  NodeId node;
  uint64_t life = 0;
  std::string encode() const;
  static std::optional<LifeReplyFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
