// The commands of clients on a key of a convergent range: what they answer, and which state they leave
// (docs/using/convergent.md). Pure.
#pragma once

#include <string>
#include <string_view>

#include "consensus/convergent/versioned.h"
#include "server/commands/command.h"

namespace cairn::server {

// The error for a command that no merge can express, or that brings more than a key holds. Empty: it may run.
std::string merge_refusal(const CommandSpec& spec, Argv argv);
// Its arguments behind the key, with what half a part takes besides for each.
size_t brought_bytes(Argv argv);
// The key of a command that may run, or the first of several.
std::string_view key_of(const CommandSpec& spec, Argv argv);
// Neither its reply nor the state that it leaves depends on what the key held.
bool is_blind(const CommandSpec& spec, bool siblings);

struct KeyContext {
  uint64_t after = 0;  // new stamps lie behind this time, and behind those of the key
  uint64_t actor = 0;
  uint64_t now_ms = 0;
  bool siblings = false;  // the keyspace keeps them
  uint64_t seed = 0;
  uint32_t level = kBuildLevel;  // of the cluster
  uint64_t import = 0;           // as in RowView
};

// `argv` names one key, whose row is `row`; empty: it has none. Returns the next row; empty: it stays.
std::string run_on_key(const CommandSpec& spec, Argv argv, std::string_view row, const KeyContext& context,
                       RespWriter& reply);

}  // namespace cairn::server
