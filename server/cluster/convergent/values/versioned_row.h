// The one row of a key in a convergent range, and what clients see of it (docs/internals/formats/convergent.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "consensus/convergent/versioned.h"
#include "server/commands/rows/row_format.h"

namespace cairn::server {

inline constexpr size_t kVersionedBytesMax = 4U << 20;     // that a command may leave in a key; a merge may leave more
inline constexpr size_t kTakenApartOnLoopMax = 32U << 10;  // bytes of rows and arguments: about 2 ms

// Concurrent writes may have left parts of several types. The newest part decides.
std::optional<ValueType> type_of(const consensus::Versioned& state);  // none: the key is deleted
std::optional<ValueType> type_of(consensus::Part::Kind kind);

std::string encode_row(const consensus::Versioned& state);
std::optional<consensus::Versioned> decode_row(std::string_view row);  // an empty one is a key that was never written
uint64_t newest_time_of(std::string_view row);
uint64_t dead_since_ms(std::string_view row);  // deleted or expired; 0: it lives for ever

// Its stamps have passed too, so a purge puts no clock ahead. 0: never.
uint64_t purgeable_from_ms(std::string_view row);
std::string emptied_row(std::string_view row);  // of a dead key: that of a deletion of all that it holds
// What a replica that has left adds to the row of the present ones. A part from before `since_ms` that they lack was
// deleted there. Empty: nothing.
std::string row_to_hand_over(std::string_view own, std::string_view theirs, uint64_t since_ms);

// A string without expiry that has replaced all else.
std::string replaced_row(consensus::Stamp stamp, std::string_view text);
bool is_replaced_row(std::string_view row, consensus::Stamp& stamp, std::string_view& text);
bool is_plain_row(std::string_view row);  // such a one, or empty

struct MergedRow {
  bool malformed = false;
  bool changed = false;  // `own` lacked something
  uint64_t newest = 0;   // time in `own`, if `other` lacked something; else 0
  std::string row = {};  // if it changed
};
MergedRow merge_rows(std::string_view own, std::string_view other);
bool is_large_merge(std::string_view own, std::string_view other);  // too long for the loop

}  // namespace cairn::server
