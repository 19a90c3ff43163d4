// What a blocking command waits for. Its evaluator never waits: it answers nil, as it does inside MULTI.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/commands/command.h"
#include "server/commands/rows/row_format.h"

namespace cairn::server {

struct Wait {
  Argv keys;
  ValueType type = ValueType::kList;
  std::optional<std::string_view> group;  // The consumer group, if the command is XREADGROUP.
  uint64_t timeout_ms = 0;                // 0: the command waits for ever.
  std::optional<uint64_t> claim_idle_ms;  // The argument of XREADGROUP's option CLAIM.

  // Pending entries become claimable without any change of their key, so the client's node looks again this often.
  // Returns nothing for a command that only a change can serve.
  std::optional<Duration> recheck_interval() const;
  // Whether serving the command consumes an element. XREAD does not, so all its waiting clients get a new entry.
  bool takes() const { return type != ValueType::kStream || group; }
  // Clients with the same key and the same line compete for the same elements. It is empty unless takes().
  std::string line(uint8_t database) const;
};

// Returns nothing if the command does not block, or if its evaluator will answer an error.
std::optional<Wait> parse_blocking_wait(const CommandSpec& spec, Argv argv);
// Returns the words of a blocking command, narrowed to one of the keys that it waits for.
std::vector<std::string_view> narrow_command_to_key(const CommandSpec& spec, Argv argv, const Wait& wait, size_t key);

// Both parsers return the error, or nothing.
std::string_view parse_timeout_seconds(std::string_view text, uint64_t& ms);
std::string_view parse_timeout_ms(std::string_view text, uint64_t& ms);

}  // namespace cairn::server
