// Clients of this node that are blocked on keys of several slots (docs/internals/decisions/across-ranges.md). Each
// runs the form of its command that does not block as a transaction: at first, and whenever a leader rings.
#pragma once

#include <map>
#include <set>

#include "server/call/command_sink.h"
#include "server/cluster/router/range_router.h"
#include "server/commands/collection/wait.h"

namespace cairn::server {

class GatheredRows;
class Transactions;

class BlockedAcross : ShardPart {
 public:
  BlockedAcross(const ShardPart& part, RangeRouter& range_router, Transactions& transactions)
      : ShardPart(part), range_router_(range_router), transactions_(transactions) {}

  // The reply goes to call.target, perhaps inside this call. `waited` says that a leader has found nothing for it
  // before.
  void add(const CommandCall& call, Instant deadline, bool waited = false);
  bool unblock(uint64_t session, Unblock reason);  // as BlockedClients::unblock()

 private:
  struct Blocked {
    uint64_t arrival = 0;
    std::vector<std::string> words, keys;
    CommandCall call;  // without its arguments
    bool takes = false;
    uint64_t looks = 0;
    bool looking = false;
    std::optional<Unblock> over = {};
    std::optional<TimerId> timer = {};
  };

  void look(uint64_t session);
  void looked(uint64_t session, std::string_view reply, GatheredRows* rows);
  void listen(const Blocked& blocked, GatheredRows& rows);
  bool rung(uint64_t session, uint64_t arrival, uint64_t looks, std::string_view reply);  // False: no look follows.
  void end_wait(uint64_t session);
  void finish(uint64_t session, std::string_view reply);

  RangeRouter& range_router_;
  Transactions& transactions_;
  std::map<uint64_t, Blocked> blocked_;  // by session
  std::map<uint64_t, uint64_t> rung_;    // by arrival, the sessions that look in the next turn
  uint64_t last_arrival_ = 0;
};

}  // namespace cairn::server
