// The commands that a connection answers by itself: one function for each.
#pragma once

#include <span>
#include <string_view>

#include "server/call/command_sink.h"
#include "server/commands/command.h"
#include "server/session/connection/client_state.h"
#include "server/session/hub.h"

namespace cairn::server {

class Session;

// The reply of a command that has to ask other nodes.
struct LateAnswer {
  std::function<void(ReplyDone)> start;  // Starts the asking. It is null if the command has its reply at once.
  bool alone = true;                     // Whether later commands of the connection wait for this reply.
};

// What the function of such a command works with. The command's name, subcommand and number of arguments have been
// checked.
struct ConnectionCall {
  const Session& session;
  ClientState& client;
  const WrittenSlots& written;
  CommandSink& sink;
  SessionHub& hub;
  CommandStats* stats;  // Null if nobody counts.
  const CommandSpec& spec;
  const SubcommandSpec* subcommand;  // Null if the command has no subcommand.
  Argv argv;
  RespWriter& reply;
  LateAnswer* late;  // Null inside a transaction.

  // A transaction cannot wait. Inside one, answer_later() refuses the command, and answer_after_peers_acknowledge()
  // answers at once.
  void answer_later(std::function<void(ReplyDone)> start) const;
  // Answers with `text` once the reachable nodes have received what this node has sent them (Peers::await_peer_acks()).
  void answer_after_peers_acknowledge(std::string text, bool blocks_pipeline) const;

  // Whether the reply is to cover the whole cluster. A plain client sees the cluster as one server. A cluster client
  // adds up what the nodes say, so each node tells only its share.
  bool sees_all_nodes() const;

  std::string_view subcommand_name() const { return subcommand == nullptr ? std::string_view{} : subcommand->name; }
};
using AnswerFn = void (*)(const ConnectionCall&);

struct ConnectionCommand {
  std::string_view name;  // "PING", "CLIENT KILL"; "MEMORY" stands for all its subcommands that have no entry
  AnswerFn answer;
};

// Each family of commands has a table, in the file that is named beside it.
std::span<const ConnectionCommand> connection_command_handlers();    // connection_commands.cc
std::span<const ConnectionCommand> client_answers();                 // client_commands.cc
std::span<const ConnectionCommand> cluster_answers();                // cluster_reply.cc
std::span<const ConnectionCommand> config_answers();                 // config_commands.cc
std::span<const ConnectionCommand> export_command_handlers();        // export_commands.cc
std::span<const ConnectionCommand> node_answers();                   // node_commands.cc
std::span<const ConnectionCommand> subscription_command_handlers();  // subscription_commands.cc
std::span<const ConnectionCommand> tracking_command_handlers();      // tracking_commands.cc
std::span<const ConnectionCommand> script_command_handlers();        // script_commands.cc
std::span<const ConnectionCommand> acl_command_handlers();           // user_commands.cc

// The table of node_answers() uses these functions, each from a file answers/*_reply.cc.
void answer_hot_keys(const ConnectionCall& call);
void answer_import(const ConnectionCall& call);
void answer_latency(const ConnectionCall& call);
void answer_lolwut(const ConnectionCall& call);
void answer_memory(const ConnectionCall& call);
void answer_sentinel(const ConnectionCall& call);
void answer_slowlog(const ConnectionCall& call);
// These two answer INFO and ROLE on the Sentinel port.
void answer_sentinel_info(const ConnectionCall& call);
void answer_sentinel_role(const ConnectionCall& call);
uint64_t info_number(const InfoSections& sections, std::string_view name);  // Returns 0 if INFO has no such field.

// Runs the words of CLIENT LIST, KILL or UNBLOCK for another node. Returns the lines, or the number of connections.
std::string answer_for_peer(SessionHub& hub, std::string_view words, Instant now);

// Returns false if it has written an error into the reply.
bool set_client_name(const ConnectionCall& call, std::string_view name);

// Returns null if the connection does not answer this command by itself.
AnswerFn find_command_handler(const CommandSpec& spec, const SubcommandSpec* subcommand);

}  // namespace cairn::server
