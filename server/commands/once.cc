#include "server/commands/once.h"

#include <fmt/format.h>

#include <utility>

#include "base/checksum.h"
#include "server/commands/databases.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/rows/token_row.h"
#include "server/commands/transaction.h"
#include "sharding/key_encoding.h"
#include "sharding/token_keys.h"

namespace cairn::server {
namespace {

// CAIRN.SETTLE stores this reply under this fingerprint for a token whose command has not run.
constexpr std::string_view kAbortedReply = "-ABORTED the command of this token has not run, and will not run\r\n";
constexpr uint64_t kAbortedFingerprint = 0;
constexpr std::string_view kTokenOfAnotherUser = "NOPERM another user has used this token";

// A day of large replies could fill the disk, and no command deletes them. So a large reply has a row of its own with a
// short life, which still exceeds the longest pause that counts as service. The token's row then holds this error.
constexpr size_t kLargeReplyBytes = 1U << 10;
constexpr uint64_t kLargeReplyLifeMs = sharding::Downtime::kPauseMsMin * 3 / 2;
constexpr std::string_view kReplyDropped =
    "-ERR the command of this token has run, but its large reply is no longer stored\r\n";

// No token has so long a name.
std::string row_key_of_large_reply(std::string_view token_row_key) {
  return std::string(token_row_key).append(kTokenBytesMax, '\0');
}

EvalStatus refuse_misplaced_token(EvalContext& ctx, Argv /*argv*/) {
  return fail(ctx, "ERR internal error: a token stands before the commands of a transaction");
}

// The commands may have flushed or swapped the database, so its rows are looked up each time.
Answered resolve_token_key_for_write(EvalContext& ctx, const Token& token, std::string& row_key) {
  if (const Answered answered = has_databases(ctx) ? enter_database(ctx, ctx.database) : std::nullopt) return answered;
  const std::string prefix = prefix_of_key(ctx.keyspace, token.key);
  row_key = sharding::token_row_key(prefix, token.name);
  return admit_write(ctx, token.key);
}

// Sets `row` to the token's row, or leaves it empty if that is absent. The row's expiry is for compactions alone,
// because only they know how much of its life the range was down.
Answered load_token(EvalContext& ctx, const Token& token, std::string& row_key, std::optional<TokenRow>& row) {
  if (const Answered answered = resolve_token_key_for_write(ctx, token, row_key)) return answered;
  const RowResult stored = ctx.rows.get(row_key);
  if (stored.state == RowState::kNeedsRows) return EvalStatus::kNeedsRows;
  if (stored.state == RowState::kAbsent) return std::nullopt;
  row = TokenRow::decode(stored.value);
  if (!row) return fail(ctx, "ERR the stored row of this token is of an unknown format");
  return std::nullopt;
}

// The row is written each time, so the reply waits for the durability that is asked now. The first try may have missed
// that durability.
EvalStatus replay_reply_and_rewrite_token(EvalContext& ctx, std::string_view row_key, TokenRow row) {
  // The protocols differ in the shape of some replies, which the bytes do not tell.
  if (row.proto != ctx.reply.proto() && row.fingerprint != kAbortedFingerprint) {
    return fail(ctx, fmt::format("ERR the command of this token has run; repeat it after HELLO {} to get its reply",
                                 row.proto));
  }
  row.expire_ms = ctx.rows.now_ms() + kTokenLifeMs;
  const std::string renewed = row.encode();
  if (row.reply == kReplyDropped) {
    const RowResult large = ctx.rows.get(row_key_of_large_reply(row_key));
    if (large.state == RowState::kNeedsRows) return EvalStatus::kNeedsRows;
    row.reply = TokenRow::decode(large.value).value_or(TokenRow{.reply = kReplyDropped}).reply;
  }
  ctx.reply.raw(row.reply);
  ctx.rows.put(row_key, renewed);
  return EvalStatus::kDone;
}

}  // namespace

std::string Token::encode() const {
  std::string details, command;
  put_u64(details, fingerprint);
  put_u8(details, bare ? 1 : 0);
  put_u8(details, kept ? 1 : 0);
  put_u64(details, owner);
  put_u8(details, reads_any ? 1 : 0);
  append_words(command, std::array<std::string_view, 4>{kTokenCommand.name, key, name, details});
  return command;
}

std::optional<Token> Token::decode(std::string_view command) {
  Decoder in(command);
  if (in.bytes() != kTokenCommand.name) return std::nullopt;
  Token token{in.bytes(), in.bytes()};
  Decoder details(in.bytes());
  token.fingerprint = details.u64();
  token.bare = details.u8() != 0;
  token.kept = details.u8() != 0;
  if (details.ok() && !details.at_end()) token.owner = details.u64();
  if (details.ok() && !details.at_end()) token.reads_any = details.u8() != 0;
  return in.ok() && details.ok() ? std::optional(token) : std::nullopt;
}

std::string token_name_error(std::string_view name) {
  if (!name.empty() && name.size() <= kTokenBytesMax) return {};
  return fmt::format("ERR a token has 1 to {} bytes", kTokenBytesMax);
}

std::optional<std::string> renew_token_row(std::string_view row_key, std::string_view row, uint64_t now_ms) {
  std::optional<TokenRow> token = sharding::is_token_row(row_key) ? TokenRow::decode(row) : std::nullopt;
  if (!token) return std::nullopt;
  token->expire_ms =
      now_ms + (token->reply.size() > kLargeReplyBytes && token->fingerprint == 0 ? kLargeReplyLifeMs : kTokenLifeMs);
  return token->encode();
}

std::optional<Token> token_of_exec(Argv argv) { return argv.size() > 3 ? Token::decode(argv[2]) : std::nullopt; }

Answered recall(EvalContext ctx, const Token& token) {
  std::string row_key;
  std::optional<TokenRow> row;
  if (const Answered answered = load_token(ctx, token, row_key, row)) return answered;
  if (!row) return std::nullopt;
  if (row->owner != 0 && row->owner != token.owner && !token.reads_any) return fail(ctx, kTokenOfAnotherUser);
  if (row->fingerprint != token.fingerprint && row->fingerprint != kAbortedFingerprint)
    return fail(ctx, "ERR the token has been used for another command; nothing was changed");
  return replay_reply_and_rewrite_token(ctx, row_key, *row);
}

EvalStatus evaluate_settle(EvalContext& ctx, Argv argv) {
  if (const std::string error = token_name_error(argv[2]); !error.empty()) return fail(ctx, error);
  std::string row_key;
  std::optional<TokenRow> row;
  if (const Answered answered = load_token(ctx, {argv[1], argv[2]}, row_key, row)) return *answered;
  // The reply may tell of keys that a restricted user cannot read. Behind MULTI or a token the user is not known here.
  if (row && row->owner != 0 && argv.size() == 3) return fail(ctx, "ERR send CAIRN.SETTLE as a command of its own");
  if (row && row->owner != 0 && !argv[3].empty() && argv[3] != std::to_string(row->owner))
    return fail(ctx, kTokenOfAnotherUser);
  const TokenRow aborted{0, kAbortedFingerprint, 2, kAbortedReply};
  return replay_reply_and_rewrite_token(ctx, row_key, row.value_or(aborted));
}

EvalStatus remember(EvalContext ctx, const Token& token, size_t reply_start) {
  if (ctx.reply.size() - reply_start > kTokenReplyBytesMax) {
    ctx.reply.rollback(reply_start);
    ctx.reply.error(
        fmt::format("ERR CAIRN.ONCE keeps a reply of at most {} bytes; nothing was changed", kTokenReplyBytesMax));
    return EvalStatus::kRefused;
  }
  TokenRow stored{ctx.rows.now_ms() + kTokenLifeMs, token.fingerprint, static_cast<uint8_t>(ctx.reply.proto()),
                  std::string_view(ctx.reply.buffer()).substr(reply_start), token.owner};
  std::string large_reply;
  if (stored.reply.size() > kLargeReplyBytes && ctx.rows.level >= kLastingTokensLevel) {
    const std::string_view reply = std::exchange(stored.reply, kReplyDropped);
    large_reply = TokenRow{.expire_ms = ctx.rows.now_ms() + kLargeReplyLifeMs, .reply = reply}.encode();
  }
  const std::string row = stored.encode();
  const size_t end = ctx.reply.size();
  std::string row_key;
  if (const Answered answered = resolve_token_key_for_write(ctx, token, row_key)) {
    ctx.reply.buffer().erase(reply_start, end - reply_start);
    return *answered;
  }
  ctx.rows.put(row_key, row);
  if (!large_reply.empty()) ctx.rows.put(row_key_of_large_reply(row_key), large_reply);
  return EvalStatus::kDone;
}

uint64_t token_owner(std::string_view user) { return hash64(user) | 1; }

const CommandSpec kSettleForUserCommand = [] {
  CommandSpec spec = internal_command("\001SETTLE", 4, kWrite | kDenyOom, &evaluate_settle, true);
  spec.last_key = 1;
  return spec;
}();

const CommandSpec kTokenCommand = [] {
  CommandSpec spec = internal_command("\001TOKEN", 4, kWrite | kDenyOom, &refuse_misplaced_token, true);
  spec.last_key = 1;
  return spec;
}();

}  // namespace cairn::server
