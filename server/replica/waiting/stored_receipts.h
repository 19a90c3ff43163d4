// Lets receipts outlive the log entries that have carried them. Each flush stores the receipts of that moment in the
// tablet's state, in front of the range's descriptor. So a restart finds them, and a snapshot brings them along
// (docs/internals/formats/batch.md#stored-receipts). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/replica/waiting/blocking_receipts.h"
#include "server/replica/waiting/write_receipts.h"

namespace cairn::server {

struct StoredReceipts {
  WriteReceipts writes;
  BlockingReceipts blocking;
};

// Returns the part of a tablet's state that holds the range's descriptor. Empty: the range has never stored one.
std::string_view descriptor_of_state(std::string_view state);
// Returns `state` with the receipts that `range` has after the entry `applied`, in place of any that it had.
std::string state_with_receipts(std::string_view state, RangeId range, LogIndex applied, const WriteReceipts& writes,
                                const BlockingReceipts& blocking);
// None: the state has no receipts, or they are not those of this range after this entry.
std::optional<StoredReceipts> receipts_of_state(std::string_view state, RangeId range, LogIndex applied);

}  // namespace cairn::server
