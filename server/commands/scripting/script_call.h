// A script on its way to the leader of its range (docs/design/commands.md#scripts). It carries its text, so no
// leader can lack that, and no second attempt can overtake other commands of the connection.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/commands/command.h"
#include "server/commands/scripting/script_reads.h"
#include "server/lua/vm/engine.h"

namespace cairn::server {

inline constexpr Duration kScriptTimeMax = 60 * kSecond;
inline constexpr std::string_view kScriptKilled =
    "-ERR Script killed by user with SCRIPT KILL; nothing was changed\r\n";
inline constexpr std::string_view kScriptTimedOut =
    "-ERR the script has run for more than 60 s and was ended; nothing was changed\r\n";

struct ScriptCall {
  enum Option : uint8_t {
    kOnlyReads = 1,  // The script may not write.
    kAnySlot = 2,    // The range has all keys of the keyspace.
    kUnplaced = 4,   // The script names no key, so the first one that it uses decides the slot.
    kFailed = 8,     // The text is an error to answer. It keeps the script's place in a transaction.
    // The client has selected another keyspace, so the script may use only keys with one of `prefixes`.
    kConfined = 16,
    kMayLeave = 32,    // At a key of another slot, the script answers kLeavesSlot.
    kRestricted = 64,  // The script has only the `rights` of its user.
    // There is no program. The arguments are one command of a transaction, which runs as if a script had called it.
    kSingleCommand = 128,
  };
  uint8_t options = 0;
  lua::Program program;
  std::string_view prefixes = {};  // The allowed key prefixes, each preceded by its length.
  Argv keys = {}, arguments = {};
  // The rights of the calling user, if that user is restricted.
  struct Rights {
    std::string_view user = {}, selectors = {};  // `selectors` is written by acl::encode_selectors().
    uint64_t session = 0;
  };
  Rights rights = {};
  // Set if the caller caches the result (CLIENT TRACKING). The script then reports the keys that it reads.
  std::optional<TrackedCall> tracked = {};
  bool allows_oom = false;  // The script has the flag `allow-oom`. The name of its command tells that.
  // The script runs in database 0, which has prefix rules. With kMayLeave, it answers kLeavesSlot at a key of another
  // keyspace too.
  bool follows_rules = false;

  bool is_key_in_allowed_prefixes(std::string_view key) const;
  // Identifies the call's program. Calls with a {tag} have an identity of their own.
  uint64_t program_identity_hash() const;

  // The words of the commands below: name, header, text, the number of keys, the keys, the arguments.
  static constexpr size_t kTextAt = 2;
  std::string header() const;
  static std::optional<ScriptCall> parse(Argv argv);
};

extern const CommandSpec kScriptCommand;
extern const CommandSpec kScriptDeletingCommand;  // For scripts with `allow-oom`, which run on a full disk too.
extern const CommandSpec kScriptReadingCommand;
bool is_internal_script_command(std::string_view name);  // Whether `name` is that of one of these three.

// A script without keys that has to run in another range gets a reply with this prefix, and then the slot.
inline constexpr std::string_view kRunsInSlot = "-\x01SLOT ";

// Ends the long scripts in the leader of a range. The reply is their number.
extern const CommandSpec kKillScriptsCommand;

}  // namespace cairn::server
