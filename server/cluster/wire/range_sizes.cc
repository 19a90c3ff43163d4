#include "server/cluster/wire/range_sizes.h"

#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {

std::string RangeSizesFrame::encode() const {
  std::string out = begin(FrameKind::kRangeSizes);
  put_u32(out, keyspace.value);
  put_varint(out, ranges.size());
  for (const auto& [range, size] : ranges) {
    for (const uint64_t number : {range.value, size.generation, size.bytes, size.keys, size.expiring})
      put_varint(out, number);
    put_u8(out, size.exhausted ? 1 : 0);
  }
  return out;
}

std::optional<RangeSizesFrame> RangeSizesFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kRangeSizes)) return std::nullopt;
  RangeSizesFrame sizes{{in.u32()}, {}};
  for (uint64_t left = count(in); left > 0 && in.ok(); --left) {
    RangeSize& size = sizes.ranges[in.number<RangeIdTag>()];
    size = {in.varint(), in.varint(), in.varint(), in.varint(), in.u8() != 0};
  }
  return finish(in, std::move(sizes));
}

std::string EvictionRanksFrame::encode() const {
  std::string out = begin(FrameKind::kEvictionRanks);
  put_u32(out, keyspace.value);
  put_u8(out, policy);
  put_varint(out, node.bytes);
  put_varint(out, node.ranks.size());
  for (const uint64_t rank : node.ranks) put_varint(out, rank);
  return out;
}

std::optional<EvictionRanksFrame> EvictionRanksFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kEvictionRanks)) return std::nullopt;
  EvictionRanksFrame told{{in.u32()}, in.u8(), {in.varint(), {}}};
  for (uint64_t left = count(in); left > 0 && in.ok(); --left) told.node.ranks.push_back(in.varint());
  return finish(in, std::move(told));
}

}  // namespace cairn::server
