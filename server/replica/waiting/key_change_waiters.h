// Clients that are blocked on keys of several ranges. A leader takes nothing for them: it rings when one of their keys
// changes. It then reserves that key for the client's next attempt, so that no later command takes the element first.
// Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/call/command_call.h"

namespace cairn::server {

// A reservation orders commands, and protects no data. So it may end at any time.
class KeyChangeWaiters {
 public:
  struct Woken {
    OwnedCommand command;
    bool reserved = false;
  };

  bool empty() const { return change_waiters_.empty() && reservations_.empty(); }
  bool any_woken() const { return !woken_.empty(); }

  // The call is a kListenStep. It takes the place of the client's earlier one, which rings, and ends its reservations.
  // A call without marks only ends those, and is not kept: then the result is false.
  bool add(const CommandCall& call, Instant until);
  // The keys that ring are reserved until `reserved_until`, unless that is 0.
  void changed(std::string_view operations, Instant reserved_until);
  void expire(Instant now);  // Bells ring and reservations end when their time is over.
  std::vector<Woken> take_woken() { return std::exchange(woken_, {}); }

  bool any_reserved() const { return !reservations_.empty(); }
  bool is_reserved(std::string_view key) const { return reservations_.contains(key); }
  // An attempt of a client of `node` has come for the key. True: that ends a reservation.
  bool redeem(std::string_view key, NodeId node);

 private:
  struct ChangeWaiter {
    OwnedCommand command;
    std::map<std::string, std::string, std::less<>> keys;  // Each stands behind the prefix of its rows.
    Instant until = 0;
  };
  struct Reservation {
    std::string client;
    Instant until = 0;
  };
  void ring(const std::string& client, bool reserved = false);

  std::map<std::string, ChangeWaiter> change_waiters_;                 // by client
  std::set<std::pair<std::string, std::string>> by_keys_;              // prefix of the key, client
  std::multimap<std::string, Reservation, std::less<>> reservations_;  // by key
  std::vector<Woken> woken_;
};

}  // namespace cairn::server
