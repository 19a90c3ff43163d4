// The commands of Redis that Cairn has no counterpart of, and what to do instead. COMMAND does not list them.
#pragma once

#include <optional>
#include <span>
#include <string_view>

namespace cairn::server {

struct UnsupportedCommand {
  std::string_view command, subcommand, error;
};
std::span<const UnsupportedCommand> unsupported_commands();

// The error that answers a command, or a subcommand of a command that exists. Names are in any case. Without a value:
// it is not one of these.
std::optional<std::string_view> find_refusal(std::string_view command, std::string_view subcommand = {});

}  // namespace cairn::server
