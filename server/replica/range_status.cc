#include "server/replica/range_status.h"

#include "base/fields.h"

namespace cairn::server {

void fields(auto& io, RangeStatus& status) {
  constexpr uint8_t kFormat = 1;
  consensus::Status& log = status.consensus;
  storage::TabletStats& tablet = status.tablet;
  std::string configuration = io.kReads ? std::string() : log.configuration.encode();
  io.constant(kFormat);
  io(as_fixed(log.role), as_fixed(status.leading), as_fixed(log.suspect), log.term, log.leader, log.commit);
  io(tablet.applied.index, log.first_index, log.last_index, configuration);
  io.list(log.peers, [&](auto& peer) { io(peer.member.node, peer.match, as_fixed(peer.snapshotting)); });
  io(tablet.flushed.index, tablet.sstables, tablet.sstable_bytes, tablet.memtable_bytes);
  io(as_fixed(tablet.corrupt), tablet.corruption);
  io.ignore_rest();
  if (!io.kReads) return;
  auto members = consensus::Configuration::decode(configuration);
  io.require(members && log.role <= consensus::Role::kLeader);
  if (members) log.configuration = std::move(*members);
  log.applied = tablet.applied.index;
}
std::string RangeStatus::encode() const { return to_bytes(*this); }
std::optional<RangeStatus> RangeStatus::decode(std::string_view bytes) { return from_bytes<RangeStatus>(bytes); }

}  // namespace cairn::server
