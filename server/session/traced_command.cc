#include "server/session/traced_command.h"

#include <utility>

#include "base/assert.h"
#include "server/call/trace/tracer.h"
#include "server/commands/trace.h"
#include "server/resp/reply_parser.h"
#include "server/session/hub.h"
#include "server/session/sender.h"

namespace cairn::server {

std::string_view untraceable_command_error(const Invocation& trace, const ClientState& client, CommandSink& sink) {
  if (sink.hub().tracer == nullptr || !sink.is_member()) return "ERR this node cannot trace commands yet";
  const CommandSpec* next = behind_prefix(trace).spec;
  const Invocation command = without_prefixes(trace);
  const CommandSpec* inner = command.spec;
  const bool is_exec = inner != nullptr && inner->session == SessionCommand::kExec;
  if ((next != nullptr && is_trace(*next)) || (client.transaction.open() && !is_exec)) return kMisplacedTrace;
  const bool on_key = command.subcommand != nullptr && runs_in_range(command, client, sink);
  if (inner != nullptr && inner->place == CommandPlace::kConnection && !is_exec && !on_key)
    return "ERR CAIRN.TRACE takes a command on keys, a script, a message or EXEC";
  return {};
}

std::string_view TracedCommand::begin_trace_and_capture_output() {
  CAIRN_ASSERT(id_ == 0 && replies_.empty());
  id_ = hub_.tracer->begin_trace(client_.id);
  if (id_ == 0) return "BUSY this node traces 32 commands already; the command was not applied";
  static_assert(Tracer::kOpenTracesMax == 32);
  dispatching_ = true;
  first_held_ = replies_.oldest();
  output_ = replies_.exchange_output(&held_);
  return {};
}

void TracedCommand::mark_dispatched() {
  dispatching_ = false;
  end_if_answered();
}

void TracedCommand::end_if_answered() {
  if (id_ == 0 || dispatching_ || !replies_.empty()) return;
  const TraceId trace = std::exchange(id_, 0);
  replies_.exchange_output(output_);
  std::string reply = std::exchange(held_, {});
  size_t length = 0;
  if (reply.starts_with('>') || reply_length(reply, length) != ReplyState::kComplete) {  // CLIENT REPLY has muted it.
    hub_.tracer->cancel(trace);
    return replies_.append_behind(reply);
  }
  const uint64_t sequence = replies_.open(reply.size());
  end_of_held_ = sequence + 1;
  if (length < reply.size()) replies_.append_behind(sequence, std::string_view(reply).substr(length));
  reply.resize(length);
  hub_.tracer->collect_trace_and_reply(
      trace, std::move(reply), client_.proto,
      [&hub = hub_, id = client_.id, sequence](std::string_view text) { hub.deliver(id, sequence, text); });
}

}  // namespace cairn::server
