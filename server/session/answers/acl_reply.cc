// ACL and LOLWUT as far as there is something to say: one user, who may do everything.
#include "base/version.h"
#include "server/commands/info/command_info.h"
#include "server/session/own_commands.h"
#include "server/session/parts/wording.h"

namespace cairn::server {
namespace {

void answer_user(std::string_view name, bool password, RespWriter& reply) {
  if (name != kDefaultUser) return reply.null();
  reply.map(6);
  reply.bulk("flags");
  reply.set(password ? 1 : 2);
  reply.bulk("on");
  if (!password) reply.bulk("nopass");
  reply.bulk("passwords");
  reply.array(0);
  for (const std::string_view word : {"commands", "+@all", "keys", "~*", "channels", "&*", "selectors"})
    reply.bulk(word);
  reply.array(0);
}

void answer_dry_run(std::string_view user, Argv command, RespWriter& reply) {
  if (user != kDefaultUser) return reply.error(quoted_error("ERR User '", user, "' not found"));
  const Invocation asked = look_up(command);
  if (!asked.known()) return reply.error(quoted_error("ERR Command '", command[0], "' not found"));
  asked.has_arity() ? reply.ok() : reply.error(wrong_arity_text(asked));
}

}  // namespace

void answer_acl(const OwnCall& call) {
  const bool password = !call.sink.requirepass().empty();
  if (call.subcommand_name() == "WHOAMI") return call.reply.bulk("default");
  if (call.subcommand_name() == "GETUSER") return answer_user(call.argv[2], password, call.reply);
  if (call.subcommand_name() == "DRYRUN") return answer_dry_run(call.argv[2], call.argv.subspan(3), call.reply);
  if (call.subcommand_name() == "USERS") {
    call.reply.array(1);
    return call.reply.bulk("default");
  }
  if (call.subcommand_name() ==
      "LIST") {  // the password's hash stays here: one administrator's password is everybody's
    call.reply.array(1);
    return call.reply.bulk(password ? "user default on #(set) ~* &* +@all" : "user default on nopass ~* &* +@all");
  }
  if (call.argv.size() > 3) return call.reply.error(odd_arguments("ACL", call.argv[1]));  // CAT
  if (call.argv.size() == 2) {
    const auto categories = acl_categories();
    call.reply.array(categories.size());
    for (const std::string_view category : categories) call.reply.bulk(category);
    return;
  }
  const auto names = commands_of_category(call.argv[2]);
  if (!names) return call.reply.error(quoted_error("ERR Unknown category '", call.argv[2]));
  call.reply.array(names->size());
  for (const std::string& name : *names) call.reply.bulk(name);
}

// A pile of stones, drawn from the node's id: every node has one of its own.
void answer_lolwut(const OwnCall& call) {
  const Topology topology = call.sink.topology();
  const auto self = std::ranges::find(topology.nodes, topology.self, &TopologyNode::id);
  const std::string run_id = self != topology.nodes.end() ? self->hex_id : "";
  uint64_t state = 0x9E3779B97F4A7C15ull;
  for (const char c : run_id) state = (state ^ static_cast<uint8_t>(c)) * 0x100000001B3ull;
  const auto next = [&](size_t below) {
    state = state * 6364136223846793005ull + 1442695040888963407ull;
    return static_cast<size_t>(state >> 33) % below;
  };
  constexpr size_t kWidth = 34;
  std::string text;
  size_t width = 2 + next(3);
  for (size_t layer = 0; layer < 6; ++layer) {
    const size_t left = (kWidth - width) / 2 + next(3) - 1;
    text += std::string(left, ' ') + "." + std::string(width, '-') + ".\n";
    text += std::string(left, ' ') + "'" + std::string(width, next(3) == 0 ? '~' : '_') + "'\n";
    width = std::min(kWidth - 4, width + 2 + next(4));
  }
  call.reply.verbatim(text + "\nCairn ver. " + std::string(kVersion) + "\n");
}

}  // namespace cairn::server
