#include "consensus/multipaxos/slot_value.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/codec.h"
#include "consensus/ballot_number.h"
#include "consensus/configuration.h"

namespace cairn::consensus {

Term ballot_after(Term term, NodeId proposer) {
  return {((term.value >> kRoundShift) + 1) << kRoundShift | (proposer.value & kProposerMask) << 1};
}

Entry wrap_value_in_slot(const Entry& value, Term ballot) {
  if (value.term == ballot) return value;
  std::string payload;
  put_varint(payload, value.term.value);
  put_u8(payload, static_cast<uint8_t>(value.type));
  payload += value.payload.view();
  return {value.index, ballot, EntryType::kAdopted, value.time_ms, SharedBytes(std::move(payload))};
}

Entry unwrap_slot_value(const Entry& slot) {
  if (slot.type != EntryType::kAdopted) return slot;
  Decoder in(slot.payload.view());
  Entry value{slot.index, in.number<TermTag>(), static_cast<EntryType>(in.u8()), slot.time_ms, {}};
  if (!in.ok() || value.term > slot.term || value.type >= EntryType::kAdopted) return filler(slot.index);
  if (!in.at_end()) value.payload = slot.payload.slice(slot.payload.size() - in.remaining(), in.remaining());
  return value;
}

// A proposer begins with a no-op, and proposes nothing else before that is chosen.
Entry noop_if_out_of_order(Entry value, Term term_before, uint64_t time_before_ms) {
  const bool begins = value.type == EntryType::kNoOp && value.term > term_before;
  const bool readable = value.type != EntryType::kConfiguration || Configuration::decode(value.payload.view());
  const bool counts =
      value.term.value != 0 && value.term.value % 2 == 0 && readable && (begins || value.term == term_before);
  if (!counts) return {value.index, {term_before.value | 1}, EntryType::kNoOp, time_before_ms, {}};
  value.time_ms = std::max(value.time_ms, time_before_ms);
  return value;
}

}  // namespace cairn::consensus
