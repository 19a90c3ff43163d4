#include "server/cluster/wire/peer_frames.h"

#include "base/codec.h"
#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {

std::string HeartbeatFrame::encode() const {
  std::string out = begin(promise == 0 ? FrameKind::kHeartbeat : FrameKind::kTimedHeartbeat);
  put_varint(out, sequence);
  put_u64(out, sent_at);
  put_varint(out, to_incarnation.value);
  put_u8(out, healthy ? 1 : 0);
  put_varint(out, reachable.size());
  for (NodeId node : reachable) put_varint(out, node.value);
  put_varint(out, write_delay_ps);
  if (promise != 0) put_varint(out, promise);
  return out;
}
std::optional<HeartbeatFrame> HeartbeatFrame::decode(std::string_view frame) {
  Decoder in(frame);
  const bool timed = frame_kind(frame) == static_cast<uint8_t>(FrameKind::kTimedHeartbeat);
  if (!expect(in, timed ? FrameKind::kTimedHeartbeat : FrameKind::kHeartbeat)) return std::nullopt;
  HeartbeatFrame f;
  f.sequence = in.varint();
  f.sent_at = in.u64();
  f.to_incarnation = in.number<IncarnationTag>();
  f.healthy = in.u8() != 0;
  for (uint64_t n = count(in); n > 0; --n) f.reachable.push_back(in.number<NodeIdTag>());
  f.write_delay_ps = in.varint();
  if (timed) f.promise = in.varint();
  if (timed && f.promise == 0) return std::nullopt;
  return finish(in, std::move(f));
}

std::string HeartbeatReplyFrame::encode() const {
  std::string out = begin(promise == 0 ? FrameKind::kHeartbeatReply : FrameKind::kTimedHeartbeatReply);
  put_varint(out, sequence);
  put_u64(out, sent_at);
  put_varint(out, epoch.value);
  put_varint(out, to_incarnation.value);
  if (promise != 0) put_varint(out, promise);
  return out;
}
std::optional<HeartbeatReplyFrame> HeartbeatReplyFrame::decode(std::string_view frame) {
  Decoder in(frame);
  const bool timed = frame_kind(frame) == static_cast<uint8_t>(FrameKind::kTimedHeartbeatReply);
  if (!expect(in, timed ? FrameKind::kTimedHeartbeatReply : FrameKind::kHeartbeatReply)) return std::nullopt;
  HeartbeatReplyFrame f;
  f.sequence = in.varint();
  f.sent_at = in.u64();
  f.epoch = in.number<SupportEpochTag>();
  f.to_incarnation = in.number<IncarnationTag>();
  if (timed) f.promise = in.varint();
  if (timed && f.promise == 0) return std::nullopt;
  return finish(in, f);
}

void ConsensusFrame::encode_header(std::string& out, RangeId range, ReplicaId from, ReplicaId to) {
  put_u8(out, static_cast<uint8_t>(FrameKind::kConsensus));
  put_varint(out, range.value);
  put_varint(out, from.value);
  put_varint(out, to.value);
}
std::optional<ConsensusFrame> ConsensusFrame::decode(const SharedBytes& frame) {
  Decoder in(frame.view());
  if (!expect(in, FrameKind::kConsensus)) return std::nullopt;
  ConsensusFrame f;
  f.range = in.number<RangeIdTag>();
  f.from = in.number<ReplicaIdTag>();
  f.to = in.number<ReplicaIdTag>();
  if (!in.ok()) return std::nullopt;
  f.message = frame.slice(frame.size() - in.remaining(), in.remaining());
  return f;
}

constexpr uint16_t kAllKeysBit = 0x8000, kNoTouchBit = 0x4000;

namespace {
template <class Frame>
std::string written_frame(const Frame& frame) {
  std::string out = unfilled_string(frame.bytes_max());
  set_size(out, static_cast<size_t>(frame.write(out.data()) - out.data()));
  return out;
}
}  // namespace

