// What a connection's node does with CAIRN.ONCE: it finds the command after the idempotency token, and what a
// repetition must share with it.
#pragma once

#include "server/commands/once.h"

namespace cairn::server {

// Returns the command that follows the idempotency token of a CAIRN.ONCE. Returns nothing if `sent` is another command,
// or no command follows its token.
inline std::optional<Invocation> behind_token(const Invocation& sent) {
  if (sent.spec == nullptr || !is_once(*sent.spec) || !sent.has_arity()) return std::nullopt;
  const Invocation command = look_up(sent.argv.subspan(2));
  const bool prefix = command.spec != nullptr && command.spec->session == SessionCommand::kWith;
  return prefix ? std::nullopt : std::optional(command);
}

// Returns why the command cannot have this token, or an empty text if it can. Requires: the command has its arity.
std::string token_usage_error(std::string_view token, const Invocation& command, bool in_transaction);

// Makes the idempotency token for `commands`, which are encoded by append_words(). The token's key points into them.
// Returns nothing if they name no key.
std::optional<Token> token_of(std::string_view name, Argv commands, bool bare);

}  // namespace cairn::server
