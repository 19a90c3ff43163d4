#include "server/cluster/wire/range_facts.h"

#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {

std::string RangeFactsFrame::encode() const {
  std::string out = begin(FrameKind::kRangeFacts);
  put_bytes(out, zone);
  put_varint(out, ranges.size());
  for (const auto& [range, facts] : ranges) {
    for (const uint64_t number : {range.value, facts.generation, facts.bytes, facts.load, facts.hot_split})
      put_varint(out, number);
    put_u8(out, facts.healthy ? 1 : 0);
  }
  for (const auto& [range, facts] : ranges) {
    if (facts.middle.empty()) continue;
    put_varint(out, range.value);
    put_bytes(out, facts.middle);
  }
  return out;
}

std::optional<RangeFactsFrame> RangeFactsFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kRangeFacts)) return std::nullopt;
  RangeFactsFrame f;
  f.zone = in.bytes();
  for (uint64_t n = count(in); n > 0 && in.ok(); --n) {
    RangeFacts& facts = f.ranges[in.number<RangeIdTag>()];
    for (uint64_t* number : {&facts.generation, &facts.bytes, &facts.load, &facts.hot_split}) *number = in.varint();
    facts.healthy = in.u8() != 0;
  }
  while (in.ok() && !in.at_end()) {
    const auto facts = f.ranges.find(in.number<RangeIdTag>());
    if (facts == f.ranges.end()) return std::nullopt;
    facts->second.middle = in.bytes();
  }
  return finish(in, std::move(f));
}

}  // namespace cairn::server