size_t ForwardFrame::bytes_max() const {
  size_t bytes = 8 * kVarintBytesMax + 6 + sizeof trace + packed_words.size();
  for (std::string_view arg : argv) bytes += written_bytes(arg);
  return bytes;
}
std::string ForwardFrame::encode() const { return written_frame(*this); }
char* ForwardFrame::write(char* out) const {
  const auto marked_slot =
      static_cast<uint16_t>(slot | (needs_all_keys ? kAllKeysBit : 0) | (no_touch ? kNoTouchBit : 0));
  out = write_fixed(out, terms ? FrameKind::kForwardWrite : FrameKind::kForward);
  if (terms)
    out = write_varint(write_varint(write_varint(out, terms->term.value), terms->commit.value), request - terms->floor);
  out = write_varint(write_varint(out, request), range.value);
  out = write_varint(write_varint(out, session), epoch);
  out = write_varint(write_fixed(write_fixed(out, proto), marked_slot), packed_count + argv.size());
  out = write_raw(out, packed_words);
  for (std::string_view arg : argv) out = write_bytes(out, arg);
  const bool has_level = consistency != Consistency::kDefault || trace != 0;
  if (database != 0 || has_level) out = write_fixed(out, database);
  if (has_level) out = write_fixed(out, consistency);
  if (trace != 0) out = write_fixed(out, trace);
  return out;
}
std::optional<ForwardFrame> ForwardFrame::decode(std::string_view frame) {
  ForwardFrame f;
  return f.read(frame) ? std::optional(std::move(f)) : std::nullopt;
}
bool ForwardFrame::read(std::string_view frame) {
  Decoder in(frame);
  const auto kind = static_cast<FrameKind>(in.u8());
  if (kind != FrameKind::kForward && kind != FrameKind::kForwardWrite) return false;
  terms.reset();
  if (kind == FrameKind::kForwardWrite) terms = {Term{in.varint()}, LogIndex{in.varint()}, in.varint()};
  request = in.varint();
  if (terms && terms->floor > request) return false;
  if (terms) terms->floor = request - terms->floor;
  range = {in.varint()};
  session = in.varint();
  epoch = in.varint();
  proto = in.u8();
  const auto marked_slot = in.fixed<uint16_t>();
  slot = marked_slot % kNoTouchBit;
  no_touch = (marked_slot & kNoTouchBit) != 0;
  needs_all_keys = marked_slot >= kAllKeysBit;
  argv.resize(count(in));
  for (std::string_view& word : argv) word = in.bytes();
  database = 0;
  consistency = Consistency::kDefault;
  trace = 0;
  if (in.ok() && !in.at_end()) {
    database = in.u8();
    const bool has_level = !in.at_end();
    if (has_level) consistency = static_cast<Consistency>(in.u8());
    const bool has_trace = !in.at_end();
    if (has_trace) trace = in.u32();
    const bool needless = has_trace ? trace == 0 : has_level ? consistency == Consistency::kDefault : database == 0;
    if (needless || database >= 16 || consistency > Consistency::kSession) return false;
  }
  return !argv.empty() && (proto == 2 || proto == 3) && in.ok() && in.at_end();
}

std::string KnownLogFrame::encode() const {
  std::string out = begin(FrameKind::kKnownLog);
  for (const uint64_t part : {uint64_t{range.value}, term.value, commit.value}) put_varint(out, part);
  return out;
}
std::optional<KnownLogFrame> KnownLogFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kKnownLog)) return std::nullopt;
  const KnownLogFrame f{in.number<RangeIdTag>(), in.number<TermTag>(), in.number<LogIndexTag>()};
  return finish(in, f);
}

