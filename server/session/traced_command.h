// The command of a connection that runs behind CAIRN.TRACE. Its reply is held back until its steps are collected.
#pragma once

#include <string>

#include "base/trace_id.h"
#include "server/call/command_sink.h"
#include "server/session/buffers/reply_queue.h"
#include "server/session/connection/client_state.h"

namespace cairn::server {

inline constexpr std::string_view kMisplacedTrace =
    "ERR CAIRN.TRACE stands once, before all other prefixes; in a transaction only before EXEC";

// Returns the error for a CAIRN.TRACE that cannot trace its command, or nothing. Requires: is_prefix(trace).
std::string_view untraceable_command_error(const Invocation& trace, const ClientState& client, CommandSink& sink);

// Invariant: a traced command runs alone. So all that the ReplyQueue gives out meanwhile is its reply, and pushes that
// follow this reply.
// Thread safety: none; part of its session.
class TracedCommand {
 public:
  TracedCommand(const ClientState& client, SessionHub& hub, ReplyQueue& replies)
      : client_(client), hub_(hub), replies_(replies) {}

  TraceId id() const { return id_; }  // Returns 0 unless a traced command waits for its reply.
  // Returns an error if the node traces too much already. Requires: the ReplyQueue is empty.
  std::string_view begin_trace_and_capture_output();
  void mark_dispatched();  // The session has sent the command on its way, or has answered it.
  void end_if_answered();  // Call this whenever a reply may have become complete.
  // Whether the reply of `sequence` has left the ReplyQueue, but still waits inside the reply of CAIRN.TRACE.
  bool holds(uint64_t sequence) const { return sequence >= first_held_ && replies_.oldest() < end_of_held_; }

 private:
  const ClientState& client_;
  SessionHub& hub_;
  ReplyQueue& replies_;
  TraceId id_ = 0;
  bool dispatching_ = false;
  std::string held_;
  uint64_t first_held_ = 0, end_of_held_ = 0;  // The sequences of the command and of the reply of CAIRN.TRACE.
  std::string* output_ = nullptr;              // The output of the ReplyQueue, while `held_` stands in for it.
};

}  // namespace cairn::server
