// The one function that says whether a user may run a command, on every path. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/acl/user.h"

namespace cairn::server::acl {

struct Denial {
  // If several selectors deny a command, the client is told the reason that comes last in this list.
  enum class Reason : uint8_t {
    kCommand,
    kDatabase,
    kKey,
    kChannel,
    kSortPattern,   // A pattern of SORT is denied. `object` is BY or GET.
    kUnknownIndex,  // No right is missing. `object` is the error that the command itself would answer.
    kLogin,         // A login has failed. find_command_acl_denial() never gives this reason.
  };
  Reason reason = Reason::kCommand;
  std::string object;  // What was denied: the name of the command, the key, and so on.
  size_t place = 0;    // The number of keys or channels in front of the denied one.

  std::string client_error_text(std::string_view user) const;
  std::string script_error_text(std::string_view user) const;
  std::string acl_dryrun_text(std::string_view user) const;
  std::string_view reason_name() const;  // The reason as ACL LOG shows it.
};

// What find_command_acl_denial() needs to know beyond a command's words: the databases of its keys, and the indexes.
class AccessContext {
 public:
  explicit AccessContext(uint32_t selected) : selected_(selected) {}
  virtual ~AccessContext() = default;
  uint32_t selected() const { return selected_; }
  // The database to which the prefix rules give the key.
  virtual uint32_t database_of(std::string_view /*key*/) const { return selected_; }
  // Whether the key belongs to database 0 too, because a confirmed prefix rule has taken it from there.
  virtual bool is_also_in_database_zero(std::string_view /*key*/) const { return false; }
  // The other databases to which prefix rules give keys. TS.MRANGE and related commands search them too.
  virtual std::vector<uint32_t> databases_of_rules() const { return {}; }
  virtual Words prefixes_of_rules() const { return {}; }
  virtual bool knows_index(std::string_view /*name*/) const { return true; }
  // The prefixes of the keys that an FT.* command can reach.
  virtual Words index_prefixes(const Invocation& /*command*/) const { return {""}; }

 private:
  uint32_t selected_;
};

// Returns why the command is denied, or nothing if one selector allows it. Prefixes such as CAIRN.WITH are judged with
// the command behind them. A command that is unknown, or has the wrong number of arguments, is never denied here.
std::optional<Denial> find_command_acl_denial(Selectors selectors, const Invocation& command,
                                              const AccessContext& context);

// Whether a user may be shown the name of a key: one selector allows reading it, with HOTKEYS or with a read command.
bool may_read_key(Selectors selectors, uint32_t database, std::string_view key);

// Returns the name or alias of the index that an FT command works on. `command` is the name in its CommandSpec.
std::string_view search_index_name_argument(std::string_view command, Argv argv);
// Returns what an FT command answers if there is no such index.
std::string unknown_index_error(std::string_view command, std::string_view index);

}  // namespace cairn::server::acl