size_t ForwardReplyFrame::bytes_max() const { return 2 + 3 * kVarintBytesMax + reply.size(); }
std::string ForwardReplyFrame::encode() const { return written_frame(*this); }
char* ForwardReplyFrame::write(char* out) const {
  out = write_varint(write_fixed(out, FrameKind::kForwardReply), request);
  return write_bytes(write_varint(write_fixed(out, status), leader.value), reply);
}
std::optional<ForwardReplyFrame> ForwardReplyFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kForwardReply)) return std::nullopt;
  ForwardReplyFrame f;
  f.request = in.varint();
  const uint8_t status = in.u8();
  if (status > 1) return std::nullopt;
  f.status = static_cast<Status>(status);
  f.leader = in.number<NodeIdTag>();
  f.reply = in.bytes();
  return finish(in, f);
}

std::string ForwardPieceFrame::encode() const {
  std::string out = begin(FrameKind::kForwardPiece);
  out.reserve(data.size() + 48);
  put_varint(out, request);
  put_varint(out, total);
  put_varint(out, offset);
  put_bytes(out, data);
  return out;
}
std::optional<ForwardPieceFrame> ForwardPieceFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kForwardPiece)) return std::nullopt;
  ForwardPieceFrame f;
  f.request = in.varint();
  f.total = in.varint();
  f.offset = in.varint();
  f.data = in.bytes();
  return finish(in, f);
}

std::string UnderstandsFrame::encode() const {
  std::string out = begin(FrameKind::kUnderstands);
  put_varint(out, features);
  return out;
}
std::optional<UnderstandsFrame> UnderstandsFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kUnderstands)) return std::nullopt;
  UnderstandsFrame f;
  f.features = in.varint();
  return finish(in, f);
}

std::string WithdrawFrame::encode() const {
  std::string out = begin(FrameKind::kWithdraw);
  put_varint(out, session);
  put_u8(out, gone ? 1 : 0);
  return out;
}
std::optional<WithdrawFrame> WithdrawFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kWithdraw)) return std::nullopt;
  WithdrawFrame f;
  f.session = in.varint();
  f.gone = in.u8() != 0;
  return finish(in, f);
}

std::string LeavingFrame::encode() const {
  std::string out;
  put_u8(out, static_cast<uint8_t>(FrameKind::kLeaving));
  put_u8(out, static_cast<uint8_t>(stage));
  return out;
}
std::optional<LeavingFrame> LeavingFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (in.u8() != static_cast<uint8_t>(FrameKind::kLeaving)) return std::nullopt;
  const uint8_t stage = in.u8();
  if (!in.ok() || !in.at_end() || stage < 1 || stage > 3) return std::nullopt;
  return LeavingFrame{static_cast<Stage>(stage)};
}

std::string ClusterClientFrame::encode() const {
  std::string out = begin(FrameKind::kClusterClient);
  put_bytes(out, host);
  put_bytes(out, library);
  if (map != 0) put_varint(out, map);
  return out;
}
std::optional<ClusterClientFrame> ClusterClientFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kClusterClient)) return std::nullopt;
  ClusterClientFrame f;
  f.host = in.bytes();
  f.library = in.bytes();
  if (!in.at_end()) {
    f.map = in.varint();
    if (f.map == 0) return std::nullopt;
  }
  return finish(in, f);
}

