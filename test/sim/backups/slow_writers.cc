#include "test/sim/backups/slow_writers.h"

#include <fmt/format.h>

namespace cairn::sim::backups {
namespace {
// The first loop is too much work for the range loop, so the script moves to a thread of its own.
constexpr std::string_view kSlowScript =
    "for i = 1, 340000 do end for _, key in ipairs(KEYS) do redis.call('SET', key, 'paid') end return 1";
// Some scripts end before the fence is raised, some before the cut behind it, and some after that.
constexpr uint64_t kScriptMsMax = 600;
}  // namespace

SlowWriters::SlowWriters(Cluster& cluster, uint32_t database) : cluster_(cluster) {
  Random& random = cluster.world().random;
  for (const auto& machine : cluster.machines()) machine->script_time = random.between(1, kScriptMsMax) * kMillisecond;
  start(database, {"slow:alone"}, false);
  start(database, {"slow:in a transaction"}, true);
  start(database, {"slow:a", "slow:b", "slow:c"}, false);
  cluster.run_for(random.between(1, 50) * kMillisecond);
}

void SlowWriters::start(uint32_t database, const Words& keys, bool in_transaction) {
  Writer& writer = writers_.emplace_back(cluster_, cluster_.any_running(cluster_.world().random));
  writer.connection.require({"SELECT", std::to_string(database)});
  Words script{"EVAL", std::string(kSlowScript), std::to_string(keys.size())};
  script.insert(script.end(), keys.begin(), keys.end());
  std::vector<Words> commands{script};
  if (in_transaction) commands = {{"MULTI"}, script, {"EXEC"}};
  writer.connection.send(commands);
  writer.keys = keys;
  writer.replies = commands.size();
}

std::set<std::string> SlowWriters::finish() {
  std::set<std::string> written;
  for (Writer& writer : writers_) {
    Reply reply;
    for (; writer.replies > 0; --writer.replies) reply = writer.connection.receive();
    const std::string text = to_text(reply);
    if (text.contains("READONLY")) continue;
    if (reply.error() || text.contains("ERR"))
      throw Violation(fmt::format("the write of {} is answered: {}", writer.keys.front(), text));
    written.insert(writer.keys.begin(), writer.keys.end());
  }
  for (const auto& machine : cluster_.machines()) machine->script_time = 0;
  return written;
}

}  // namespace cairn::sim::backups
