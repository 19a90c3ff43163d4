#include "server/session/connection_commands.h"

#include <vector>

#include "base/assert.h"
#include "server/commands/info/command_info.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {

// The handler of each command, indexed by its position in command_table() or subcommand_table().
struct Answers {
  std::vector<AnswerFn> of_command = std::vector<AnswerFn>(command_table().size());
  std::vector<AnswerFn> of_subcommand = std::vector<AnswerFn>(subcommand_table().size());

  Answers() {
    for (const auto family : {connection_command_handlers(), client_answers(), cluster_answers(), config_answers(),
                              export_command_handlers(), node_answers(), subscription_command_handlers(),
                              tracking_command_handlers(), script_command_handlers(), acl_command_handlers()}) {
      for (const auto& [name, answer] : family) *place(name) = answer;
    }
  }

  AnswerFn* place(std::string_view name) {
    const size_t blank = name.find(' ');
    const CommandSpec* spec = find_command(name.substr(0, blank));
    CAIRN_ASSERT_MSG(spec != nullptr, "a command with an answer is in the table");
    if (blank == std::string_view::npos) return &of_command[static_cast<size_t>(spec - command_table().data())];
    const SubcommandSpec* subcommand = find_subcommand(spec->name, name.substr(blank + 1));
    CAIRN_ASSERT_MSG(subcommand != nullptr, "a subcommand with an answer is in the table");
    return &of_subcommand[static_cast<size_t>(subcommand - subcommand_table().data())];
  }
};

void help(const ConnectionCall& call) { answer_help(call.spec, call.reply); }

}  // namespace

void ConnectionCall::answer_later(std::function<void(ReplyDone)> start) const {
  if (late != nullptr) {
    late->start = std::move(start);
  } else {
    reply.error("ERR this form of " + std::string(spec.name) +
                " concerns all nodes and cannot be part of a transaction");
  }
}

void ConnectionCall::answer_after_peers_acknowledge(std::string text, bool blocks_pipeline) const {
  if (late == nullptr) return reply.raw(text);
  late->alone = blocks_pipeline;
  late->start = [&peers = *hub.peers, text = std::move(text)](ReplyDone done) mutable {
    peers.await_peer_acks([text = std::move(text), done = std::move(done)] { done(text); });
  };
}

bool ConnectionCall::sees_all_nodes() const {
  return hub.peers != nullptr && sink.is_member() && !session.of_cluster_client();
}

AnswerFn find_command_handler(const CommandSpec& spec, const SubcommandSpec* subcommand) {
  static Answers answers;
  if (subcommand != nullptr) {
    if (subcommand->name == "HELP") return help;
    const AnswerFn answer = answers.of_subcommand[static_cast<size_t>(subcommand - subcommand_table().data())];
    if (answer != nullptr) return answer;
  }
  return answers.of_command[static_cast<size_t>(&spec - command_table().data())];
}

}  // namespace cairn::server
