#include "server/cluster/wire/range_facts.h"

#include <algorithm>
#include <ranges>

#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {
namespace {
// A separator in the frame: it ends the list of split keys, and the command mixes, transaction counts and machine name
// follow. It is the id of the system range, which is never reported.
constexpr RangeId kMixesFollow{0};

bool has_client_location(const FactsByRange::value_type& range) { return range.second.clients != ClientPlace(); }

bool has_client_section(const RangeFactsFrame& frame) {
  return frame.loop_is_full || std::ranges::any_of(frame.ranges, has_client_location);
}

void encode_client_locations(std::string& out, const RangeFactsFrame& frame) {
  put_u8(out, frame.loop_is_full ? 1 : 0);
  put_varint(out, static_cast<uint64_t>(std::ranges::count_if(frame.ranges, has_client_location)));
  for (const auto& [range, facts] : frame.ranges | std::views::filter(has_client_location)) {
    put_varint(out, range.value);
    put_varint(out, facts.clients.node.value);
    put_bytes(out, facts.clients.zone);
  }
}

void decode_client_locations(Decoder& in, RangeFactsFrame& frame) {
  frame.loop_is_full = in.u8() != 0;
  for (uint64_t n = count(in); n > 0 && in.ok(); --n) {
    const auto facts = frame.ranges.find(in.number<RangeIdTag>());
    if (facts == frame.ranges.end()) return void(in.fail());
    facts->second.clients = {in.number<NodeIdTag>(), std::string(in.bytes())};
  }
}

void encode_command_mixes(std::string& out, const RangeFactsFrame& frame) {
  const auto has_mix = [](const auto& range) { return range.second.mix != CommandMix(); };
  const auto mixes = static_cast<uint64_t>(std::ranges::count_if(frame.ranges, has_mix));
  if (mixes == 0 && frame.transactions.empty() && frame.machine.empty() && !has_client_section(frame)) return;
  put_varint(out, kMixesFollow.value);
  put_varint(out, mixes);
  for (const auto& [range, facts] : frame.ranges | std::views::filter(has_mix)) {
    for (const uint64_t number : {range.value, facts.mix.writes, facts.mix.crossing}) put_varint(out, number);
    put_u8(out, facts.mix.too_large ? 1 : 0);
    put_bytes(out, facts.mix.prefix);
  }
  put_varint(out, frame.transactions.size());
  for (const auto& [range, tally] : frame.transactions) {
    put_varint(out, range.value);
    put_varint(out, tally.count);
    put_bytes(out, tally.key);
  }
}

void decode_command_mixes(Decoder& in, RangeFactsFrame& frame) {
  for (uint64_t n = count(in); n > 0 && in.ok(); --n) {
    const auto facts = frame.ranges.find(in.number<RangeIdTag>());
    if (facts == frame.ranges.end()) return void(in.fail());
    facts->second.mix = {in.varint(), in.varint(), in.u8() != 0, std::string(in.bytes())};
  }
  for (uint64_t n = count(in); n > 0 && in.ok(); --n) {
    TransactionTally& tally = frame.transactions[in.number<RangeIdTag>()];
    tally = {in.varint(), std::string(in.bytes())};
  }
}
}  // namespace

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
  encode_command_mixes(out, *this);
  if (!machine.empty() || has_client_section(*this)) put_bytes(out, machine);
  if (has_client_section(*this)) encode_client_locations(out, *this);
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
    const RangeId range = in.number<RangeIdTag>();
    if (range == kMixesFollow) {
      decode_command_mixes(in, f);
      if (in.ok() && !in.at_end()) f.machine = in.bytes();
      if (in.ok() && !in.at_end()) decode_client_locations(in, f);
      break;
    }
    const auto facts = f.ranges.find(range);
    if (facts == f.ranges.end()) return std::nullopt;
    facts->second.middle = in.bytes();
  }
  return finish(in, std::move(f));
}

}  // namespace cairn::server
