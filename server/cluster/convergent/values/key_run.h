// One command on the rows that a read quorum has of its key. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/call/command_call.h"
#include "server/cluster/convergent/values/key_commands.h"
#include "server/cluster/convergent/values/notes.h"

namespace cairn::server {

using OtherRows = std::vector<std::pair<Source, std::string>>;  // that differ from the one here

struct KeyRun {
  std::string reply;
  std::optional<std::string> next;  // none: the row here stays
  bool wrote = false;
};

KeyRun run_on_rows(const CommandCall& command, std::string_view own, const OtherRows& others,
                   const KeyContext& context);
// The bytes that run_on_rows() would take apart; 0: so few that the loop may do it.
size_t large_bytes(const CommandCall& command, std::string_view own, const OtherRows& others, bool siblings);

}  // namespace cairn::server
