#include "server/cluster/wire/range_sizes.h"

#include "base/fields.h"
#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {

void fields(auto& io, RangeSize& size) {
  io(size.generation, size.bytes, size.keys, size.expiring, as_fixed(size.exhausted));
}
void fields(auto& io, RangeSizesFrame& f) {
  io.constant(FrameKind::kRangeSizes);
  io(as_fixed(f.keyspace.value));
  io.at_most(kListMax, f.ranges);
}
std::string RangeSizesFrame::encode() const { return to_bytes(*this); }
std::optional<RangeSizesFrame> RangeSizesFrame::decode(std::string_view frame) {
  return from_bytes<RangeSizesFrame>(frame);
}

void fields(auto& io, EvictionRanksFrame& f) {
  io.constant(FrameKind::kEvictionRanks);
  io(as_fixed(f.keyspace.value), as_fixed(f.policy), f.node.bytes);
  io.at_most(kListMax, f.node.ranks);
}
std::string EvictionRanksFrame::encode() const { return to_bytes(*this); }
std::optional<EvictionRanksFrame> EvictionRanksFrame::decode(std::string_view frame) {
  return from_bytes<EvictionRanksFrame>(frame);
}

}  // namespace cairn::server
