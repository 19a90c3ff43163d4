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

// The token of a kListenStep. An empty token has the default values.
struct PlaceInLine {
  uint64_t arrival_us = 0;
  bool ignores_deletion = false;  // The deletion of a key cannot end the client's wait.
  std::string line = {};          // See Wait::line(). If it is empty, every change wakes the client.

  std::string encode() const;
  static PlaceInLine decode(std::string_view token);
};

// A change of a key wakes only the first client of each of its lines, which then has the *turn*. If that client takes
// an element, this is the next change. If it finds none, it registers again. Otherwise its node returns the
// reservation, or the reservation ends by time, and the turn passes on. Invariant: while a key may have an element for
// a line, some client has that line's turn. A reservation only orders commands, and protects no data. So it may end at
// any time.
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

  // Registers a kListenStep whose keys have not changed since its client found them empty. It ends the client's
  // reservations, and wakes and replaces the client's earlier step. A step that names no keys only ends the
  // reservations and passes their turns on. It is not kept, and then the result is false.
  bool register_or_replace_waiter(const CommandCall& call, Instant now);
  // Wakes the clients whose keys the operations change. `has_databases`: the operations may concern keys of the same
  // names in other databases.
  void wake_waiters_of_written_keys(std::string_view operations, bool has_databases, Instant now);
  // Wakes the clients, and ends the reservations and turns, whose time is over.
  void expire_waiters_and_reservations(Instant now);
  std::vector<Woken> take_woken() { return std::exchange(woken_, {}); }

  bool any_reserved() const { return !reservations_.empty(); }
  bool is_reserved(std::string_view key) const { return reservations_.contains(key); }
  // Call this when the attempt of any blocked client has come. If it waited for the reservations of others, two woken
  // clients could wait for each other. False: there were none.
  bool end_reservations(std::string_view key) {
    const auto [first, end] = reservations_.equal_range(key);
    const bool has_any = first != end;
    reservations_.erase(first, end);
    return has_any;
  }

 private:
  struct ChangeWaiter {
    OwnedCommand command;
    // The keys that the client waits for, by the prefix of their rows.
    std::map<std::string, std::string, std::less<>> keys;
    PlaceInLine place;
    Instant until = 0;
  };
  struct Reservation {
    std::string client;
    Instant until = 0;
  };
  using LineId = std::pair<std::string, std::string>;       // The prefix of a key's rows, and the name of the line.
  using Line = std::set<std::pair<uint64_t, std::string>>;  // The arrival of each client, and the client.
  struct Turn {
    std::string client;
    Instant until = 0;
    uint32_t wakes = 0;  // How often the line was woken since its key was last known to be empty.
  };

  void wake_line(LineId id, Instant now);
  void pass_turns_on(const auto& is_over, Instant now);
  void wake(const std::string& client, bool reserved = false);

  std::map<std::string, ChangeWaiter> change_waiters_;  // The map's key is the client.
  std::map<LineId, Line> lines_;                        // None is empty.
  std::map<LineId, Turn> turns_;
  std::multimap<std::string, Reservation, std::less<>> reservations_;  // The map's key is the reserved key.
  std::vector<Woken> woken_;
};

}  // namespace cairn::server
