// What became of a call. Replies travel as the bytes that the client gets, and only outcome_of() reads it from them.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "base/result.h"
#include "server/commands/command.h"
#include "server/resp/reply_parser.h"

namespace cairn::server {

enum class Outcome : uint8_t {
  kDone,           // the command ran, perhaps into an error of its own
  kNotApplied,     // nobody could run it
  kRangeChanged,   // it did not run, because its range has split or merged
  kUnknown,        // it may have run
  kShortOfCopies,  // it ran, but its durability was not reached in time, so it may still be lost
};

inline constexpr std::string_view kShortOfDurability = "-INDETERMINATE the durability ";

inline Outcome outcome_of(std::string_view reply) {
  if (!reply.starts_with('-')) return Outcome::kDone;
  if (reply.starts_with("-CLUSTERDOWN")) return Outcome::kNotApplied;
  if (reply.starts_with(kShortOfDurability)) return Outcome::kShortOfCopies;
  if (reply.starts_with("-INDETERMINATE")) return Outcome::kUnknown;
  return reply == kReshaped ? Outcome::kRangeChanged : Outcome::kDone;
}

inline bool is_indeterminate(Outcome outcome) {
  return outcome == Outcome::kUnknown || outcome == Outcome::kShortOfCopies;
}

// ---- how a node reads the replies to its own calls ----

// The next element leaves `reply`, without its children. Its type is 0 if it is not whole.
inline ReplyHead take_head(std::string_view& reply) {
  ReplyHead head;
  if (read_reply_head(reply, head) != ReplyState::kComplete) return {};
  reply.remove_prefix(head.bytes);
  return head;
}

template <class Encoded>
std::optional<Encoded> decode_bulk(std::string_view reply) {
  const ReplyHead head = take_head(reply);
  return head.type == '$' ? Encoded::decode(head.text) : std::nullopt;
}

inline Error error_in(std::string_view reply) { return {ErrorCode::kUnavailable, std::string(take_head(reply).text)}; }

}  // namespace cairn::server
