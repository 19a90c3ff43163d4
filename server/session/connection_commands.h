// The commands that a connection answers by itself: one function for each.
#pragma once

#include <span>
#include <string_view>

#include "server/call/command_sink.h"
#include "server/commands/command.h"
#include "server/session/hub.h"
#include "server/session/parts/client_state.h"

namespace cairn::server {

class Session;

// The reply of a command that has to ask other nodes.
struct LateAnswer {
  std::function<void(ReplyDone)> start;  // null: there is none
  bool alone = true;                     // later commands of the connection wait for it
};

// One such command. Its name, its subcommand and the number of its arguments are right.
struct ConnectionCall {
  const Session& session;
  ClientState& client;
  const WrittenSlots& written;
  CommandSink& sink;
  SessionHub& hub;
  CommandStats* stats;  // may be null
  const CommandSpec& spec;
  const SubcommandSpec* subcommand;  // null: it has none
  Argv argv;
  RespWriter& reply;
  LateAnswer* late;  // null inside a transaction

  // A transaction cannot wait: there the first refuses the command, and the second answers at once.
  void answer_later(std::function<void(ReplyDone)> start) const;
  void answer_when_heard(std::string text, bool alone) const;  // see Peers::when_heard()

  // A plain client sees the cluster as one server. A cluster client adds up what the nodes say, so each tells its
  // share.
  bool sees_all_nodes() const;

  std::string_view subcommand_name() const { return subcommand == nullptr ? std::string_view{} : subcommand->name; }
};
using AnswerFn = void (*)(const ConnectionCall&);

struct ConnectionCommand {
  std::string_view name;  // "PING", "CLIENT KILL"; "MEMORY" stands for all its subcommands that have no entry
  AnswerFn answer;
};

// A table for each family.
std::span<const ConnectionCommand> connection_answers();    // connection_commands.cc
std::span<const ConnectionCommand> client_answers();        // client_commands.cc
std::span<const ConnectionCommand> cluster_answers();       // cluster_reply.cc
std::span<const ConnectionCommand> config_answers();        // config_commands.cc
std::span<const ConnectionCommand> export_answers();        // export_commands.cc
std::span<const ConnectionCommand> node_answers();          // node_commands.cc
std::span<const ConnectionCommand> subscription_answers();  // subscription_commands.cc
std::span<const ConnectionCommand> tracking_answers();      // tracking_commands.cc
std::span<const ConnectionCommand> script_answers();        // script_commands.cc
std::span<const ConnectionCommand> user_answers();          // user_commands.cc

// The node's table has these from the files *_reply.cc.
void answer_import(const ConnectionCall& call);
void answer_latency(const ConnectionCall& call);
void answer_lolwut(const ConnectionCall& call);
void answer_memory(const ConnectionCall& call);
void answer_slowlog(const ConnectionCall& call);
uint64_t info_number(const InfoSections& sections, std::string_view name);  // 0: there is no such field

// Runs the words of CLIENT LIST or CLIENT KILL for another node. Returns the lines, or the number of closed
// connections.
std::string answer_for_peer(SessionHub& hub, std::string_view words, Instant now);

// False: an error was written.
bool set_client_name(const ConnectionCall& call, std::string_view name);

// Null: the connection does not answer it by itself.
AnswerFn find_answer(const CommandSpec& spec, const SubcommandSpec* subcommand);

}  // namespace cairn::server
