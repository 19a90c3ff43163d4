// The id of a stream's entry.
#pragma once

#include <optional>
#include <string>

#include "server/commands/collection/call.h"

namespace cairn::server {

struct StreamId {
  uint64_t ms = 0, sequence = 0;

  std::string text() const { return std::to_string(ms) + '-' + std::to_string(sequence); }
  // next() and previous() wrap around at the ends.
  StreamId next() const { return {ms + (sequence == ~uint64_t{0}), sequence + 1}; }
  StreamId previous() const { return {ms - (sequence == 0), sequence - 1}; }
  friend auto operator<=>(const StreamId&, const StreamId&) = default;
};
inline constexpr StreamId kLowestId{};
inline constexpr StreamId kHighestId{~uint64_t{0}, ~uint64_t{0}};
inline constexpr std::string_view kInvalidId = "ERR Invalid stream ID specified as stream command argument";

// "MS-SEQUENCE", or "MS" with the given sequence.
std::optional<StreamId> parse_stream_id(std::string_view text, uint64_t sequence = 0);
// Parses an id as parse_stream_id() does, and also takes "-" and "+".
std::optional<StreamId> parse_stream_id_or_min_max(std::string_view text, uint64_t sequence = 0);

// parse_stream_id_argument() and parse_id_bound_argument() answer an error themselves if they return false.
bool parse_stream_id_argument(Call& call, size_t at, StreamId& id);
// One end of an interval. `id` belongs to the interval, also where the argument begins with "(".
bool parse_id_bound_argument(Call& call, size_t at, End end, StreamId& id);

}  // namespace cairn::server
