// The one row of a key in a convergent range, and what clients see of it (docs/internals/formats/convergent.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "consensus/convergent/versioned.h"
#include "server/commands/rows/row_format.h"

namespace cairn::server {

// The largest row that a command may leave. A merge may leave a larger one.
inline constexpr size_t kVersionedBytesMax = 4U << 20;
// The range loop decodes rows and arguments up to this size itself, in about 2 ms.
inline constexpr size_t kTakenApartOnLoopMax = 32U << 10;

// Returns the type of the key. If concurrent writes have left values of several types, the newest one decides.
std::optional<ValueType> redis_value_type_of(const consensus::Versioned& state);  // None: the key is deleted.
std::optional<ValueType> redis_value_type_of(consensus::Part::Kind kind);

std::string encode_row(const consensus::Versioned& state);
// An empty row stands for a key that was never written.
std::optional<consensus::Versioned> decode_row(std::string_view row);
uint64_t newest_write_timestamp(std::string_view row);
// The time from which the key is deleted or expired. 0: it lives forever.
uint64_t deletion_or_expiry_time_ms(std::string_view row);

// The time from which the row may be purged: the key is deleted or expired, and all its timestamps lie in the past, so
// the purge pushes no logical clock ahead. 0: never.
uint64_t purgeable_from_ms(std::string_view row);
// Turns the row of a dead key into a deletion of all that it holds.
std::string row_with_stamps_only(std::string_view row);
// Returns what a removed replica with the row `own` sends to the current replicas, whose row is `theirs`. Values from
// before `since_ms` that they lack are left out, because they have deleted those. Empty: there is nothing to send.
std::string row_to_hand_over(std::string_view own, std::string_view theirs, uint64_t since_ms);

// Encodes the row of a string without expiry whose write has overwritten all earlier values of its key.
std::string encode_simple_string_row(consensus::Stamp stamp, std::string_view text);
bool decode_simple_string_row(std::string_view row, consensus::Stamp& stamp, std::string_view& text);
// Whether the row is empty, or is one of encode_simple_string_row().
bool is_absent_or_simple_string(std::string_view row);

struct MergedRow {
  bool malformed = false;
  bool changed = false;  // The local row lacked something that the other one has.
  // The newest timestamp in the local row if that row has data which the other one lacks. Otherwise 0.
  uint64_t newest = 0;
  std::string row = {};  // The merged row, if `changed`.
};
MergedRow merge_rows(std::string_view own, std::string_view other);
// Whether the merge would take too long for the range loop.
bool is_large_merge(std::string_view own, std::string_view other);

}  // namespace cairn::server
