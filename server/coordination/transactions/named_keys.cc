#include "server/coordination/transactions/named_keys.h"

#include <algorithm>
#include <array>
#include <map>

#include "server/commands/keys.h"

namespace cairn::server {
namespace {
bool only_adds_elements(const CommandCall& call) {
  static constexpr std::array<std::string_view, 4> kNames{"LPUSH", "RPUSH", "ZADD", "ZINCRBY"};
  if (call.spec->name == "XADD") return call.argv[2] == "*";  // Its options for trimming stand before the id.
  return std::ranges::find(kNames, call.spec->name) != kNames.end();
}
}  // namespace

std::vector<std::string_view> named_keys_of(std::span<const OwnedCommand> commands) {
  std::vector<std::string_view> keys, argv;
  for (const OwnedCommand& command : commands) {
    const CommandCall call = command.call(argv);
    for_each_key(*call.spec, call.argv, [&](std::string_view key) { keys.push_back(key); });
  }
  return keys;
}

bool would_pass_blocked_clients(std::span<const OwnedCommand> commands, const KeyNames& awaited_keys) {
  std::map<std::string_view, const OwnedCommand*> first_writers;
  std::vector<std::string_view> argv;
  bool passes = false;
  for (const OwnedCommand& command : commands) {
    const CommandCall call = command.call(argv);
    for_each_key(*call.spec, call.argv, [&](std::string_view key) {
      if (!awaited_keys.contains(key)) return;
      if ((call.spec->flags & kWrite) != 0) first_writers.try_emplace(key, &command);
      const auto writer = first_writers.find(key);
      passes = passes || (writer != first_writers.end() && writer->second != &command && !only_adds_elements(call));
    });
  }
  return passes;
}

}  // namespace cairn::server
