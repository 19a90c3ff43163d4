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

// Concurrent writes may have left parts of several types. The newest part decides.
std::optional<ValueType> type_of(const consensus::Versioned& state);  // None: the key is deleted.
std::optional<ValueType> type_of(consensus::Part::Kind kind);

std::string encode_row(const consensus::Versioned& state);
// An empty row stands for a key that was never written.
std::optional<consensus::Versioned> decode_row(std::string_view row);
uint64_t newest_time_of(std::string_view row);
// The time from which the key is deleted or expired. 0: it lives for ever.
uint64_t dead_since_ms(std::string_view row);

// The time from which the row may be purged: the key is dead and all its stamps have passed, so the purge puts no clock
// ahead. 0: never.
uint64_t purgeable_from_ms(std::string_view row);
std::string emptied_row(std::string_view row);  // Turns the row of a dead key into a deletion of all that it holds.
// The row that a replica which has left hands to the present replicas, whose row is `theirs`. It leaves out parts from
// before `since_ms` that they lack, because those were deleted there. Empty: there is nothing to hand over.
std::string row_to_hand_over(std::string_view own, std::string_view theirs, uint64_t since_ms);

// The row of a string without expiry that has replaced all earlier values of its key.
std::string replaced_row(consensus::Stamp stamp, std::string_view text);
bool is_replaced_row(std::string_view row, consensus::Stamp& stamp, std::string_view& text);
bool is_plain_row(std::string_view row);  // Whether the row is empty, or is one of replaced_row().

struct MergedRow {
  bool malformed = false;
  bool changed = false;  // The local row lacked something that the other one has.
  uint64_t newest = 0;   // The newest stamp time in the local row if the other row lacks something of it. Otherwise 0.
  std::string row = {};  // The merged row, if `changed`.
};
MergedRow merge_rows(std::string_view own, std::string_view other);
// Whether the merge would take too long for the range loop.
bool is_large_merge(std::string_view own, std::string_view other);

}  // namespace cairn::server
