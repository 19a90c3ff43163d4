#include "server/cluster/wire/peer_frames.h"

#include "base/fields.h"
#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {
namespace {
void nonzero_field(auto& io, uint64_t& number) {
  io(number);
  io.require(number != 0);
}
}  // namespace

void fields(auto& io, HeartbeatFrame& f) {
  io.constant(FrameKind::kHeartbeat);
  io(f.sequence, as_fixed(f.sent_at), f.to_incarnation, as_fixed(f.healthy));
  io.at_most(kListMax, f.reachable);
  io(f.write_delay_ps);
  nonzero_field(io, f.promise);
}
std::string HeartbeatFrame::encode() const { return to_bytes(*this); }
std::optional<HeartbeatFrame> HeartbeatFrame::decode(std::string_view frame) {
  return from_bytes<HeartbeatFrame>(frame);
}

void fields(auto& io, HeartbeatReplyFrame& f) {
  io.constant(FrameKind::kHeartbeatReply);
  io(f.sequence, as_fixed(f.sent_at), f.epoch, f.to_incarnation);
  nonzero_field(io, f.promise);
}
std::string HeartbeatReplyFrame::encode() const { return to_bytes(*this); }
std::optional<HeartbeatReplyFrame> HeartbeatReplyFrame::decode(std::string_view frame) {
  return from_bytes<HeartbeatReplyFrame>(frame);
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
constexpr uint8_t kWitnessBit = 0x80;

namespace {
template <class Frame>
std::string written_frame(const Frame& frame) {
  std::string out = unfilled_string(frame.bytes_max());
  set_size(out, static_cast<size_t>(frame.write(out.data()) - out.data()));
  return out;
}
}  // namespace

size_t ForwardFrame::bytes_max() const {
  size_t bytes = 10 * kVarintBytesMax + 6 + sizeof trace + packed_words.size();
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
  out = write_fixed(out, static_cast<uint8_t>(proto | (witness ? kWitnessBit : 0)));
  if (witness) out = write_varint(write_varint(out, witness->replica.value), witness->term.value);
  out = write_varint(write_fixed(out, marked_slot), packed_count + argv.size());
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
  const uint8_t marked_proto = in.u8();
  proto = marked_proto % kWitnessBit;
  witness.reset();
  if (marked_proto >= kWitnessBit) witness = {in.number<ReplicaIdTag>(), Term{in.varint()}};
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

void fields(auto& io, KnownLogFrame& f) {
  io.constant(FrameKind::kKnownLog);
  io(f.range, f.term, f.commit);
}
std::string KnownLogFrame::encode() const { return to_bytes(*this); }
std::optional<KnownLogFrame> KnownLogFrame::decode(std::string_view frame) { return from_bytes<KnownLogFrame>(frame); }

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

void fields(auto& io, GreetingFrame& f) {
  io.constant(FrameKind::kGreeting);
  io(f.features);
}
std::string GreetingFrame::encode() const { return to_bytes(*this); }
std::optional<GreetingFrame> GreetingFrame::decode(std::string_view frame) { return from_bytes<GreetingFrame>(frame); }

void fields(auto& io, WithdrawFrame& f) {
  io.constant(FrameKind::kWithdraw);
  io(f.session, as_fixed(f.gone));
}
std::string WithdrawFrame::encode() const { return to_bytes(*this); }
std::optional<WithdrawFrame> WithdrawFrame::decode(std::string_view frame) { return from_bytes<WithdrawFrame>(frame); }

void fields(auto& io, LeavingFrame& f) {
  io.constant(FrameKind::kLeaving);
  io(as_fixed(f.stage));
  io.require(f.stage >= LeavingFrame::Stage::kDraining && f.stage <= LeavingFrame::Stage::kNoted);
}
std::string LeavingFrame::encode() const { return to_bytes(*this); }
std::optional<LeavingFrame> LeavingFrame::decode(std::string_view frame) { return from_bytes<LeavingFrame>(frame); }

void fields(auto& io, ClusterClientFrame& f) {
  io.constant(FrameKind::kClusterClient);
  io(f.host, f.library);
  if (io.continues(f.map != 0)) nonzero_field(io, f.map);
}
std::string ClusterClientFrame::encode() const { return to_bytes(*this); }
std::optional<ClusterClientFrame> ClusterClientFrame::decode(std::string_view frame) {
  return from_bytes<ClusterClientFrame>(frame);
}

void fields(auto& io, JoinFrame& f) {
  io.constant(FrameKind::kJoin);
  io(f.uuid, f.cluster, f.addresses.peer, f.addresses.client, f.addresses.admin);
  io.require(f.uuid.size() == 16 && (f.cluster.empty() || f.cluster.size() == 16));
  if (!io.continues(f.level != 0)) return;
  io(f.level);
  io.require(f.level != 0);
  const bool has_name = !f.name.empty(), names_tls = has_name || !f.addresses.tls.empty();
  bool has_cluster_address = f.cluster_address.has_value();
  if (!io.continues(names_tls || has_cluster_address)) return;
  io(as_present(f.cluster_address));
  if (!io.continues(names_tls)) return;
  io(as_fixed(has_cluster_address), f.addresses.tls);
  if (io.kReads && !has_cluster_address) f.cluster_address.reset();
  if (!io.continues(has_name)) return io.require(!f.addresses.tls.empty());
  io(f.name, f.internal.client, f.internal.cluster);
  io.require(!f.name.empty());
}
std::string JoinFrame::encode() const { return to_bytes(*this); }
std::optional<JoinFrame> JoinFrame::decode(std::string_view frame) { return from_bytes<JoinFrame>(frame); }

void fields(auto& io, JoinReplyFrame& f) {
  using enum JoinReplyFrame::Status;
  io.constant(FrameKind::kJoinReply);
  io(as_fixed(f.status), f.detail, f.cluster, f.node, f.system_replica);
  io.at_most(kListMax, f.peers);
  io.require(f.status == kAccepted ? f.cluster.size() == 16 && f.node.value != 0 : f.status <= kRefused);
}
std::string JoinReplyFrame::encode() const { return to_bytes(*this); }
std::optional<JoinReplyFrame> JoinReplyFrame::decode(std::string_view frame) {
  return from_bytes<JoinReplyFrame>(frame);
}

void fields(auto& io, LifeFrame& f) {
  io.constant(FrameKind::kLife);
  io(f.uuid, f.cluster, f.node, f.incarnation, as_fixed(f.life), as_fixed(f.takes_part), f.address);
}
std::string LifeFrame::encode() const { return to_bytes(*this); }
std::optional<LifeFrame> LifeFrame::decode(std::string_view frame) { return from_bytes<LifeFrame>(frame); }

void fields(auto& io, LifeReplyFrame& f) {
  io.constant(FrameKind::kLifeReply);
  io(f.newer, f.uuid, f.cluster, f.node, as_fixed(f.life));
}
std::string LifeReplyFrame::encode() const { return to_bytes(*this); }
std::optional<LifeReplyFrame> LifeReplyFrame::decode(std::string_view frame) {
  return from_bytes<LifeReplyFrame>(frame);
}

}  // namespace cairn::server
