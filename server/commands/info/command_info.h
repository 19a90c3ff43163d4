// What COMMAND tells about the table, and the words for names and errors that are derived from it.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/command.h"
#include "server/resp/writer.h"

namespace cairn::server {

std::span<const SubcommandSpec> subcommands_of(const CommandSpec& spec);
// These return rows of the tables, without words. Each of `commands` is followed by its subcommands.
std::vector<Invocation> with_subcommands(std::span<const CommandSpec> commands);
// A name is "get" or "client|id", whatever the case. Unknown ones are left out, and no names mean all commands.
std::vector<Invocation> find_named(Argv names);
// "get", "client|id"; `subcommand` may be null.
std::string full_name(const CommandSpec& spec, const SubcommandSpec* subcommand);
std::string wrong_arity_text(const Invocation& command);
// "ERR unknown subcommand 'x'. Try CLIENT HELP.", or why Cairn has no such subcommand.
std::string unknown_subcommand_text(const CommandSpec& spec, std::string_view subcommand);
std::string odd_arguments(std::string_view container, std::string_view subcommand);

// COMMAND and its subcommands; `subcommand` is empty for the bare command, else in upper case.
void answer_command(std::string_view subcommand, Argv argv, RespWriter& reply);
// ACL CAT: the names of all categories, and the commands of one in lower case; nullopt: no such category.
std::vector<std::string_view> acl_categories();
std::optional<uint32_t> find_category(std::string_view name);  // its AclCategory
std::optional<std::vector<std::string>> commands_of_category(std::string_view category);
// CLIENT HELP and the like.
void answer_help(const CommandSpec& spec, RespWriter& reply);

}  // namespace cairn::server
