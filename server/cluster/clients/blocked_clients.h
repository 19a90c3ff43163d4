// The blocking commands of this node's connections (docs/internals/decisions/blocking.md). The node keeps each command
// and its timeout, and sends attempts to whoever leads until one has an answer.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/call/command_sink.h"
#include "server/cluster/router/range_router.h"
#include "server/commands/blocking/attempt.h"
#include "storage/version/position.h"

namespace cairn::server {

inline constexpr std::string_view kUnblocked = "UNBLOCKED client unblocked via CLIENT UNBLOCK";

// A timeout of 0 is none.
inline Instant deadline_in(uint64_t ms, Instant now) {
  return ms == 0 || ms > (kNever - now) / kMillisecond ? kNever : now + ms * kMillisecond;
}

class BlockedAcross;

class BlockedClients : ShardPart {
 public:
  // `across` takes over a client that is blocked on several slots of a sole range, when that range splits.
  BlockedClients(const ShardPart& part, Ranges& ranges, RangeRouter& range_router, BlockedAcross& across)
      : ShardPart(part), ranges_(ranges), range_router_(range_router), across_(across) {}

  // The reply goes to call.target, perhaps inside this call.
  void add(const ClientId& client, const CommandCall& call, const Wait& wait, RangeId range);
  // False: the connection is not blocked here. An element that is on its way still counts.
  bool unblock(uint64_t session, Unblock reason);
  void stop() { stopped_ = true; }  // no more attempts: the answers to those under way end their commands

 private:
  struct Blocked {
    Ticket ticket;
    std::vector<std::string> words;
    CommandCall call;  // without its arguments
    std::string key;   // see ordering_key()
    RangeId range;
    bool takes = false;
    Instant deadline = kNever, due = kNever;
    Unblock reason = Unblock::kTimeout;
    size_t under_way = 0;  // attempts
    size_t losses = 0;     // attempts in a row whose outcome is unknown
    bool unsure = false;   // one of them may have taken an element
    std::string verdict;   // stands when no attempt is under way
  };

  storage::AppliedPosition last_applied(RangeId range) const;  // by the replica here; 0 without one
  LogIndex committed(RangeId range) const;                     // as far as this node knows
  void send(Blocked& blocked);
  void hand_over(Blocked& blocked);
  void answered(uint64_t session, uint64_t command, std::string_view reply);
  void take_note(Blocked& blocked, std::string_view reply);
  static std::string last_word(const Blocked& blocked);
  void finish(Blocked& blocked, std::string_view reply);
  void schedule(Blocked& blocked, Instant due);
  void arm();
  void time_reached();

  Ranges& ranges_;
  RangeRouter& range_router_;
  BlockedAcross& across_;
  std::map<uint64_t, Blocked> blocked_;  // by session
  std::set<std::pair<Instant, uint64_t>> due_;
  std::map<RangeId, uint64_t> terms_;  // the latest in which each range is known to have had a leader
  Instant armed_ = kNever;
  uint64_t last_attempt_ = 0;
  uint64_t last_arrival_us_ = 0;
  bool stopped_ = false;
};

}  // namespace cairn::server
