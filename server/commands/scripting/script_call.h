// A script on its way to the leader of its range (docs/internals/decisions/scripts.md). It carries its text, so no
// leader can lack that, and no second attempt can overtake other commands of the connection.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/commands/command.h"
#include "server/lua/vm/engine.h"

namespace cairn::server {

inline constexpr Duration kScriptTimeMax = 60 * kSecond;
inline constexpr std::string_view kScriptKilled =
    "-ERR Script killed by user with SCRIPT KILL; nothing was changed\r\n";
inline constexpr std::string_view kScriptTimedOut =
    "-ERR the script has run for more than 60 s and was ended; nothing was changed\r\n";

struct ScriptCall {
  enum Option : uint8_t {
    kOnlyReads = 1,
    kAnySlot = 2,      // the range has all keys
    kUnplaced = 4,     // it names no key: the first one that it uses decides the slot
    kFailed = 8,       // the text is an error to answer; for a place in a transaction
    kConfined = 16,    // its client has selected another keyspace: it may use only keys with one of `prefixes`
    kMayLeave = 32,    // at a key of another slot it answers kLeavesSlot
    kRestricted = 64,  // it has `rights`
  };
  uint8_t options = 0;
  lua::Program program;
  std::string_view prefixes = {};  // each behind its length
  Argv keys = {}, arguments = {};
  // The rights of the calling user, if that user is restricted.
  struct Rights {
    std::string_view user = {}, selectors = {};  // as acl::encode_selectors() writes them
    uint64_t session = 0;
  };
  Rights rights = {};

  bool may_use(std::string_view key) const;
  uint64_t identity() const;  // Identifies the call's program. Calls with a {tag} have an identity of their own.

  // The words of the commands below: name, header, text, the number of keys, the keys, the arguments.
  std::string header() const;
  static std::optional<ScriptCall> parse(Argv argv);
};

extern const CommandSpec kScriptCommand;
extern const CommandSpec kScriptDeletingCommand;  // `allow-oom`: it runs on a full disk too
extern const CommandSpec kScriptReadingCommand;

// The reply to an unplaced script that has to run elsewhere begins so. The slot follows.
inline constexpr std::string_view kRunsInSlot = "-\x01SLOT ";

// For the leader of a range: ends its long scripts. Reply: their number.
extern const CommandSpec kKillScriptsCommand;

}  // namespace cairn::server
