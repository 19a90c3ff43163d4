// Runs one command on the rows that a read quorum has for its key. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/call/command_call.h"
#include "server/ranges/convergent/values/key_commands.h"
#include "server/ranges/convergent/values/notes.h"

namespace cairn::server {

// The rows of other replicas that differ from the local one.
using OtherRows = std::vector<std::pair<Source, std::string>>;

struct KeyRun {
  std::string reply;
  std::optional<std::string> next;  // The new local row. None: it stays as it is.
  bool wrote = false;
};

KeyRun merge_rows_and_run_command(const CommandCall& command, std::string_view own, const OtherRows& others,
                                  const KeyContext& context);
// The bytes that merge_rows_and_run_command() would decode, or 0 if they are so few that the range loop can do it.
size_t bytes_to_decode_in_background(const CommandCall& command, std::string_view own, const OtherRows& others,
                                     bool siblings);

}  // namespace cairn::server
