// The receipts of blocking commands. A receipt holds the reply of a command that has taken an element, and travels in
// the log entry of its effects. Every replica keeps each client's latest receipt in memory. So a node that has lost its
// leader sends the command again, and gets the same reply. write_receipts.h does this for other writes. Pure.
#pragma once

#include <list>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "server/call/in_doubt_write.h"
#include "server/commands/blocking/attempt.h"

namespace cairn::server {

struct Receipt {
  ClientId client;
  uint64_t command = 0;  // BlockingTicket::command, which tells the commands of one client apart.
  std::string reply;     // The reply begins with its Verdict.
  uint64_t batch = 0;    // The leader's batch that has the receipt. 0: the receipt is applied.
  LogIndex index = {};   // The entry that had the receipt, once it is applied.
  uint64_t time_ms = 0;
};

// Invariant: when a client's latest receipt is dropped or missed, complete_for() turns false for the tickets that it
// may concern.
class BlockingReceipts {
 public:
  static constexpr uint64_t kKeptMs = kReceiptsKeptMs;
  static constexpr size_t kBytesMax = 16u << 20;
  // For a longer reply, the receipt says only that the outcome is unknown.
  static constexpr size_t kReplyMax = 1u << 20;

  explicit BlockingReceipts(LogIndex applied) : missed_to_(applied) {}

  const Receipt* find(const ClientId& client) const;
  // True: if no reply is recorded for the command of this ticket, then the command has certainly taken no element.
  bool complete_for(const BlockingTicket& ticket) const { return ticket.unserved_to >= missed_to_.value; }

  // The leader adds a receipt to its open batch, whose number is `batch`.
  void add_to_open_batch(const BlockingTicket& ticket, std::string_view reply, uint64_t batch);
  size_t open_bytes() const { return open_.empty() ? 0 : open_.size() + sizeof(uint32_t); }
  std::string take_unproposed() {
    return std::exchange(open_, {});
  }  // Returns the encoded receipts for the next entry.
  // Drops the receipts that are not applied, when the leader gives up its pending writes.
  void drop_unapplied_receipts();

  // Every replica calls this for each entry that it applies.
  void store_applied_receipts(LogIndex index, uint64_t time_ms, std::string_view receipts);
  void missed_up_to(LogIndex index) { missed_to_ = std::max(missed_to_, index); }

  std::string encode() const;  // The stored form has the newest applied receipts.
  static std::optional<BlockingReceipts> decode(std::string_view bytes);

 private:
  void keep_applied_receipt(Receipt receipt);
  void erase_applied_receipt(std::list<Receipt>::iterator receipt);

  LogIndex missed_to_;  // Receipts of entries up to this index may be missing.
  std::string open_;
  std::map<ClientId, Receipt> pending_;
  std::list<Receipt> applied_;  // The oldest receipt comes first.
  std::map<ClientId, std::list<Receipt>::iterator> by_client_;
  size_t bytes_ = 0;
};

}  // namespace cairn::server
