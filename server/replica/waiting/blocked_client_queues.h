// The clients of all nodes that are blocked on keys of one range, and whose turn it is. Only the leader has them. Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/lazy_queue.h"
#include "server/call/command_call.h"
#include "server/commands/blocking/attempt.h"

namespace cairn::server {

// The attempt of one blocked client.
struct Waiter {
  struct Key {
    std::string meta_key;
    size_t index = 0;    // The position of the key in Wait::keys.
    bool woken = false;  // The leader is going to look at this key for the client.
  };
  BlockingTicket ticket;
  OwnedCommand command;
  std::string line;  // See Wait::line().
  std::map<std::string, Key, std::less<>> keys;
  Instant lease_end = 0;
  bool unchecked = false;  // The command has joined the queues before this leader has found its keys empty.
};

// Clients that compete for the same elements of a key wait in one queue (a line). A change of a key wakes the first
// client in each of its queues, and all clients that take nothing. A woken client that leaves wakes the next one in its
// queue.
// Invariant: a client has at most one waiter.
class BlockedClientQueues {
 public:
  bool empty() const { return waiters_.empty(); }
  size_t size() const { return waiters_.size(); }
  size_t bytes() const { return bytes_; }
  bool has_work() const { return !woken_.empty() || !dismissed_.empty(); }
  Waiter* find(const ClientId& client);
  bool is_awaited(KeyspaceId keyspace, std::string_view key) const;

  // Notes the number of the attempt. False: a later attempt of the same client has come already.
  bool record_attempt_if_latest(const BlockingTicket& ticket);
  // True: an earlier client is woken, and is about to take what this one asks for.
  bool has_woken_competitor(KeyPlace place, const Wait& wait) const;
  // True: this leader has found the waiter's keys empty. Otherwise they may have had elements since the command came.
  bool has_only_known_empty_keys(const Waiter& waiter) const;
  // What this leader knows of the keys of a new waiter.
  enum class Keys : uint8_t { kEmpty, kWereEmpty, kUnchecked };
  // Adds a waiter, and has its keys looked at unless they are empty. Requires: the client has no waiter.
  void add(const CommandCall& call, const Attempt& attempt, Keys keys, Instant now);
  OwnedCommand remove(Waiter& waiter);

  void changed(std::string_view operations);  // Wakes the clients whose keys the operations change.
  // Returns the next woken waiter and the index of its key, or null. The key counts as woken until the leader has
  // looked at it.
  std::pair<Waiter*, size_t> pop_woken_waiter();

  // remove_with_retry_reply(), remove_all_with_retry_reply() and expire_waiters_and_attempts() remove waiters.
  // take_dismissed() returns the replies that tell their nodes to try again.
  void remove_with_retry_reply(Waiter& waiter, LogIndex applied);
  void remove_all_with_retry_reply(LogIndex applied, std::optional<NodeId> of_node = {});
  void expire_waiters_and_attempts(Instant now, LogIndex applied);
  std::vector<std::pair<ReplyTarget, std::string>> take_dismissed() { return std::exchange(dismissed_, {}); }

 private:
  // The clients that compete for the same elements, by their time of arrival.
  using Line = std::set<std::pair<uint64_t, ClientId>>;
  struct Lines {
    std::string key;
    std::map<std::string, Line> by_name;
  };
  void wake_queues_of_key(const Lines& queues);
  void wake_client(const ClientId& client, const std::string& key, bool at_front);

  std::map<ClientId, Waiter> waiters_;
  std::map<std::string, Lines, std::less<>> lines_;  // The map's key is the row key of a key's meta row.
  LazyQueue<std::pair<ClientId, std::string>> woken_;
  std::vector<std::pair<ReplyTarget, std::string>> dismissed_;
  // The latest attempt of each client in this minute, and in the minute before.
  std::map<ClientId, uint64_t> attempts_, earlier_attempts_;
  Instant next_minute_ = 0, next_expiry_ = 0;
  size_t bytes_ = 0;
};

}  // namespace cairn::server
