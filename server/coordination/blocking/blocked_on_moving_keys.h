// A blocking command whose range has refused its keys, because they move to another keyspace.
#pragma once

#include "server/coordination/blocking/blocked_in_range.h"
#include "server/session/hub.h"

namespace cairn::server {

// It waits for the end of the pause, and then blocks again wherever the keys are. The command keeps its deadline, and
// the IDs for which an XREAD had asked with `$`.
class BlockedOnMovingKeys final : public BlockedCommand {
 public:
  BlockedOnMovingKeys(BlockedConnections& table, BlockedInRange::Shared& shared, CommandSink& sink,
                      const CommandCall& call, Instant deadline)
      : BlockedCommand(table, call, deadline),
        shared_(shared),
        sink_(sink),
        words_(call.argv.begin(), call.argv.end()) {}

 private:
  void start_next_attempt() override;
  void block_in_present_keyspace();

  BlockedInRange::Shared& shared_;
  CommandSink& sink_;
  const std::vector<std::string> words_;
  const bool has_seen_move_ = sink_.hub().keyspaces.moving.has_value();
  bool has_waited_ = false;
};

}  // namespace cairn::server
