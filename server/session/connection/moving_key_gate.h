// Keeps a connection in step with a key move: it finds the commands that have to wait for the switch, and afterwards
// routes what the connection has selected, watched and queued again (docs/design/key-moves.md#the-pause).
#pragma once

#include <functional>

#include "server/session/buffers/reply_queue.h"
#include "server/session/connection/client_state.h"

namespace cairn::server {

// Thread safety: none; part of its session.
class MovingKeyGate {
 public:
  MovingKeyGate(ClientState& client, const ReplyQueue& replies, const KeyspaceChoices& choices)
      : client_(client), replies_(replies), choices_(choices) {}

  // False: the next command needs none of the other functions.
  bool is_needed() const { return choices_.moving || client_.known_switches != choices_.switches; }
  // If keys have moved since the last call, the commands of an open transaction are passed to `queue` once more.
  void follow_switches(const std::function<void(const Invocation&)>& queue);
  // Whether the command uses keys that move. Requires: it has its arity.
  bool concerns(const Invocation& command) const;
  // Returns an error if the command names a key that the selected keyspace has given up. Requires: it has its arity.
  std::string refusal_of_given_up_key(const Invocation& command) const;
  // Whether the selected number may have left its keyspace, so that the node must know that its metadata are current.
  bool needs_current_number() const;
  void note_admitted(bool is_concerned);
  // Whether an admitted command that may use such keys has no reply yet. `has_held`: one has yet to be sent.
  bool has_unanswered(bool has_held) const;

 private:
  bool is_moving(const Selection& selected, std::string_view key) const;
  bool uses_moving_key(const Selection& selected, const Invocation& command) const;
  bool transaction_uses_moving_key() const;
  void watch_again(const Transaction& before);

  ClientState& client_;
  const ReplyQueue& replies_;
  const KeyspaceChoices& choices_;
  // During the move with the serial number `noted_move_`, no reply after `last_sequence_` concerns its keys.
  uint64_t noted_move_ = 0, last_sequence_ = 0;
};

}  // namespace cairn::server
