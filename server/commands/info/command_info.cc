#include "server/commands/info/command_info.h"

#include <algorithm>
#include <array>
#include <bit>
#include <utility>
#include <vector>

#include "base/ascii.h"
#include "server/commands/info/argument_docs.h"
#include "server/commands/info/refusals.h"
#include "server/commands/key_access.h"
#include "server/commands/keys.h"
#include "server/commands/rows/glob.h"
#include "server/resp/error_texts.h"

namespace cairn::server {
namespace {

using Named = std::pair<uint64_t, std::string_view>;
// In the order in which Redis lists them.
constexpr auto kFlagNames = std::to_array<Named>({
    {kWrite, "write"},
    {kReadOnly, "readonly"},
    {kDenyOom, "denyoom"},
    {kAdmin, "admin"},
    {kPubsub, "pubsub"},
    {kNoScript, "noscript"},
    {kBlocking, "blocking"},
    {kLoading, "loading"},
    {kStale, "stale"},
    {kSkipMonitor, "skip_monitor"},
    {kSkipSlowlog, "skip_slowlog"},
    {kFast, "fast"},
    {kNoAuth, "no_auth"},
    {kNoMandatoryKeys, "no_mandatory_keys"},
    {kNoAsyncLoading, "no_async_loading"},
    {kNoMulti, "no_multi"},
    {kAllowBusy, "allow_busy"},
    {kAsking, "asking"},
    {kMovableKeys, "movablekeys"},
});
constexpr auto kCategoryNames = std::to_array<Named>({
    {kAclKeyspace, "@keyspace"},
    {kAclRead, "@read"},
    {kAclWrite, "@write"},
    {kAclSet, "@set"},
    {kAclSortedSet, "@sortedset"},
    {kAclList, "@list"},
    {kAclHash, "@hash"},
    {kAclString, "@string"},
    {kAclBitmap, "@bitmap"},
    {kAclHyperloglog, "@hyperloglog"},
    {kAclGeo, "@geo"},
    {kAclStream, "@stream"},
    {kAclPubsub, "@pubsub"},
    {kAclAdmin, "@admin"},
    {kAclFast, "@fast"},
    {kAclSlow, "@slow"},
    {kAclBlocking, "@blocking"},
    {kAclDangerous, "@dangerous"},
    {kAclConnection, "@connection"},
    {kAclTransaction, "@transaction"},
    {kAclScripting, "@scripting"},
    {kAclTimeSeries, "@timeseries"},
    {kAclSearch, "@search"},
    {kAclJson, "@json"},
    {kAclBloom, "@bloom"},
});

template <size_t N>
void write_bits(RespWriter& reply, uint64_t bits, const std::array<Named, N>& names) {
  reply.set(static_cast<size_t>(std::ranges::count_if(names, [&](const Named& named) { return bits & named.first; })));
  for (const auto& [bit, name] : names) {
    if (bits & bit) reply.status(name);
  }
}

std::vector<std::string_view> split(std::string_view text, char separator) {
  std::vector<std::string_view> out;
  while (!text.empty()) {
    const size_t end = std::min(text.find(separator), text.size());
    out.push_back(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return out;
}

void write_tips(RespWriter& reply, std::string_view tips) {
  const auto list = split(tips, ' ');
  reply.set(list.size());
  for (const std::string_view tip : list) reply.bulk(tip);
}

// One of the two steps that find keys.
void write_key_step(RespWriter& reply, std::string_view step, std::string_view type,
                    std::initializer_list<std::pair<std::string_view, int>> numbers, std::string_view keyword = {}) {
  reply.bulk(step);
  reply.map(2);
  reply.bulk("type");
  reply.bulk(type);
  reply.bulk("spec");
  reply.map(numbers.size() + (keyword.empty() ? 0 : 1));
  if (!keyword.empty()) {
    reply.bulk("keyword");
    reply.bulk(keyword);
  }
  for (const auto& [name, number] : numbers) {
    reply.bulk(name);
    reply.integer(number);
  }
}

void write_key_flags(RespWriter& reply, std::string_view words) {
  const auto flags = split(words, ' ');
  reply.set(flags.size());
  for (const std::string_view flag : flags) reply.status(flag);
}

// The two steps follow.
void begin_key_spec(RespWriter& reply, std::string_view notes, std::string_view flag_words) {
  reply.map(notes.empty() ? 3 : 4);
  if (!notes.empty()) {
    reply.bulk("notes");
    reply.bulk(notes);
  }
  reply.bulk("flags");
  write_key_flags(reply, flag_words);
}

void write_movable_steps(RespWriter& reply, MovableKeys movable, bool last) {
  if (movable.kind == MovableKeys::Kind::kSort) {
    write_key_step(reply, "begin_search", "unknown", {});
    write_key_step(reply, "find_keys", "unknown", {});
  } else if (movable.kind == MovableKeys::Kind::kStore) {
    write_key_step(reply, "begin_search", "keyword", {{"startfrom", movable.at}}, last ? "STOREDIST" : "STORE");
    write_key_step(reply, "find_keys", "range", {{"lastkey", 0}, {"keystep", 1}, {"limit", 0}});
  } else if (movable.kind == MovableKeys::Kind::kCounted) {
    write_key_step(reply, "begin_search", "index", {{"index", movable.at}});
    write_key_step(reply, "find_keys", "keynum", {{"keynumidx", 0}, {"firstkey", 1}, {"keystep", movable.step}});
  } else {
    write_key_step(reply, "begin_search", "keyword", {{"startfrom", movable.at}}, "STREAMS");
    write_key_step(reply, "find_keys", "range", {{"lastkey", -1}, {"keystep", 1}, {"limit", 2}});
  }
}

void write_key_positions(RespWriter& reply, const KeyPositions& keys) {
  reply.integer(keys.first);
  reply.integer(keys.last);
  reply.integer(keys.step);
}

void write_key_specs(RespWriter& reply, const KeyPositions& keys) {
  if (!keys.any()) return reply.set(0);
  const auto specs = split(keys.flags, '|');
  reply.set(specs.size());
  for (size_t i = 0; i < specs.size(); ++i) {
    const int first = keys.first + static_cast<int>(i);
    const bool rest = i + 1 == specs.size();
    const int last = keys.last < 0 ? keys.last : keys.last - first;
    begin_key_spec(reply, keys.notes, specs[i]);
    if ((rest || i > 0) && keys.movable.kind != MovableKeys::Kind::kNone) {
      write_movable_steps(reply, keys.movable, rest);
      continue;
    }
    write_key_step(reply, "begin_search", "index", {{"index", first}});
    write_key_step(reply, "find_keys", "range",
                   {{"lastkey", rest ? last : 0}, {"keystep", rest ? keys.step : 1}, {"limit", 0}});
  }
}

void write_subcommand(RespWriter& reply, const CommandSpec& spec, const SubcommandSpec& sub) {
  reply.array(10);
  reply.bulk(full_name(spec, &sub));
  reply.integer(sub.arity);
  write_bits(reply, sub.flags, kFlagNames);
  write_key_positions(reply, key_positions(sub));
  write_bits(reply, sub.categories, kCategoryNames);
  write_tips(reply, sub.tips);
  write_key_specs(reply, key_positions(sub));
  reply.set(0);
}

// Redis reports WAIT as a blocking command. In the table, that flag is only for commands that wait for keys.
uint64_t reported_flags(const CommandSpec& spec) {
  return spec.session == SessionCommand::kWait ? spec.flags | kBlocking : spec.flags;
}

void write_info(RespWriter& reply, const CommandSpec& spec) {
  reply.array(10);
  reply.bulk(ascii_lower(spec.name));
  reply.integer(spec.arity);
  // OBJECT, XGROUP and XINFO have flags and keys for routing. Clients learn those of the subcommands.
  const bool routing_only = has_subcommands(spec) && spec.evaluate != nullptr;
  const KeyPositions keys = routing_only ? KeyPositions{} : key_positions(spec);
  write_bits(reply, routing_only ? 0 : reported_flags(spec), kFlagNames);
  write_key_positions(reply, keys);
  write_bits(reply, spec.categories, kCategoryNames);
  write_tips(reply, spec.tips);
  write_key_specs(reply, keys);
  const auto subs = subcommands_of(spec);
  if (subs.empty()) return reply.set(0);
  reply.array(subs.size());  // Redis answers a set only where there are none
  for (const SubcommandSpec& sub : subs) write_subcommand(reply, spec, sub);
}

// `entries`: of the map, beyond what is written here.
template <class Spec>
void write_docs(RespWriter& reply, const Spec& spec, std::string_view group, size_t entries = 0) {
  const bool deprecated = !spec.deprecated.since.empty();
  reply.map(3 + size_t{!spec.arguments.empty()} + (deprecated ? 3 : 0) + entries);
  reply.bulk("summary");
  reply.bulk(spec.summary);
  reply.bulk("since");
  reply.bulk(spec.since);
  reply.bulk("group");
  reply.bulk(group);
  if (deprecated) {
    reply.bulk("doc_flags");
    reply.set(1);
    reply.status("deprecated");
    reply.bulk("deprecated_since");
    reply.bulk(spec.deprecated.since);
    reply.bulk("replaced_by");
    reply.bulk(spec.deprecated.replaced_by);
  }
  if (spec.arguments.empty()) return;
  reply.bulk("arguments");
  write_arguments(parse_arguments(spec.arguments), reply);
}

void write_subcommand_docs(RespWriter& reply, const CommandSpec& spec, const SubcommandSpec& sub) {
  reply.bulk(full_name(spec, &sub));
  write_docs(reply, sub, spec.group);
}

void write_command_docs(RespWriter& reply, const CommandSpec& spec) {
  reply.bulk(ascii_lower(spec.name));
  const auto subs = subcommands_of(spec);
  write_docs(reply, spec, spec.group, subs.empty() ? 0 : 1);
  if (subs.empty()) return;
  reply.bulk("subcommands");
  reply.map(subs.size());
  for (const SubcommandSpec& sub : subs) write_subcommand_docs(reply, spec, sub);
}

Invocation find_full(std::string_view name) {
  const size_t bar = name.find('|');
  const CommandSpec* spec = find_command(name.substr(0, bar));
  if (spec == nullptr || bar == std::string_view::npos) return {spec, nullptr, {}};
  const SubcommandSpec* subcommand = find_subcommand(spec->name, name.substr(bar + 1));
  return {subcommand != nullptr ? spec : nullptr, subcommand, {}};
}

void answer_command_info(Argv names, RespWriter& reply) {
  std::vector<Invocation> rows = names.empty() ? find_named({}) : std::vector<Invocation>();
  for (const std::string_view name : names) rows.push_back(find_full(name));
  reply.array(rows.size());
  for (const auto& [spec, sub, words] : rows) {
    if (spec == nullptr) {
      reply.null();
    } else {
      sub != nullptr ? write_subcommand(reply, *spec, *sub) : write_info(reply, *spec);
    }
  }
}

void answer_docs(Argv names, RespWriter& reply) {
  const std::vector<Invocation> rows = find_named(names);
  reply.map(rows.size());
  for (const auto& [spec, sub, words] : rows)
    sub != nullptr ? write_subcommand_docs(reply, *spec, *sub) : write_command_docs(reply, *spec);
}

void answer_list(Argv argv, RespWriter& reply) {
  std::string_view kind, pattern;
  if (argv.size() == 5 && equals_ignoring_case(argv[2], "FILTERBY")) {
    kind = argv[3];
    pattern = argv[4];
  } else if (argv.size() != 2) {
    return reply.error(kSyntaxError);
  }
  const bool by_pattern = equals_ignoring_case(kind, "PATTERN"), by_category = equals_ignoring_case(kind, "ACLCAT");
  if (!kind.empty() && !by_pattern && !by_category && !equals_ignoring_case(kind, "MODULE")) {
    return reply.error(kSyntaxError);
  }
  std::vector<std::string> names;
  const bool of_module = equals_ignoring_case(kind, "MODULE") &&
                         (equals_ignoring_case(pattern, "TIMESERIES") || equals_ignoring_case(pattern, "SEARCH"));
  if (by_category || of_module) names = commands_of_category(pattern).value_or(names);
  for (const auto& [spec, sub, words] : with_subcommands(command_table())) {
    std::string name = full_name(*spec, sub);
    if (kind.empty() || (by_pattern && glob_matches(pattern, name, true))) names.push_back(std::move(name));
  }
  reply.set(names.size());
  for (const std::string& name : names) reply.bulk(name);
}

// Flags that depend on the arguments: whether SET reads the old value, whether BITFIELD writes.
std::string_view resolve_flags(std::string_view flags, Argv command) {
  if (flags.find("variable_flags") == std::string_view::npos) return flags;
  const auto has = [&](std::string_view word) {
    return std::any_of(command.begin() + 2, command.end(),
                       [&](std::string_view argument) { return equals_ignoring_case(argument, word); });
  };
  const bool compares = has("IFEQ") || has("IFNE") || has("IFDEQ") || has("IFDNE");
  if (equals_ignoring_case(command[0], "SET"))
    return has("GET") ? "RW access update" : compares ? "RW update" : "OW update";
  return has("SET") || has("INCRBY") ? "RW access update" : "RO access";
}

// GETKEYS, and GETKEYSANDFLAGS `with_flags`.
void answer_getkeys(Argv command, bool with_flags, RespWriter& reply) {
  const Invocation asked = look_up(command);
  const auto& [spec, sub, words] = asked;
  if (!asked.known()) return reply.error("ERR Invalid command specified");
  const KeyPositions keys = sub != nullptr ? key_positions(*sub) : key_positions(*spec);
  if (!keys.any() || keys.flags == "not_key") return reply.error("ERR The command has no key arguments");
  if (!asked.has_arity()) return reply.error("ERR Invalid number of arguments specified for command");
  std::vector<std::string_view> found;
  for_each_key(keys, words, [&](std::string_view key) { found.push_back(key); });
  if (found.empty() && (spec->flags & kNoMandatoryKeys) == 0)
    return reply.error("ERR Invalid arguments specified for command");
  const auto specs = split(keys.flags, '|');
  reply.array(found.size());
  for (size_t i = 0; i < found.size(); ++i) {
    if (with_flags) reply.array(2);
    reply.bulk(found[i]);
    if (with_flags) write_key_flags(reply, resolve_flags(i == 0 ? specs.front() : specs.back(), command));
  }
}

}  // namespace

std::span<const SubcommandSpec> subcommands_of(const CommandSpec& spec) {
  return std::ranges::equal_range(subcommand_table(), spec.name, {}, &SubcommandSpec::container);
}

std::vector<Invocation> with_subcommands(std::span<const CommandSpec> commands) {
  std::vector<Invocation> rows;
  for (const CommandSpec& spec : commands) {
    rows.push_back({&spec, nullptr, {}});
    for (const SubcommandSpec& sub : subcommands_of(spec)) rows.push_back({&spec, &sub, {}});
  }
  return rows;
}

std::vector<Invocation> find_named(Argv names) {
  std::vector<Invocation> rows;
  if (names.empty()) {
    for (const CommandSpec& spec : command_table()) rows.push_back({&spec, nullptr, {}});
  }
  for (const std::string_view name : names) {
    if (const Invocation row = find_full(name); row.spec != nullptr) rows.push_back(row);
  }
  return rows;
}

std::vector<std::string_view> acl_categories() {
  std::vector<std::string_view> out;
  for (const auto& [bit, name] : kCategoryNames) out.push_back(name.substr(1));
  return out;
}

std::optional<uint32_t> find_category(std::string_view name) {
  for (const auto& [bit, known] : kCategoryNames) {
    if (ascii_lower(name) == known.substr(1)) return static_cast<uint32_t>(bit);
  }
  return std::nullopt;
}

std::optional<std::vector<std::string>> commands_of_category(std::string_view category) {
  const std::optional<uint32_t> bit = find_category(category);
  if (!bit) return std::nullopt;
  std::vector<std::string> out;
  for (const auto& [spec, sub, words] : with_subcommands(command_table())) {
    if (((sub != nullptr ? sub->categories : spec->categories) & *bit) != 0) out.push_back(full_name(*spec, sub));
  }
  return out;
}

std::string full_name(const CommandSpec& spec, const SubcommandSpec* subcommand) {
  std::string name = ascii_lower(spec.name);
  if (subcommand != nullptr) name += "|" + ascii_lower(subcommand->name);
  return name;
}

std::string wrong_arity_text(const Invocation& command) {
  return std::string(kWrongArgumentCount) + " '" + full_name(*command.spec, command.subcommand) + "' command";
}

std::string unknown_subcommand_text(const CommandSpec& spec, std::string_view subcommand) {
  if (const auto refusal = find_refusal(spec.name, subcommand)) return std::string(*refusal);
  return "ERR unknown subcommand '" + std::string(until_zero(subcommand).substr(0, 128)) + "'. Try " +
         std::string(spec.name) + " HELP.";
}

std::string odd_arguments(std::string_view container, std::string_view subcommand) {
  return "ERR unknown subcommand or wrong number of arguments for '" +
         std::string(until_zero(subcommand).substr(0, 128)) + "'. Try " + std::string(container) + " HELP.";
}

void answer_command(std::string_view subcommand, Argv argv, RespWriter& reply) {
  if (subcommand.empty()) return answer_command_info({}, reply);
  if (subcommand == "COUNT") return reply.integer(static_cast<int64_t>(command_table().size()));
  if (subcommand == "INFO") return answer_command_info(argv.subspan(2), reply);
  if (subcommand == "DOCS") return answer_docs(argv.subspan(2), reply);
  if (subcommand == "LIST") return answer_list(argv, reply);
  answer_getkeys(argv.subspan(2), subcommand == "GETKEYSANDFLAGS", reply);
}

void answer_help(const CommandSpec& spec, RespWriter& reply) {
  const auto subs = subcommands_of(spec);
  reply.array(2 * subs.size() + 1);
  reply.status(std::string(spec.name) + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
  for (const SubcommandSpec& sub : subs) {
    const std::string arguments = arguments_text(parse_arguments(sub.arguments));
    reply.status(arguments.empty() ? std::string(sub.name) : std::string(sub.name) + " " + arguments);
    reply.status("    " + std::string(sub.summary));
  }
}

}  // namespace cairn::server
