// What the size limit of a keyspace means for commands: which of them a full keyspace refuses, and the one that evicts.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/commands/command.h"

namespace cairn::server {

inline constexpr std::string_view kOutOfMemory = "OOM command not allowed when used memory > 'maxmemory'.";

// Whether a full keyspace refuses the command. A script or an EXEC is never refused here, because it judges the
// commands that it holds. Neither is the upkeep of indexes, whose rows have no weight.
bool takes_room(const CommandSpec& spec, Argv argv);

inline constexpr std::string_view kValueAboveLimit =
    "OOM the value is larger than 'maxmemory', and would be evicted with all other keys; nothing was changed";

// Whether a value of this size cannot stay in its keyspace. An import evicts nothing, so it takes any value.
inline bool is_above_limit(const RowView& rows, uint64_t value_bytes) {
  return rows.cache.evicts_above_bytes != 0 && value_bytes > rows.cache.evicts_above_bytes && rows.import == 0;
}
// Whether the arguments of a client's command bring such a value.
bool has_value_above_size_limit(const RowView& rows, const CommandSpec& spec, Argv argv);

// Deletes keys, in their order, until enough bytes are freed. The leader of a range sends it to itself, with the id in
// the keys' rows as its keyspace. Its words are its name, an EvictionRequest and the keys. Its reply is an Evicted.
extern const CommandSpec kEvictCommand;

struct EvictionRequest {
  uint64_t bytes = 0;
  bool only_expiring = false;  // A key that has lost its expiry since it was chosen stays.
  std::string encode() const;
};

struct Evicted {
  uint64_t keys = 0;
  uint64_t bytes = 0;  // For a key of many rows this is an estimate.
  static std::optional<Evicted> decode(std::string_view bytes);
};

}  // namespace cairn::server
