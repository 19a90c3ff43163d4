// Divides effects that are too large for one log entry, such as those of a RENAME of a large collection. Rows under a
// version that the transaction has created are invisible until a meta row names that version. So they can enter the log
// beforehand, in pieces, and the commit stays one small entry. Pure.
#pragma once

#include <deque>
#include <optional>
#include <span>
#include <string>

#include "server/coordination/transactions/transaction_read_cache.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {

struct StagedEffects {
  std::deque<storage::WriteBatch> pieces;
  std::string prefixes;        // The version prefixes of the pieces' rows, encoded as words.
  std::deque<RowCopy> copies;  // They become further pieces, page by page.
  storage::RowPage next_page;  // The next page of the first copy, if there is one.

  // Leaves the other operations in `effects`. Returns nothing, and changes nothing, if those would still exceed
  // `entry_max`, or if they delete rows of a new version, which would then depend on their order.
  static std::optional<StagedEffects> take_from(storage::WriteBatch& effects, std::span<const RowCopy> copies,
                                                RowView::Effects entry_max, TransactionReadCache& rows);
  void add_copied_page(const RowAnswer::Page& page);  // Takes the answer to `next_page`.
};

}  // namespace cairn::server
