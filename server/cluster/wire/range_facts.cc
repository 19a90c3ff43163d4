#include "server/cluster/wire/range_facts.h"

#include <vector>

#include "base/fields.h"
#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {
namespace {
// A separator in the frame: it ends the list of split keys, and the command mixes, transaction counts and machine name
// follow. It is the id of the system range, which is never reported.
constexpr RangeId kMixesFollow{0};

// Returns the ranges in whose facts this member differs from its default.
template <class T>
std::vector<RangeId> ranges_that_have(const FactsByRange& ranges, T RangeFacts::*member) {
  std::vector<RangeId> found;
  for (const auto& [range, facts] : ranges) {
    if (facts.*member != T()) found.push_back(range);
  }
  return found;
}

// One member of a range's facts. The reader refuses a range that the frame has not listed.
template <class T>
void member_of_listed_range(auto& io, FactsByRange& ranges, RangeId range, T RangeFacts::*member) {
  const auto facts = ranges.find(range);
  io.require(facts != ranges.end());
  if (facts != ranges.end()) io(facts->second.*member);
}

// A list of the ranges that have this member, each with its value.
template <class T>
void member_of_some_ranges(auto& io, FactsByRange& ranges, T RangeFacts::*member) {
  std::vector<RangeId> listed = io.kReads ? std::vector<RangeId>() : ranges_that_have(ranges, member);
  io.list(listed, [&](RangeId& range) {
    io(range);
    member_of_listed_range(io, ranges, range, member);
  });
  io.require(listed.size() <= kListMax);
}

// The split keys have no count: they end with the frame, or with kMixesFollow. Returns whether the mixes follow.
bool split_keys_of_ranges(FieldWriter& io, FactsByRange& ranges, bool mixes_follow) {
  for (const RangeId range : ranges_that_have(ranges, &RangeFacts::middle)) io(range, ranges.at(range).middle);
  if (mixes_follow) io(kMixesFollow);
  return mixes_follow;
}
bool split_keys_of_ranges(FieldReader& io, FactsByRange& ranges, bool /*mixes_follow*/) {
  while (!io.in.at_end()) {
    const RangeId range = io.in.number<RangeIdTag>();
    if (range == kMixesFollow) return true;
    member_of_listed_range(io, ranges, range, &RangeFacts::middle);
  }
  return false;
}
}  // namespace

void fields(auto& io, RangeFacts& f) { io(f.generation, f.bytes, f.load, f.hot_split, as_fixed(f.healthy)); }
void fields(auto& io, CommandMix& mix) { io(mix.writes, mix.crossing, as_fixed(mix.too_large), mix.prefix); }
void fields(auto& io, TransactionTally& tally) { io(tally.count, tally.key); }
void fields(auto& io, ClientPlace& place) { io(place.node, place.zone); }

void fields(auto& io, RangeFactsFrame& f) {
  // Optional fields are positional, so a later one forces all earlier ones to be written.
  const bool has_clients =
      !f.outgrown.empty() || f.loop_is_full || !ranges_that_have(f.ranges, &RangeFacts::clients).empty();
  const bool has_machine = has_clients || !f.machine.empty();
  const bool has_mixes =
      has_machine || !f.transactions.empty() || !ranges_that_have(f.ranges, &RangeFacts::mix).empty();
  io.constant(FrameKind::kRangeFacts);
  io(f.zone);
  io.at_most(kListMax, f.ranges);
  if (!split_keys_of_ranges(io, f.ranges, has_mixes)) return;
  member_of_some_ranges(io, f.ranges, &RangeFacts::mix);
  io.at_most(kListMax, f.transactions);
  if (!io.continues(has_machine)) return;
  io(f.machine);
  if (!io.continues(has_clients)) return;
  io(as_fixed(f.loop_is_full));
  member_of_some_ranges(io, f.ranges, &RangeFacts::clients);
  if (!io.continues(!f.outgrown.empty())) return;
  io.list(f.outgrown, [&](KeyspaceId& keyspace) { io(keyspace.value); });
  io.require(f.outgrown.size() <= kListMax);
}
std::string RangeFactsFrame::encode() const { return to_bytes(*this); }
std::optional<RangeFactsFrame> RangeFactsFrame::decode(std::string_view frame) {
  return from_bytes<RangeFactsFrame>(frame);
}

}  // namespace cairn::server
