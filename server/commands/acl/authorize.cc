#include "server/commands/acl/authorize.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <tuple>

#include "server/commands/acl/required_permissions.h"
#include "server/commands/info/command_info.h"
#include "server/commands/keys.h"
#include "server/commands/options.h"
#include "server/commands/trace.h"
#include "server/resp/error_texts.h"
#include "server/resp/number.h"

namespace cairn::server::acl {
namespace {
using Reason = Denial::Reason;
constexpr size_t kObjectBytesMax = 1024;

// A size limit can empty the selected keyspace, and with the sharding `whole` that is every database.
bool is_config_set_enabling_eviction(const Invocation& command) {
  const Argv argv = command.argv;
  if (command.spec->name != "CONFIG" || command.subcommand == nullptr || !equals_ignoring_case(argv[1], "SET"))
    return false;
  for (size_t at = 2; at + 1 < argv.size(); at += 2) {
    if (equals_ignoring_case(argv[at], "MAXMEMORY") && argv[at + 1] != "0") return true;
    if (equals_ignoring_case(argv[at], "MAXMEMORY-POLICY") && !equals_ignoring_case(argv[at + 1], "NOEVICTION"))
      return true;
  }
  return false;
}

// Checks one command against one ACL selector. Each check returns true if its part is allowed.
class Hearing {
 public:
  Hearing(const Selector& selector, const Invocation& command, const AccessContext& context)
      : selector_(selector),
        command_(command),
        argv_(command.argv),
        needs_(cached_required_permissions(command)),
        context_(context) {}

  bool allows() {
    if ((command_.spec->flags & kNoAuth) == 0 && !selector_.commands().allows(command_))
      return deny(Reason::kCommand, {});
    return (!selector_.databases() || named_databases()) && keys() && channels() && unnamed_keys();
  }

  bool has_more_specific_denial(const Hearing& other) const {
    return std::tie(reason_, place_) > std::tie(other.reason_, other.place_);
  }
  Denial denial() const {
    return {reason_, reason_ == Reason::kCommand ? full_name(*command_.spec, command_.subcommand) : object_, place_};
  }

 private:
  bool deny(Reason reason, std::string_view object) {
    reason_ = reason;
    object_ = object.substr(0, kObjectBytesMax);
    return false;
  }

  bool database(uint32_t number) {
    return selector_.allows_database(number) || deny(Reason::kDatabase, std::to_string(number));
  }
  // An invalid database number passes here, because the command itself refuses it.
  bool database(std::string_view word) {
    int64_t number = 0;
    return !parse_integer(word, number) || number < 0 || number > INT32_MAX || database(static_cast<uint32_t>(number));
  }
  bool database_of(std::string_view key) {
    return !selector_.databases() || (selector_.allows_database(0) && context_.is_also_in_database_zero(key)) ||
           database(context_.database_of(key));
  }

  // The keys with a prefix include those of all rules whose prefixes begin with it.
  bool databases_of_prefix(std::string_view head) {
    const auto allows = [&](const std::string& ruled) { return !ruled.starts_with(head) || database_of(ruled); };
    return database_of(head) && std::ranges::all_of(context_.prefixes_of_rules(), allows);
  }

  bool named_databases() {
    switch (needs_.databases) {
      case RequiredPermissions::Databases::kNone:
        return !is_config_set_enabling_eviction(command_) || deny(Reason::kDatabase, "*");
      case RequiredPermissions::Databases::kSelected: return database(context_.selected());
      case RequiredPermissions::Databases::kAll: return deny(Reason::kDatabase, "*");
      case RequiredPermissions::Databases::kFirst: return database(argv_[1]);
      case RequiredPermissions::Databases::kFirstTwo: return database(argv_[1]) && database(argv_[2]);
      case RequiredPermissions::Databases::kSecond: return database(argv_[2]);
      case RequiredPermissions::Databases::kBehindDb: break;
    }
    for (size_t at = 3; at + 1 < argv_.size(); ++at) {
      if (equals_ignoring_case(argv_[at], "DB") && !database(argv_[at + 1])) return false;
    }
    return true;
  }

