// The request by which a node forwards a batch of transactions to another coordinator, and its reply
// (docs/internals/formats/transactions.md#forwarded-transactions). Pure.
#pragma once

#include "server/coordination/transactions/transaction_batch.h"

namespace cairn::server {

// The reply by which the other node declines. Nothing was applied, and the client's node coordinates the batch itself.
inline constexpr std::string_view kBatchReturned = "B";

// Returns the source of the script that the command runs, or nothing. Batches carry each source only once.
std::string_view script_text_of(const OwnedCommand& command);

struct ForwardedBatch {
  uint32_t level = 0;  // The cluster level that the origin knows.
  uint64_t script_time_us = 0;
  std::vector<PendingTransaction> members;
  bool is_run = false;  // See TransactionBatch.

  // Returns the arguments that follow the command's name and the key that routes it.
  static std::vector<std::string> encode(const TransactionBatch& batch, uint32_t level, uint64_t script_time_us);
  static std::optional<ForwardedBatch> decode(const CommandCall& call);
};

std::string encode_batch_result(const BatchResult& result);
std::optional<BatchResult> decode_batch_result(std::string_view reply, size_t members);

}  // namespace cairn::server
