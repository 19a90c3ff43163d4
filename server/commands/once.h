// CAIRN.ONCE: a command travels as an EXEC whose first command names its token, and a row keeps its reply
// (docs/using/consistency.md).
#pragma once

#include <array>
#include <optional>
#include <string>
#include <string_view>

#include "server/commands/command.h"
#include "sharding/downtime.h"

namespace cairn::server {

inline constexpr size_t kTokenBytesMax = 128;
inline constexpr size_t kTokenReplyBytesMax = 1U << 20;
// A token is valid until a compaction drops its row. That happens no sooner than this after its last use, not counting
// the downtime of its range.
inline constexpr uint64_t kTokenLifeMs = sharding::Downtime::kRememberedMs;

// CAIRN.SETTLE key token: answers the stored reply. If there is none, it stores a refusal, which every later try gets.
EvalStatus evaluate_settle(EvalContext& ctx, Argv argv);

// The internal form of CAIRN.SETTLE. Its last argument is the token_owner() of a restricted user, or empty.
extern const CommandSpec kSettleForUserCommand;
uint64_t token_owner(std::string_view user);  // A number for the user's name, which is never 0.

// clang-format off
inline constexpr auto kSettleCommands = std::to_array<CommandSpec>({
    {.name = "CAIRN.SETTLE", .arity = 3, .flags = kWrite | kDenyOom | kNoScript, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclKeyspace | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_settle,
     .key_flags = "RW access update", .arguments = "key:key token",
     .summary = "Returns the reply of a token, or makes sure that its command never runs", .since = "7.0.0",
     .differs = "Not in Redis. [Settling a token](../using/consistency.md#settling-a-token)"},
});
inline constexpr auto kOnceCommands = std::to_array<CommandSpec>({
    {.name = "CAIRN.ONCE", .arity = -3, .flags = kNoScript, .categories = kAclSlow | kAclConnection, .session = SessionCommand::kWith,
     .arguments = "token command [arg]...", .summary = "Runs a command or EXEC once, however often it is sent", .since = "7.0.0",
     .differs = "Not in Redis. [Tokens](../using/consistency.md#tokens)"},
});
// clang-format on
inline bool is_once(const CommandSpec& spec) {
  return spec.session == SessionCommand::kWith && spec.name == kOnceCommands[0].name;
}

// This command never runs: EXEC decodes it as its Token.
extern const CommandSpec kTokenCommand;

struct Token {
  std::string_view key;  // The token's row lies among the rows of this key.
  std::string_view name;
  uint64_t fingerprint = 0;  // A hash of the commands that the client has sent with the token.
  bool bare = false;         // The client has sent one command, and gets its reply without an array.
  bool kept = true;          // False: the token only looks for an earlier reply, and stores none.
  uint64_t owner = 0;        // See TokenRow::owner.
  bool reads_any = false;    // The user has all rights, and so may get the stored reply of another user.

  std::string encode() const;  // Encodes the token as a command of an EXEC.
  static std::optional<Token> decode(std::string_view command);
};

// The error for a name that no token can have. Empty: the name is fine.
std::string token_name_error(std::string_view name);

// Returns the row of a token with a full life from `now_ms` on. None: the row is no token.
std::optional<std::string> renew_token_row(std::string_view row_key, std::string_view row, uint64_t now_ms);

// The token among the arguments of an EXEC as it travels, if it has one.
std::optional<Token> token_of_exec(Argv argv);

// Checks an idempotency token before its commands run. It writes the reply itself if they have run before, or if other
// commands have run under this token.
std::optional<EvalStatus> recall(EvalContext ctx, const Token& token);
// Stores the reply that begins at `reply_start`, after the token's commands have run. `ctx` is in the database in which
// they began.
EvalStatus remember(EvalContext ctx, const Token& token, size_t reply_start);

}  // namespace cairn::server
