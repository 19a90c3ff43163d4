// What the commands of a source do to the keys that an import leaves out. Pure.
//
// Invariant: the cluster has no key with the name of one that is left out. So a command that changes such a key is
// dropped, and a key that is made from it is deleted and left out too. A key arrives again when a command replaces all
// of its value.
#pragma once

#include <string>
#include <vector>

#include "server/transfer/left_out.h"

namespace cairn::server {
struct CommandSpec;
}

namespace cairn::server::transfer {

using Words = std::vector<std::string>;

// Notes the effect of a command of one database on `left_out`, and returns the words that the cluster runs in its
// place. No words mean that it runs nothing. `unsupported_reason` says why the cluster cannot take this very command,
// and is usually empty.
Words omit_left_out_keys(LeftOutKeys& left_out, uint64_t database, const CommandSpec& spec, Words words,
                         const std::string& unsupported_reason);

// Notes the keys of a command that Cairn lacks, and returns those that the cluster must delete.
// Requires: can_omit_by_name(), or `named_keys` has the keys that the source names for the command.
Words omit_keys_of_unsupported_command(LeftOutKeys& left_out, uint64_t database, const Words& words,
                                       const Words& named_keys);

}  // namespace cairn::server::transfer