std::string JoinFrame::encode() const {
  std::string out = begin(FrameKind::kJoin);
  put_bytes(out, uuid);
  put_bytes(out, cluster);
  put_bytes(out, addresses.peer);
  put_bytes(out, addresses.client);
  put_bytes(out, addresses.admin);
  if (level > kFirstLevel) put_varint(out, level);
  const bool has_name = level >= kNodeNamesLevel && !name.empty();
  const bool names_tls = has_name || (level >= kTlsPortsLevel && !addresses.tls.empty());
  if (names_tls || (level >= kClusterPortsLevel && cluster_address)) put_bytes(out, cluster_address.value_or(""));
  if (names_tls) {
    put_u8(out, cluster_address ? 1 : 0);
    put_bytes(out, addresses.tls);
  }
  if (has_name) {
    put_bytes(out, name);
    put_bytes(out, internal.client);
    put_bytes(out, internal.cluster);
  }
  return out;
}
std::optional<JoinFrame> JoinFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kJoin)) return std::nullopt;
  JoinFrame f;
  f.uuid = in.bytes();
  f.cluster = in.bytes();
  f.addresses.peer = in.bytes();
  f.addresses.client = in.bytes();
  f.addresses.admin = in.bytes();
  if (!in.at_end()) {
    f.level = static_cast<uint32_t>(in.varint());
    if (f.level <= kFirstLevel) return std::nullopt;
    if (f.level >= kClusterPortsLevel && !in.at_end()) f.cluster_address = in.bytes();
    if (f.level >= kTlsPortsLevel && in.ok() && !in.at_end()) {
      if (in.u8() == 0) f.cluster_address.reset();
      f.addresses.tls = in.bytes();
      if (f.level >= kNodeNamesLevel && in.ok() && !in.at_end()) {
        f.name = in.bytes();
        f.internal.client = in.bytes();
        f.internal.cluster = in.bytes();
        if (f.name.empty()) return std::nullopt;
      } else if (f.addresses.tls.empty()) {
        return std::nullopt;
      }
    }
  }
  if (f.uuid.size() != 16 || (!f.cluster.empty() && f.cluster.size() != 16)) return std::nullopt;
  return finish(in, std::move(f));
}

std::string JoinReplyFrame::encode() const {
  std::string out = begin(FrameKind::kJoinReply);
  put_u8(out, static_cast<uint8_t>(status));
  put_bytes(out, detail);
  put_bytes(out, cluster);
  put_varint(out, node.value);
  put_varint(out, system_replica.value);
  put_varint(out, peers.size());
  for (const auto& [id, address] : peers) {
    put_varint(out, id.value);
    put_bytes(out, address);
  }
  return out;
}
std::optional<JoinReplyFrame> JoinReplyFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kJoinReply)) return std::nullopt;
  JoinReplyFrame f;
  const uint8_t status = in.u8();
  if (status > 2) return std::nullopt;
  f.status = static_cast<Status>(status);
  f.detail = in.bytes();
  f.cluster = in.bytes();
  f.node = in.number<NodeIdTag>();
  f.system_replica = in.number<ReplicaIdTag>();
  for (uint64_t n = count(in); n > 0 && in.ok(); --n) {
    const NodeId id = in.number<NodeIdTag>();
    f.peers.emplace_back(id, in.bytes());
  }
  if (f.status == Status::kAccepted && (f.cluster.size() != 16 || f.node.value == 0)) return std::nullopt;
  return finish(in, std::move(f));
}

std::string LifeFrame::encode() const {
  std::string out = begin(FrameKind::kLife);
  put_bytes(out, uuid);
  put_bytes(out, cluster);
  put_varint(out, node.value);
  put_varint(out, incarnation.value);
  put_u64(out, life);
  put_u8(out, takes_part ? 1 : 0);
  put_bytes(out, address);
  return out;
}
std::optional<LifeFrame> LifeFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kLife)) return std::nullopt;
  LifeFrame f;
  f.uuid = in.bytes();
  f.cluster = in.bytes();
  f.node = in.number<NodeIdTag>();
  f.incarnation = in.number<IncarnationTag>();
  f.life = in.u64();
  f.takes_part = in.u8() != 0;
  f.address = in.bytes();
  return finish(in, std::move(f));
}

std::string LifeReplyFrame::encode() const {
  std::string out = begin(FrameKind::kLifeReply);
  put_varint(out, newer.value);
  put_bytes(out, uuid);
  put_bytes(out, cluster);
  put_varint(out, node.value);
  put_u64(out, life);
  return out;
}
std::optional<LifeReplyFrame> LifeReplyFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kLifeReply)) return std::nullopt;
  LifeReplyFrame f;
  f.newer = in.number<IncarnationTag>();
  f.uuid = in.bytes();
  f.cluster = in.bytes();
  f.node = in.number<NodeIdTag>();
  f.life = in.u64();
  return finish(in, std::move(f));
}

}  // namespace cairn::server
