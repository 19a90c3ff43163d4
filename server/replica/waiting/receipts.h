// What blocking commands have taken. A receipt travels in the log entry of its effects, and every replica keeps each
// client's latest one in memory. A node that lost its leader sends the command again and gets the same reply. Pure.
#pragma once

#include <list>
#include <map>
#include <string>
#include <utility>

#include "server/commands/blocking/attempt.h"

namespace cairn::server {

struct Receipt {
  ClientId client;
  uint64_t command = 0;  // see BlockingTicket
  std::string reply;     // with its verdict
  uint64_t batch = 0;    // of the leader, until it is applied
  LogIndex index = {};
  uint64_t time_ms = 0;
};

class Receipts {
 public:
  static constexpr uint64_t kKeptMs = 60'000;
  static constexpr size_t kBytesMax = 16u << 20;
  static constexpr size_t kReplyMax = 1u << 20;  // of a longer reply the receipt says only that there was one

  explicit Receipts(LogIndex applied) : missed_to_(applied) {}

  const Receipt* find(const ClientId& client) const;
  // Whether a missing receipt proves that the command was not served.
  bool complete_for(const BlockingTicket& ticket) const { return ticket.unserved_to >= missed_to_.value; }

  // On the leader. The open receipts go with the open batch.
  void add(const BlockingTicket& ticket, std::string_view reply, uint64_t batch);
  size_t open_bytes() const { return open_.empty() ? 0 : open_.size() + sizeof(uint32_t); }
  std::string take_open() { return std::exchange(open_, {}); }
  void forget_pending();

  // On every replica, for every entry.
  void applied(LogIndex index, uint64_t time_ms, std::string_view receipts);
  void missed_up_to(LogIndex index) { missed_to_ = std::max(missed_to_, index); }

 private:
  void forget(std::list<Receipt>::iterator receipt);

  LogIndex missed_to_;
  std::string open_;
  std::map<ClientId, Receipt> pending_;
  std::list<Receipt> applied_;  // the oldest first
  std::map<ClientId, std::list<Receipt>::iterator> by_client_;
  size_t bytes_ = 0;
};

}  // namespace cairn::server
