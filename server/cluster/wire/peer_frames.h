// What travels inside transport frames (docs/internals/formats/peer.md). Every decode is bounds-checked and total.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/types.h"
#include "server/commands/consistency.h"
#include "server/commands/rows/level.h"

namespace cairn::server {

enum class FrameKind : uint8_t {
  kHeartbeat = 1,
  kHeartbeatReply = 2,
  kTimedHeartbeat = 3,
  kTimedHeartbeatReply = 4,
  kConsensus = 16,
  kForward = 17,
  kForwardReply = 18,
  kForwardPiece = 19,
  kUnderstands = 20,
  kWithdraw = 21,
  kClusterClient = 22,
  kHealth = 23,
  kRelay = 24,      // relay.h
  kRelayLost = 25,  // relay.h
  kLeaving = 26,
  kNotices = 27,     // cluster_pub_sub.h
  kRangeFacts = 28,  // range_facts.h
  kConvergent = 29,  // server/cluster/convergent/values/notes.h
  kForwardWrite = 30,
  kKnownLog = 31,
  kSnapshotBegin = 32,
  kSnapshotChunk = 33,
  kSnapshotReply = 34,
  kSnapshotRequest = 35,
  kSnapshotResume = 36,
  kReportRequest = 37,  // replica_report.h
  kReport = 38,
  kCutRequest = 44,  // server/cluster/cut/consistent_cut_rpc.h
  kCutAnswer = 45,
  kJoin = 48,
  kJoinReply = 49,
  kLife = 50,
  kLifeReply = 51,
};
inline constexpr size_t kRelayHeaderMax = 64;  // The most bytes that relaying through a third node adds to a frame.
inline constexpr size_t kForwardArgumentsMax = 1u << 20;  // The most arguments that a forwarded command may have.
// First byte of a frame; 0 for an empty one.
inline uint8_t frame_kind(std::string_view frame) { return frame.empty() ? 0 : static_cast<uint8_t>(frame.front()); }

struct HeartbeatFrame {
  uint64_t sequence = 0;
  Instant sent_at = 0;         // sender's clock; only echoed
  Incarnation to_incarnation;  // The receiver's boot counter, as the sender knows it. 0: unknown.
  // False: the sender's event loop or log is stuck, so the leases of its leaders must not be renewed.
  bool healthy = true;
  std::vector<NodeId> reachable;  // whom the sender hears
  // The delay per written byte, in picoseconds, that lets the sender's flushes keep up.
  uint64_t write_delay_ps = 0;
  // For how long the receiver is asked not to vote against the sender's leaders. 0: the frame has the older format
  // without this field.
  Duration promise = 0;
  std::string encode() const;
  static std::optional<HeartbeatFrame> decode(std::string_view frame);
};
struct HeartbeatReplyFrame {
  uint64_t sequence = 0;
  Instant sent_at = 0;  // The value of HeartbeatFrame::sent_at, sent back unchanged.
  // The number of the period in which the replier promises not to vote against the receiver's leaders. 0: no promise.
  SupportEpoch epoch;
  // The receiver's boot counter. The promise does not hold for a later start of the receiver.
  Incarnation to_incarnation;
  // For how long the replier will not vote against the receiver's leaders. 0: the frame has the older format without
  // this field.
  Duration promise = 0;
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
  uint64_t request = 0;  // The number that the sending node has given to this request.
  RangeId range;
  uint64_t session = 0;  // (sending node, session, range) is one first-in first-out stream
  uint64_t epoch = 0;    // after a refusal everything of the stream with this epoch or a lower one is refused too
  uint8_t proto = 2;
  uint16_t slot = 0;
  std::vector<std::string_view> argv;  // views into the frame
  uint8_t database = 0;                // This field is encoded only if it is not 0, or if `consistency` is encoded.
  Consistency consistency = Consistency::kDefault;  // This field is encoded only if it is not the default.
  // Sent with a write whose reply the leader shall store, so that a lost reply can be recovered. A frame with these
  // fields has the kind kForwardWrite.
  struct Terms {
    Term term;        // The leader's term as the sender knows it. A leader of another term refuses the write.
    LogIndex commit;  // The range's commit index, as far as the sender knows.
    // The sender will not ask for the outcome of a request with a lower number, so those stored replies may be dropped.
    uint64_t floor = 0;
  };
  std::optional<Terms> terms;
  // The command needs all keys of its keyspace in one range (see KeyPlace). It is encoded as the highest bit of the
  // slot.
  bool needs_all_keys = false;
  std::string encode() const;
  static std::optional<ForwardFrame> decode(std::string_view frame,
                                            std::vector<std::string_view> memory = {});  // for argv
};
// Tells a node the present term and commit index of a range. The leader sends it when the node's forwarded writes carry
// outdated ones.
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
  std::string encode() const;
  static std::optional<ForwardReplyFrame> decode(std::string_view frame);
};

