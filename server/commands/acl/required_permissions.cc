#include "server/commands/acl/required_permissions.h"

#include <algorithm>
#include <vector>

#include "base/assert.h"
#include "server/commands/info/command_info.h"

namespace cairn::server::acl {
namespace {

uint8_t key_access_from_flags(std::string_view flags) {
  const bool writes = flags.contains("insert") || flags.contains("update") || flags.contains("delete");
  return static_cast<uint8_t>((flags.contains("access") ? kReads : kNames) | (writes ? kWrites : kNames));
}

RequiredPermissions::Channels channel_argument_kind_of(const CommandSpec& spec) {
  if (spec.place == CommandPlace::kHome) return RequiredPermissions::Channels::kFirst;
  if ((spec.flags & kNamesChannels) != 0) return RequiredPermissions::Channels::kAll;
  return (spec.flags & kNamesPatterns) != 0 ? RequiredPermissions::Channels::kPatterns
                                            : RequiredPermissions::Channels::kNone;
}

RequiredPermissions::Unnamed implicit_key_access_of(const CommandSpec& spec) {
  using enum RequiredPermissions::Unnamed;
  if (reads_by_pattern(spec)) return kSortPatterns;
  if (spec.session == SessionCommand::kImport || (spec.flags & kExports) != 0) return kAllKeys;
  if (spec.form == CommandForm::kKeyInterval) return kInterval;
  if ((spec.flags & kOfIndexes) != 0) return spec.arity == 1 ? kNone : kIndex;
  return spec.place == CommandPlace::kEverywhere && (spec.categories & kAclTimeSeries) != 0 ? kAllKeys : kNone;
}

RequiredPermissions::Databases database_access_kind_of(const Invocation& command) {
  using enum RequiredPermissions::Databases;
  const CommandSpec& spec = *command.spec;
  if (spec.form == CommandForm::kAllKeyspaces || spec.session == SessionCommand::kImport ||
      (spec.flags & kExports) != 0)
    return kAll;
  if (spec.session == SessionCommand::kSelect) return kFirst;
  if (spec.session == SessionCommand::kSwapdb) return kFirstTwo;
  if ((spec.flags & kMovesToDatabase) != 0) return kSecond;
  if ((spec.flags & kCopiesToDatabase) != 0) return kBehindDb;
  const bool of_slot = command.subcommand != nullptr && (command.flags() & kInRange) != 0 &&
                       key_positions(*command.subcommand).first == 0;
  return of_slot || spec.place == CommandPlace::kEverywhere || spec.place == CommandPlace::kWalk ? kSelected : kNone;
}

RequiredPermissions derive_permissions(const Invocation& command) {
  const CommandSpec& spec = *command.spec;
  RequiredPermissions needs{command.subcommand != nullptr ? key_positions(*command.subcommand) : key_positions(spec)};
  const std::string_view flags = needs.keys.flags;
  if (flags == "not_key") needs.keys = {};
  needs.of_first_key = key_access_from_flags(flags.substr(0, flags.find('|')));
  needs.of_other_keys = key_access_from_flags(flags.substr(flags.rfind('|') + 1));
  needs.by_arguments = flags.contains("variable_flags") || (spec.flags & kCompares) != 0;
  needs.channels = channel_argument_kind_of(spec);
  needs.unnamed = implicit_key_access_of(spec);
  needs.databases = database_access_kind_of(command);
  return needs;
}

uint8_t key_access_of_bitfield(Argv argv) {
  for (size_t at = 2; at < argv.size(); ++at) {
    const size_t arguments = equals_ignoring_case(argv[at], "GET")        ? 2
                             : equals_ignoring_case(argv[at], "OVERFLOW") ? 1
                                                                          : argv.size();
    at += arguments;
    if (at >= argv.size()) return kReadsAndWrites;
  }
  return kReads;
}
}  // namespace

const RequiredPermissions& cached_required_permissions(const Invocation& command) {
  static const std::vector<RequiredPermissions> all = [] {
    const std::vector<Invocation> commands = with_subcommands(command_table());
    CAIRN_ASSERT(commands.size() <= kCommandsMax);
    std::vector<RequiredPermissions> derived(commands.size());
    for (const Invocation& one : commands) derived.at(command_table_index_of(one)) = derive_permissions(one);
    return derived;
  }();
  return all[command_table_index_of(command)];
}

uint8_t key_access_from_arguments(const Invocation& command) {
  if ((command.spec->categories & kAclBitmap) != 0) return key_access_of_bitfield(command.argv);
  if ((command.spec->flags & kCompares) != 0) return command.argv.size() == 2 ? kWrites : kReadsAndWrites;
  const auto reads = [](std::string_view word) {
    return equals_ignoring_case(word, "GET") || equals_ignoring_case(word.substr(0, 2), "IF");
  };
  return std::ranges::any_of(command.argv.subspan(3), reads) ? kReadsAndWrites : kWrites;
}

std::string_view common_prefix_of_key_range(std::string_view start, std::string_view end) {
  if (start == "-" || end == "+") return {};
  auto common = static_cast<size_t>(std::ranges::mismatch(start, end).in1 - start.begin());
  // `user:` to `user;` are all keys that begin with `user:`.
  if (common < start.size() && common + 1 == end.size() &&
      static_cast<uint8_t>(start[common]) + 1 == static_cast<uint8_t>(end[common]))
    ++common;
  return start.substr(0, common);
}

std::string_view first_sort_by_or_get_option(Argv argv) {
  for (size_t at = 2; at + 1 < argv.size(); ++at) {
    const auto is = [&](std::string_view word) { return equals_ignoring_case(argv[at], word); };
    if (is("GET")) return "GET";
    if (is("BY") && argv[at + 1].contains('*')) return "BY";
    if (is("BY") || is("STORE")) ++at;
  }
  return {};
}

}  // namespace cairn::server::acl
