// Starts the commands of a connection that have passed admission, and answers those that have not.
#pragma once

#include "server/session/command_admission.h"
#include "server/session/scatter_gather.h"

namespace cairn::server {

// Asks CommandAdmission about each command, and acts on the verdict. An admitted command is queued if a MULTI is open.
// Otherwise it is counted, shown to MONITOR, and passed to the part of the session that runs commands of its kind.
// A command on keys then passes CommandRouter::admit_queue_or_refuse(), RangeRouter::route_client_command() and, on the
// leader of its range, CommandRunner::execute(). Invariant: no command starts without the verdict kRun. Thread safety:
// none; part of its session.
class CommandDispatcher {
 public:
  // `stats` may be null.
  CommandDispatcher(ClientState& client, CommandSink& sink, CommandStats* stats, const RequestParser& parser,
                    const InputBuffer& input, CommandAccounting& accounts, ReplyQueue& replies, CommandSender& sender,
                    ScatterGather& scatter, TransactionCommands& transactions, CommandAdmission& admission)
      : client_(client),
        sink_(sink),
        hub_(sink.hub()),
        stats_(stats),
        parser_(parser),
        input_(input),
        accounts_(accounts),
        replies_(replies),
        sender_(sender),
        scatter_(scatter),
        transactions_(transactions),
        admission_(admission) {}

  // Handles the command that the parser has just read. Returns false if it must wait; it then stays in the input.
  bool handle(const Invocation& parsed, size_t input_bytes);
  // Handles the command that the Barrier has held until all earlier replies had come. Returns false if it must wait.
  bool handle_held();
  // Queues a command again that another session has answered with QUEUED, without a second reply.
  void queue_again(const Invocation& queued);
  // Ends the blocking command of this connection as if it had timed out, and every later one too.
  void stop_blocking();

  // Returns the field `cmd` of CLIENT LIST.
  std::string last_command_name() const;

 private:
  using Verdict = CommandAdmission::Verdict;

  void run_or_refuse(const IncomingCommand& incoming, Verdict verdict);
  void reply_with_admission_error(const Invocation& command);
  void run_admitted_command(const IncomingCommand& incoming);
  void dispatch_with_accounting(const Invocation& command);
  void route_by_command_kind(const Invocation& command);

  ClientState& client_;
  CommandSink& sink_;
  SessionHub& hub_;
  CommandStats* const stats_;
  const RequestParser& parser_;
  const InputBuffer& input_;
  CommandAccounting& accounts_;
  ReplyQueue& replies_;
  CommandSender& sender_;
  ScatterGather& scatter_;
  TransactionCommands& transactions_;
  CommandAdmission& admission_;
  bool may_block_ = true;
  const CommandSpec* last_command_ = nullptr;
  const SubcommandSpec* last_subcommand_ = nullptr;
};

}  // namespace cairn::server
