#include <vector>

#include "server/commands/info/command_info.h"
#include "server/resp/number.h"
#include "server/session/connection_commands.h"
#include "server/session/shared/wording.h"

namespace cairn::server {
namespace {

void write_entry(const SlowLog::Entry& entry, RespWriter& reply) {
  reply.array(6);
  reply.integer(static_cast<int64_t>(entry.id));
  reply.integer(static_cast<int64_t>(entry.second));
  reply.integer(static_cast<int64_t>(entry.us));
  const auto arguments = unpack_arguments(entry.arguments);
  reply.array(arguments.size());
  for (const std::string_view argument : arguments) reply.bulk(argument);
  reply.bulk(entry.client);
  reply.bulk(entry.name);
}

}  // namespace

void answer_slowlog(const ConnectionCall& call) {
  const auto& entries = call.hub.slow_log.entries();
  if (call.subcommand_name() == "LEN") return call.reply.integer(static_cast<int64_t>(entries.size()));
  if (call.subcommand_name() == "RESET") {
    call.hub.slow_log.clear();
    return call.reply.ok();
  }
  if (call.argv.size() > 3) return call.reply.error(odd_arguments("SLOWLOG", call.argv[1]));
  int64_t count = 10;
  if (call.argv.size() == 3 && (!parse_integer(call.argv[2], count) || count < -1)) {
    return call.reply.error("ERR count should be greater than or equal to -1");
  }
  const size_t shown = count < 0 ? entries.size() : std::min(entries.size(), static_cast<size_t>(count));
  call.reply.array(shown);
  for (size_t i = 0; i < shown; ++i) write_entry(entries[i], call.reply);
}

}  // namespace cairn::server
