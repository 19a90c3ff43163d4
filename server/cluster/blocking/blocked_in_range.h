// A command that is blocked on keys of one range (docs/internals/decisions/blocking.md).
#pragma once

#include <map>
#include <string>
#include <vector>

#include "server/cluster/blocking/blocked_connections.h"
#include "server/commands/blocking/attempt.h"
#include "storage/version/position.h"

namespace cairn::server {

class TransactionCoordinator;

// The node keeps the command and its timeout, and sends attempts to whoever leads until one has an answer. A further
// attempt renews the wait, so several may be under way.
// Invariant: the command ends without an element only when no attempt can take one any more.
class BlockedInRange final : public BlockedCommand {
 public:
  // All such commands of a node share this.
  struct Shared {
    Ranges& ranges;
    TransactionCoordinator& transactions;    // They take over when a sole range splits.
    std::map<RangeId, uint64_t> terms = {};  // Each range is known to have had a leader in this term.
    uint64_t last_attempt = 0;
    uint64_t last_arrival_us = 0;
  };
  BlockedInRange(BlockedConnections& table, Shared& shared, const CommandCall& call, const Wait& wait);

 private:
  void attempt() override;
  void connection_closed() override;
  storage::AppliedPosition last_applied() const;  // It is 0 if no replica of the range is here.
  LogIndex committed() const;                     // The range has committed at least this much.
  void send();
  void hand_over();
  void answered(std::string_view reply);
  void take_note(std::string_view reply);
  void conclude();

  Shared& shared_;
  BlockingTicket ticket_;
  std::vector<std::string> words_;
  std::string key_;  // See ordering_key().
  RangeId range_;
  bool takes_;
  size_t under_way_ = 0;  // So many attempts have not answered.
  size_t losses_ = 0;     // The outcome of so many attempts in a row is unknown.
  bool unsure_ = false;   // A lost attempt may have taken an element.
  std::string verdict_;   // It becomes final when no attempt is under way.
};

}  // namespace cairn::server
