// Clients that move money between accounts, under WATCH, by scripts and by EXEC, and that add the accounts up by MGET.
// All accounts begin at 0 and may go below it, so the sum of a group is always 0. A transfer that ran twice or not at
// all would keep that sum, so each transfer also counts itself.
#pragma once

#include <array>
#include <string>

#include "test/sim/transactions/requests.h"

namespace cairn::sim::transactions {

class Bank {
 public:
  Bank(World& world, Requests& requests) : world_(world), requests_(requests) {}

  void act(SimClient& client);
  bool read_everything(SimClient& client);  // false: it has no connection

 private:
  static constexpr uint64_t kGroups = 2, kAccounts = 4;
  struct Transfer {
    uint64_t group = 0;
    std::string from, to, counter;
    int64_t amount = 0;
  };
  struct Ledger {
    int64_t acknowledged = 0;
    int64_t possible = 0;  // transfers that were sent, and not refused
  };

  Transfer draw_transfer();
  void watch(SimClient& client, const Transfer& transfer);
  void write_watched(SimClient& client, const Transfer& transfer, std::string_view balances);
  Requests::Done book(uint64_t group);
  void audit(SimClient& client, uint64_t group, bool must_answer);

  World& world_;
  Requests& requests_;
  std::array<Ledger, kGroups> ledgers_;
};

}  // namespace cairn::sim::transactions
