// Subcommands that need the rows of a range: they become commands of their own, which run on the range's leader.
#include "server/commands/inner_commands.h"
#include "server/commands/keys.h"
#include "server/commands/scripting/keyless_commands.h"
#include "server/resp/number.h"
#include "server/session/sender.h"
#include "server/session/shared/wording.h"

namespace cairn::server {

// CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT of a standalone server are refused like every CLUSTER command.
bool runs_in_range(const Invocation& command, const ClientState& client, CommandSink& sink) {
  return (command.flags() & kInRange) != 0 &&
         (key_positions(*command.subcommand).any() || !sees_standalone(client, sink));
}

void send_subcommand(const Invocation& command, CommandSender& sender, ReplyQueue& replies) {
  const Argv argv = command.argv;
  const auto answer_error = [&](std::string_view text) { sender.answer_error(text); };
  const auto run = [&](const CommandSpec& inner, Argv inner_argv, KeyPlace place) {
    sender.hand_over(inner, inner_argv, place, replies.open(0), {command});
  };
  if (key_positions(*command.subcommand).any()) {  // MEMORY USAGE
    if (const std::string_view error = memory_usage_error(argv); !error.empty()) return answer_error(error);
    const std::string_view inner[] = {kMemoryUsageCommand.name, argv[2]};
    return run(kMemoryUsageCommand, inner, sender.places().of(argv[2]));
  }
  const bool count = argv.size() == 3;
  int64_t slot = 0, keys = 0;
  if (!parse_integer(argv[2], slot) || (!count && !parse_integer(argv[3], keys))) return answer_error(kNotAnInteger);
  if (slot < 0 || slot >= sharding::kSlots || keys < 0) {
    return answer_error(count ? "ERR Invalid slot" : "ERR Invalid slot or number of keys");
  }
  const std::string_view inner[] = {kSlotKeysCommand.name, count ? std::string_view() : argv[3]};
  const KeyspaceId keyspace = sender.places().selection().keyspace;
  if (is_ordered(keyspace)) return answer_error("ERR an ordered keyspace has no slots");
  run(kSlotKeysCommand, inner, {keyspace, static_cast<uint16_t>(slot)});
}

}  // namespace cairn::server
