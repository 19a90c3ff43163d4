// The blocked clients of all nodes on the leader of a range, and whose turn it is. Pure.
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

struct Waiter {
  struct Key {
    std::string meta_key;
    size_t index = 0;    // among the keys of its Wait
    bool woken = false;  // the leader is going to look at it
  };
  BlockingTicket ticket;
  OwnedCommand command;
  std::string line;  // clients with the same key and line compete for the same elements; empty for XREAD
  std::map<std::string, Key, std::less<>> keys;
  Instant lease_end = 0;
};

// A change of a key wakes the first client of each of its lines. A woken client that leaves wakes the next one.
class Waiters {
 public:
  bool empty() const { return waiters_.empty(); }
  size_t size() const { return waiters_.size(); }
  size_t bytes() const { return bytes_; }
  bool has_work() const { return !woken_.empty() || !dismissed_.empty(); }
  Waiter* find(const ClientId& client);

  // Notes the attempt. False: a later one of its client has overtaken it.
  bool admit(const BlockingTicket& ticket);
  // Whether an earlier client is about to get what this one asks for.
  bool has_rival(KeyPlace place, const Wait& wait) const;
  // `look`: its keys may have something. The client is no waiter yet.
  void add(const CommandCall& call, const Attempt& attempt, bool look, Instant now);
  OwnedCommand remove(Waiter& waiter);

  void changed(std::string_view operations);
  // The next client and the index of its key. Null: there is none. The key stays woken until somebody has looked.
  std::pair<Waiter*, size_t> next_woken();

  // These remove waiters, whose nodes are to be told Verdict::kAgain.
  void dismiss(Waiter& waiter, LogIndex applied);
  void dismiss_all(LogIndex applied, std::optional<NodeId> of_node = {});
  void expire(Instant now, LogIndex applied);
  std::vector<std::pair<ReplyTarget, std::string>> take_dismissed() { return std::exchange(dismissed_, {}); }

 private:
  using Line = std::set<std::pair<uint64_t, ClientId>>;  // by arrival
  struct Lines {
    std::string key;
    std::map<std::string, Line> by_name;
  };
  void wake(const Lines& lines);
  void wake(const ClientId& client, const std::string& key, bool first);

  std::map<ClientId, Waiter> waiters_;
  std::map<std::string, Lines, std::less<>> lines_;  // by meta key
  LazyQueue<std::pair<ClientId, std::string>> woken_;
  std::vector<std::pair<ReplyTarget, std::string>> dismissed_;
  std::map<ClientId, uint64_t> attempts_, earlier_attempts_;  // the latest ones of this minute, and of the one before
  Instant next_minute_ = 0, next_expiry_ = 0;
  size_t bytes_ = 0;
};

}  // namespace cairn::server
