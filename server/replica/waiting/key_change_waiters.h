// The clients that are blocked on keys of several ranges, as one of those leaders sees them. The leader pops nothing
// for such a client, and only wakes it when one of its keys changes. It then reserves that key for the client's next
// attempt, so that no later command takes the element first. Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/call/command_call.h"

namespace cairn::server {

// A reservation only orders commands, and protects no data. So it may end at any time.
class KeyChangeWaiters {
 public:
  // The waiting request (kListenStep) of a blocked client that is to be answered now. `reserved` says that a key is
  // reserved for the client.
  struct Woken {
    OwnedCommand command;
    bool reserved = false;
  };

  bool empty() const { return change_waiters_.empty() && reservations_.empty(); }
  bool any_woken() const { return !woken_.empty(); }
  bool is_awaited(KeyspaceId keyspace, std::string_view key) const;

  // Registers a kListenStep. It ends the client's reservations, and wakes and replaces the client's earlier step. A
  // step that names no keys only ends the reservations and is not kept, and then the result is false.
  bool register_or_replace_waiter(const CommandCall& call, Instant until);
  // Wakes the clients whose keys the operations change, and reserves these keys until `reserved_until` unless that is
  // 0.
  void wake_waiters_of_written_keys(std::string_view operations, Instant reserved_until);
  // Wakes the clients, and ends the reservations, whose time is over.
  void expire_waiters_and_reservations(Instant now);
  std::vector<Woken> take_woken() { return std::exchange(woken_, {}); }

  bool any_reserved() const { return !reservations_.empty(); }
  bool is_reserved(std::string_view key) const { return reservations_.contains(key); }
  // Ends the reservations of the key for the clients of `node`, whose attempt has come. False: there were none.
  bool end_reservations(std::string_view key, NodeId node);

 private:
  struct ChangeWaiter {
    OwnedCommand command;
    // The keys that the client waits for, by the prefix of their rows.
    std::map<std::string, std::string, std::less<>> keys;
    Instant until = 0;
  };
  struct Reservation {
    std::string client;
    Instant until = 0;
  };
  void wake(const std::string& client, bool reserved = false);

  std::map<std::string, ChangeWaiter> change_waiters_;  // The map's key is the client.
  // Pairs of a key's row prefix and a client that waits for it.
  std::set<std::pair<std::string, std::string>> by_keys_;
  std::multimap<std::string, Reservation, std::less<>> reservations_;  // The map's key is the reserved key.
  std::vector<Woken> woken_;
};

}  // namespace cairn::server
