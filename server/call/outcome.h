// What became of a call. Replies travel as the bytes that the client gets, and only this file derives an outcome from
// those bytes. An error that a script returns is marked on its way (script_error.h), so its outcome is always kDone.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string>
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
inline constexpr std::string_view kNobodyTells =
    "-INDETERMINATE the request may have been applied: its leader was lost, and no other one can tell\r\n";
inline constexpr std::string_view kLoginUnconfirmed =
    "INDETERMINATE the change is stored, and the cluster now requires a login";
inline constexpr std::string_view kShuttingDown =
    "-CLUSTERDOWN the node is shutting down; the command was not applied\r\n";

// These errors say that too few nodes have answered.
inline constexpr std::string_view kNoAnswer =
    "-CLUSTERDOWN the leader of the key's range has not answered in time; the command changes nothing\r\n";
inline constexpr std::string_view kNoOutcome =
    "-INDETERMINATE the request may have been applied: the leader of its range has not answered in time\r\n";
inline constexpr std::string_view kNoQuorum =
    "-CLUSTERDOWN too few replicas of the key have answered in time; the command was not applied\r\n";
inline constexpr std::string_view kNoWriteQuorum =
    "-INDETERMINATE the request may have been applied: too few replicas of the key have confirmed it\r\n";
inline constexpr std::string_view kNoFlushQuorum =
    "-INDETERMINATE too few replicas have answered, and only some keys may be deleted; repeat the command\r\n";

inline Outcome outcome_of(std::string_view reply) {
  if (!reply.starts_with('-')) return Outcome::kDone;
  if (reply.starts_with("-CLUSTERDOWN ")) return Outcome::kNotApplied;
  if (reply.starts_with(kShortOfDurability)) return Outcome::kShortOfCopies;
  if (reply.starts_with("-INDETERMINATE ")) return Outcome::kUnknown;
  return reply == kReshaped ? Outcome::kRangeChanged : Outcome::kDone;
}

// Returns an error without its type byte, and without the advice that follows its semicolon.
inline std::string_view cause_of(std::string_view error) { return error.substr(1, error.find_first_of(";\r") - 1); }

// Why a reply is INDETERMINATE.
enum class Indeterminacy : uint8_t {
  kNone,             // It is another reply.
  kShortOfCopies,    // As in Outcome.
  kTooFewAnswers,    // Too few nodes have answered in time.
  kNoLeaderCanTell,  // The leader has changed, and its successor does not know the outcome.
};

// The reply may come from a node of another release, or quote the error of one part of the command. So the causes in
// the errors above must not change.
inline Indeterminacy indeterminacy_of(std::string_view reply) {
  const Outcome outcome = outcome_of(reply);
  if (outcome == Outcome::kShortOfCopies) return Indeterminacy::kShortOfCopies;
  if (outcome != Outcome::kUnknown) return Indeterminacy::kNone;
  constexpr std::array kSilences{kNoAnswer, kNoOutcome, kNoQuorum, kNoWriteQuorum, kNoFlushQuorum};
  const auto is_quoted = [&](std::string_view error) { return reply.contains(cause_of(error)); };
  return std::ranges::any_of(kSilences, is_quoted) ? Indeterminacy::kTooFewAnswers : Indeterminacy::kNoLeaderCanTell;
}

inline bool is_indeterminate(Outcome outcome) {
  return outcome == Outcome::kUnknown || outcome == Outcome::kShortOfCopies;
}

// Whether an error says that the cluster has failed a command which was in order.
inline bool tells_of_failure(std::string_view reply) {
  const Outcome outcome = outcome_of(reply);
  return outcome == Outcome::kNotApplied || is_indeterminate(outcome) || reply.starts_with("-MISCONF ");
}

// ---- commands that run in several parts ----

// Whether the error `next` of one part should replace the error `first` of another, because only `next` says that the
// data may have changed.
inline bool outweighs(std::string_view next, std::string_view first) {
  return is_indeterminate(outcome_of(next)) && !is_indeterminate(outcome_of(first));
}

// Returns the reply of a command of which a part has failed with `error`. `changed`: another part has changed data, or
// may have. The reply then is INDETERMINATE, because every other error promises that nothing was applied.
inline std::string error_of_parts(std::string_view error, bool changed) {
  // Clients do not know that ranges change. They hear of it only if their node has not learned the new ones in time.
  if (outcome_of(error) == Outcome::kRangeChanged)
    error =
        "-CLUSTERDOWN ranges have split or merged, and this node does not know the new ones yet; the command was not "
        "applied\r\n";
  if (!changed || is_indeterminate(outcome_of(error))) return std::string(error);
  return "-INDETERMINATE the command may have been applied in part, because a part has failed: " +
         std::string(cause_of(error)) + "\r\n";
}

// ---- how a node reads the replies to its own calls ----

// Takes the next element, without its children, from the front of `reply`. The result's type is 0 if the element is
// incomplete.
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