  bool keys() {
    const uint8_t first = needs_.by_arguments ? key_access_from_arguments(command_) : needs_.of_first_key;
    bool allowed = true;
    for_each_key(needs_.keys, argv_, [&](std::string_view key) {
      if (!allowed) return;
      allowed = database_of(key) &&
                (selector_.allows_key(key, place_ == 0 ? first : needs_.of_other_keys) || deny(Reason::kKey, key));
      place_ += allowed ? 1 : 0;
    });
    return allowed;
  }

  bool channels() {
    if (needs_.channels == RequiredPermissions::Channels::kNone) return true;
    const Argv names =
        needs_.channels == RequiredPermissions::Channels::kFirst ? argv_.subspan(1, 1) : argv_.subspan(1);
    for (const std::string_view name : names) {
      if (!selector_.allows_channel(name, needs_.channels == RequiredPermissions::Channels::kPatterns))
        return deny(Reason::kChannel, name);
      ++place_;
    }
    return true;
  }

  bool prefix(std::string_view head, uint8_t need) {
    return selector_.allows_all_keys_with_prefix(head, need) ||
           deny(Reason::kKey, std::string(head.substr(0, kObjectBytesMax)) + "*");
  }

  bool unnamed_keys() {
    switch (needs_.unnamed) {
      case RequiredPermissions::Unnamed::kNone: return true;
      case RequiredPermissions::Unnamed::kAllKeys:
        return prefix({}, command_.spec->session == SessionCommand::kImport ? kReadsAndWrites : kReads) &&
               (!selector_.databases() ||
                std::ranges::all_of(context_.databases_of_rules(), [&](uint32_t one) { return database(one); }));
      case RequiredPermissions::Unnamed::kInterval: {
        // Beyond the prefix of a rule, the interval has keys of that rule's keyspace that are not in database 0.
        const std::string head(common_prefix_of_key_range(argv_[1], argv_[2]));
        const auto allows_bound = [&](std::string_view bound) {
          if (!selector_.databases() || context_.is_also_in_database_zero(head)) return database_of(bound);
          return database(context_.database_of(bound));
        };
        return allows_bound(argv_[1]) && allows_bound(argv_[2]) && prefix(head, kReads);
      }
      case RequiredPermissions::Unnamed::kSortPatterns: {
        const std::string_view option =
            selector_.allows_all_keys_with_prefix({}, kReads) ? "" : first_sort_by_or_get_option(argv_);
        if (!option.empty()) return deny(Reason::kSortPattern, option);
        return !selector_.databases() ||
               std::ranges::all_of(sort_pattern_prefixes(*command_.spec, argv_),
                                   [&](std::string_view head) { return databases_of_prefix(head); });
      }
      case RequiredPermissions::Unnamed::kIndex: break;
    }
    // Changing an index needs write access to its keys: an index can refuse writes, and dropping it can delete its
    // hashes.
    const uint8_t need = (command_.flags() & kWrite) != 0 ? kReadsAndWrites : kReads;
    if (selector_.allows_all_keys_with_prefix({}, need)) return true;
    // The command must not run: it would ask the system range, and could find an index that was made after this
    // judgement.
    const std::string_view name = command_.spec->name;
    if (name != "FT.CREATE" && !context_.knows_index(search_index_name_argument(name, argv_)))
      return deny(Reason::kUnknownIndex, unknown_index_error(name, search_index_name_argument(name, argv_)));
    return std::ranges::all_of(context_.index_prefixes(command_), [&](const auto& head) { return prefix(head, need); });
  }