// A reply that is long comes in pieces, in order, to a node that has said it understands them.
struct ForwardPieceFrame {
  uint64_t request = 0;
  uint64_t total = 0;     // The size of the whole reply, in bytes.
  uint64_t offset = 0;    // The offset of `data` in the whole reply.
  std::string_view data;  // RESP bytes
  std::string encode() const;
  static std::optional<ForwardPieceFrame> decode(std::string_view frame);
};
// Announces which optional kinds of frames the sender understands. It goes to each node that becomes reachable, and
// ahead of the first forwarded command.
struct UnderstandsFrame {
  static constexpr uint64_t kPieces = 1;    // ForwardPieceFrame
  static constexpr uint64_t kRelays = 2;    // RelayFrame
  static constexpr uint64_t kLeaving = 4;   // LeavingFrame
  static constexpr uint64_t kReports = 32;  // ReportRequestFrame
  static constexpr uint64_t kAll = kPieces | kRelays | kLeaving | kReports;
  uint64_t features = 0;  // bits
  std::string encode() const;
  static std::optional<UnderstandsFrame> decode(std::string_view frame);
};
// Tells a leader that a client of the sender has closed its side of the connection. Its forwarded commands that wait
// for memory are dropped. If the client is `gone`, all its waiting commands are dropped.
struct WithdrawFrame {
  uint64_t session = 0;
  bool gone = false;
  std::string encode() const;
  static std::optional<WithdrawFrame> decode(std::string_view frame);
};
// Announces that the sender is shutting down gracefully.
struct LeavingFrame {
  enum class Stage : uint8_t {
    kDraining = 1,  // The sender hands its leaderships away, and wants no new ones.
    kClosing = 2,   // The sender leads nothing any more, and must get no further command.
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
  uint64_t map = 0;  // The version of the slot map that the client got. 0: not reported.
  std::string encode() const;
  static std::optional<ClusterClientFrame> decode(std::string_view frame);
};

struct NodeAddresses {
  std::string peer, client, admin;  // "host:port" to advertise; `client` is empty if clients need TLS
  std::string tls = {};  // The address for clients with TLS, from the cluster level kUsersLevel on. Empty: none.
  // One of the client addresses, for display.
  const std::string& any_client() const { return client.empty() ? tls : client; }
  friend bool operator==(const NodeAddresses&, const NodeAddresses&) = default;
};
// Asks to become a member, or to change the addresses of a member.
struct JoinFrame {
  std::string uuid;     // 16 random bytes of the joining node's IDENTITY; group 0 deduplicates by it
  std::string cluster;  // 16 bytes; empty: any
  NodeAddresses addresses;
  // The highest format version that the node can read. Older builds cannot decode this field, so it is sent only if the
  // cluster asks for it or the frame has other new fields.
  uint32_t level = kFirstLevel;
  // The address of the node's port for cluster clients, or empty if it has none. It is sent only together with `level`,
  // and only to a cluster that has reached kCostsLevel.
  std::optional<std::string> cluster_address = {};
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
  std::string uuid;     // The random id in the file IDENTITY of the asking node.
  std::string cluster;  // 16 bytes
  NodeId node;
  Incarnation incarnation;
  uint64_t life = 0;  // A random id of the process, which tells two runs with the same boot counter apart.
  // False: the asking node does not act as a member yet, so the receiver must not record this run of it.
  bool takes_part = false;
  std::string address;  // peer address of who asks
  std::string encode() const;
  static std::optional<LifeFrame> decode(std::string_view frame);
};
struct LifeReplyFrame {
  // The boot counter of another run of the asking node that shows its data directory to be outdated. 0: none.
  Incarnation newer;
  std::string uuid;  // This field and the following ones describe the answering node.
  std::string cluster;
  NodeId node;
  uint64_t life = 0;
  std::string encode() const;
  static std::optional<LifeReplyFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
