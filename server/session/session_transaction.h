// MULTI, EXEC, DISCARD and WATCH work on the Transaction of a client (docs/design/transactions.md#watch).
#pragma once

#include "server/session/sender.h"

namespace cairn::server {

// Queues commands between MULTI and EXEC, and sends them to their range as one command. CAIRN.ONCE and the writes of
// imports and restores travel in the same form.
class TransactionCommands {
 public:
  TransactionCommands(ClientState& client, CommandSink& sink, CommandSender& sender, ReplyQueue& replies,
                      CommandAccounting& accounts, size_t bytes_max)
      : client_(client), sink_(sink), sender_(sender), replies_(replies), accounts_(accounts), bytes_max_(bytes_max) {}

  static bool takes(const CommandSpec& spec) { return spec.session >= SessionCommand::kMulti; }
  void execute(const CommandSpec& spec, Argv argv);
  void queue(const Invocation& command);
  // `sent` is the CAIRN.ONCE, and `command` is what follows its token.
  void run_once(const Invocation& sent, const Invocation& command);
  // Runs CAIRN.IMPORT. APPLY and FLUSH go to the ranges; the connection answers the other forms itself.
  void run_import(const Invocation& command);
  // Sends a single write of an import's or restore's own session, so that the range first checks that the keyspace is
  // still assigned to that import (ClientState::import).
  void send_fenced(const Invocation& command);

 private:
  void watch(const CommandSpec& spec, Argv argv);
  void exec(const CommandSpec& spec, const Invocation* once = nullptr);
  void apply_imported(const Invocation& sent);
  void queue_as_script(const Invocation& command);
  bool join_all_keys(const CommandSpec& spec);
  bool too_much(Argv argv);
  bool concerns_databases(const CommandSpec& spec, Argv argv);
  std::optional<KeyPlace> join(const CommandSpec& spec, Argv argv);
  void hand_over_halves(const CommandSpec& spec, Argv argv, KeyPlace place);
  void answer_status(std::string_view text);

  ClientState& client_;
  CommandSink& sink_;
  CommandSender& sender_;
  ReplyQueue& replies_;
  CommandAccounting& accounts_;
  const size_t bytes_max_;
};

}  // namespace cairn::server
