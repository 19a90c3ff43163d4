// Handles the commands that nodes send to a range's leader and that need more than the rows of the range, such as
// a follower's request for a read index. Each is one row of the table in internal_commands.cc. An internal command
// without a row is evaluated like a client's command.
#pragma once

#include <map>
#include <optional>

#include "server/replica/commit/proposal_batcher.h"

namespace cairn::server {

class CommandQueues;
class CommandRunner;
class Leadership;

// Thread safety: on the range loop.
class InternalCommands {
 public:
  // The parts of the leader that a handler may use.
  struct Context {
    ReplicaState& replica;
    Leadership& leadership;
    CommandRunner& runner;
    ProposalBatcher& batches;
    const CommandQueues& queues;
    InternalCommands& commands;
  };
  // None: the command was not handled, and continues on the path of a client's command.
  using Handled = std::optional<ReplyDelivery>;

  InternalCommands(const Context& leader, const Lifetime& life) : leader_(leader), life_(life) {}
  InternalCommands(const InternalCommands&) = delete;

  // Requires: the command is internal, or is sent to every range of a keyspace, as FLUSHALL is.
  Handled execute(const CommandCall& call, RespWriter& reply);
  // Answers with the number of keys in the range (its part of DBSIZE), once all earlier writes are applied.
  ReplyDelivery count_keys(const CommandCall& call, RespWriter& reply);
  // Answers a kKeyMoveReadCommand from the applied rows.
  ReplyDelivery read_for_key_move(const CommandCall& call, RespWriter& reply);
  // Adds the unanswered commands to `left`, so that the next leader runs them.
  void end(ReplyGate::Leftovers& left);

 private:
  const Context leader_;
  const Lifetime& life_;
  // The commands that wait for the tablet to count its keys or to read rows, by their order of arrival.
  std::map<uint64_t, OwnedCommand> waiting_;
};

bool counts_keys(const CommandCall& call);  // Whether the tablet answers the call with its number of keys.

}  // namespace cairn::server
