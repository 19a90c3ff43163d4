#include "server/replica/waiting/stored_receipts.h"

#include "base/codec.h"

namespace cairn::server {
namespace {
constexpr char kWithReceipts = '\x80';  // A descriptor begins with its version, which is lower.

struct StateParts {
  RangeId range;
  LogIndex applied;
  std::string_view writes, blocking, descriptor;
};

std::optional<StateParts> parts_of_state(std::string_view state) {
  if (!state.starts_with(kWithReceipts)) return std::nullopt;
  Decoder in(state.substr(1));
  const StateParts parts{in.number<RangeIdTag>(), in.number<LogIndexTag>(), in.bytes(), in.bytes(), in.rest()};
  return in.ok() ? std::optional(parts) : std::nullopt;
}
}  // namespace

std::string_view descriptor_of_state(std::string_view state) {
  const std::optional<StateParts> parts = parts_of_state(state);
  return parts ? parts->descriptor : state;
}

std::string state_with_receipts(std::string_view state, RangeId range, LogIndex applied, const WriteReceipts& writes,
                                const BlockingReceipts& blocking) {
  std::string out(1, kWithReceipts);
  put_varint(out, range.value);
  put_varint(out, applied.value);
  put_bytes(out, writes.encode());
  put_bytes(out, blocking.encode());
  return out += descriptor_of_state(state);
}

std::optional<StoredReceipts> receipts_of_state(std::string_view state, RangeId range, LogIndex applied) {
  const std::optional<StateParts> parts = parts_of_state(state);
  if (!parts || parts->range != range || parts->applied != applied) return std::nullopt;
  auto writes = WriteReceipts::decode(parts->writes);
  auto blocking = BlockingReceipts::decode(parts->blocking);
  if (!writes || !blocking) return std::nullopt;
  return StoredReceipts{std::move(*writes), std::move(*blocking)};
}

}  // namespace cairn::server
