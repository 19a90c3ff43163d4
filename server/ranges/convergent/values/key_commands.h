// The commands of clients on a key of a convergent range: what they answer, and which state they leave
// (docs/using/convergent.md). Pure.
#pragma once

#include <string>
#include <string_view>

#include "consensus/convergent/versioned.h"
#include "server/commands/command.h"

namespace cairn::server {

// The error for a command that no merge can express, or that brings more than a key holds. Empty: it may run.
std::string unmergeable_command_error(const CommandSpec& spec, Argv argv);
// Estimates the bytes that a command adds to its key: the arguments after the key, with an overhead for each.
size_t argument_payload_bytes(Argv argv);
// The key of a command that unmergeable_command_error() accepts, or its first key if it has several.
std::string_view first_key_of_command(const CommandSpec& spec, Argv argv);
// A write is blind if neither its reply nor the state that it leaves depends on what the key held.
bool is_blind_write(const CommandSpec& spec, bool siblings);

struct KeyContext {
  uint64_t after = 0;  // New timestamps are later than this time, and later than all timestamps of the key.
  uint64_t actor = 0;
  uint64_t now_ms = 0;
  bool siblings = false;  // The keyspace keeps concurrent values of a string as siblings.
  uint64_t seed = 0;
  uint32_t level = kOldestLevel;  // The cluster level, which says which data formats all nodes understand.
  uint64_t import = 0;  // The number of the data import that is active in the keyspace, or 0. See RowView::import.
};

// Runs a command on one key. `row` is the key's row, or empty if it has none. Returns the new row, or an empty string
// if the row stays as it is.
std::string run_command_on_versioned_row(const CommandSpec& spec, Argv argv, std::string_view row,
                                         const KeyContext& context, RespWriter& reply);

}  // namespace cairn::server