  const Selector& selector_;
  const Invocation& command_;
  const Argv argv_;
  const RequiredPermissions& needs_;
  const AccessContext& context_;
  Reason reason_ = Reason::kCommand;
  std::string object_;
  size_t place_ = 0;
};

std::optional<Denial> find_single_command_denial(Selectors selectors, const Invocation& command,
                                                 const AccessContext& context) {
  std::optional<Hearing> closest;
  for (const Selector& selector : selectors) {
    Hearing hearing(selector, command, context);
    if (hearing.allows()) return std::nullopt;
    if (!closest || hearing.has_more_specific_denial(*closest)) closest.emplace(std::move(hearing));
  }
  return closest ? closest->denial() : Denial{};
}

std::string sort_option_denied_error(std::string_view option) {
  return fmt::format("ERR {} option of SORT denied due to insufficient ACL permissions.", option);
}
}  // namespace

bool may_read_key(Selectors selectors, uint32_t database, std::string_view key) {
  constexpr std::array<std::string_view, 2> kListing{"HOTKEYS", "GET"};
  const auto allows_reading = [&](const CommandRules& rules) {
    return rules.allows(look_up(kListing)) || std::ranges::any_of(command_table(), [&](const CommandSpec& spec) {
             return (spec.categories & kAclRead) != 0 && spec.first_key != 0 && rules.allows({&spec, nullptr, {}});
           });
  };
  return std::ranges::any_of(selectors, [&](const Selector& one) {
    return one.allows_database(database) && one.allows_key(key, kReads) && allows_reading(one.commands());
  });
}

std::string_view search_index_name_argument(std::string_view command, Argv argv) {
  const size_t at = command == "FT.ALIASADD" || command == "FT.ALIASUPDATE" || command == "FT.CURSOR" ? 2 : 1;
  return at < argv.size() ? argv[at] : std::string_view();
}

// Clients look for these words, and some compare the whole text. For a query, RediSearch says "name: no such index".
std::string unknown_index_error(std::string_view command, std::string_view index) {
  if (command == "FT.ALIASDEL") return std::string(kNoSuchAlias);
  if (command.starts_with("FT.DROP")) return std::string(kNoSuchIndexToDrop);
  if (command != "FT.SEARCH" && command != "FT.AGGREGATE" && command != "FT.PROFILE" &&
      !command.starts_with("FT.EXPLAIN"))
    return std::string(kNoSuchIndex);
  const std::string quoted = quote_for_error(index);
  return fmt::format("{}; {}: no such index", kNoSuchIndex, std::string_view(quoted).substr(1, quoted.size() - 2));
}

std::optional<Denial> find_command_acl_denial(Selectors selectors, const Invocation& command,
                                              const AccessContext& context) {
  for (Invocation next = command; next.known() && next.has_arity(); next = behind_prefix(next)) {
    if (std::optional<Denial> denial = find_single_command_denial(selectors, next, context)) return denial;
    if (next.spec->session != SessionCommand::kWith) break;
  }
  return std::nullopt;
}

std::string_view Denial::reason_name() const {
  switch (reason) {
    case Reason::kCommand: return "command";
    case Reason::kDatabase: return "database";
    case Reason::kChannel: return "channel";
    case Reason::kLogin: return "auth";
    default: return "key";
  }
}

// Redis names a denied command, but no key or channel.
static std::string denial_text(const Denial& denial, std::string_view user) {
  return denial.reason == Reason::kCommand ? denial.acl_dryrun_text(user)
                                           : fmt::format("No permissions to access a {}", denial.reason_name());
}

std::string Denial::client_error_text(std::string_view user) const {
  if (reason == Reason::kUnknownIndex) return object;
  if (reason == Reason::kSortPattern) return sort_option_denied_error(object);
  return "NOPERM " + denial_text(*this, user);
}

std::string Denial::script_error_text(std::string_view user) const {
  if (reason == Reason::kSortPattern) return sort_option_denied_error(object);
  return "ERR ACL failure in script: " + denial_text(*this, user);
}

std::string Denial::acl_dryrun_text(std::string_view user) const {
  const std::string who = fmt::format("User {}", user);
  if (reason == Reason::kSortPattern) return who + " has no permissions to read all keys, which " + object + " needs";
  return fmt::format("{} has no permissions to {} the '{}' {}", who, reason == Reason::kCommand ? "run" : "access",
                     object, reason_name());
}

}  // namespace cairn::server::acl
