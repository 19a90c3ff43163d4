#include "server/replica/range_status.h"

#include "base/codec.h"

namespace cairn::server {

std::string RangeStatus::encode() const {
  std::string out;
  put_u8(out, 1);
  put_u8(out, static_cast<uint8_t>(consensus.role));
  put_u8(out, leading ? 1 : 0);
  put_u8(out, consensus.suspect ? 1 : 0);
  put_varint(out, consensus.term.value);
  put_varint(out, consensus.leader.value);
  put_varint(out, consensus.commit.value);
  put_varint(out, tablet.applied.index.value);
  put_varint(out, consensus.first_index.value);
  put_varint(out, consensus.last_index.value);
  put_bytes(out, consensus.configuration.encode());
  put_varint(out, consensus.peers.size());
  for (const auto& peer : consensus.peers) {
    put_varint(out, peer.member.node.value);
    put_varint(out, peer.match.value);
    put_u8(out, peer.snapshotting ? 1 : 0);
  }
  put_varint(out, tablet.flushed.index.value);
  put_varint(out, tablet.sstables);
  put_varint(out, tablet.sstable_bytes);
  put_varint(out, tablet.memtable_bytes);
  put_u8(out, tablet.corrupt ? 1 : 0);
  put_bytes(out, tablet.corruption);
  return out;
}

std::optional<RangeStatus> RangeStatus::decode(std::string_view bytes) {
  Decoder in(bytes);
  RangeStatus s;
  if (in.u8() != 1) return std::nullopt;
  const uint8_t role = in.u8();
  if (role > static_cast<uint8_t>(consensus::Role::kLeader)) return std::nullopt;
  s.consensus.role = static_cast<consensus::Role>(role);
  s.leading = in.u8() != 0;
  s.consensus.suspect = in.u8() != 0;
  s.consensus.term = in.number<TermTag>();
  s.consensus.leader = in.number<NodeIdTag>();
  s.consensus.commit = in.number<LogIndexTag>();
  s.tablet.applied.index = in.number<LogIndexTag>();
  s.consensus.applied = s.tablet.applied.index;
  s.consensus.first_index = in.number<LogIndexTag>();
  s.consensus.last_index = in.number<LogIndexTag>();
  auto configuration = consensus::Configuration::decode(in.bytes());
  if (!configuration) return std::nullopt;
  s.consensus.configuration = std::move(*configuration);
  const uint64_t peers = in.varint();
  for (uint64_t i = 0; i < peers && in.ok(); ++i) {
    consensus::PeerStatus peer;
    peer.member.node = in.number<NodeIdTag>();
    peer.match = in.number<LogIndexTag>();
    peer.snapshotting = in.u8() != 0;
    s.consensus.peers.push_back(peer);
  }
  s.tablet.flushed.index = in.number<LogIndexTag>();
  s.tablet.sstables = in.varint();
  s.tablet.sstable_bytes = in.varint();
  s.tablet.memtable_bytes = in.varint();
  s.tablet.corrupt = in.u8() != 0;
  s.tablet.corruption = in.bytes();
  if (!in.ok()) return std::nullopt;
  return s;
}

}  // namespace cairn::server
