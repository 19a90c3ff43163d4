#include "server/commands/once.h"

#include <fmt/format.h>

#include "server/commands/databases.h"
#include "server/commands/rows/token_row.h"
#include "server/commands/transaction.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"
#include "sharding/token_keys.h"

namespace cairn::server {
namespace {

EvalStatus refuse_misplaced(EvalContext& ctx, Argv /*argv*/) {
  return fail(ctx, "ERR internal error: a token stands before the commands of a transaction");
}

// The commands may have flushed or swapped the database, so its rows are looked up each time.
Answered find_row_key(EvalContext& ctx, const Token& token, std::string& row_key) {
  if (const Answered answered = has_databases(ctx) ? enter_database(ctx, ctx.database) : std::nullopt) return answered;
  std::string prefix;
  sharding::append_key_prefix(prefix, ctx.keyspace, sharding::key_slot(token.key), token.key);
  row_key = sharding::token_row_key(prefix, token.name);
  return admit_write(ctx, token.key);
}

}  // namespace

std::string Token::encode() const {
  std::string details, command;
  put_u64(details, fingerprint);
  put_u8(details, bare ? 1 : 0);
  put_u8(details, kept ? 1 : 0);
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
  return in.ok() && details.ok() ? std::optional(token) : std::nullopt;
}

Answered recall(EvalContext ctx, const Token& token) {
  std::string row_key;
  if (const Answered answered = find_row_key(ctx, token, row_key)) return answered;
  const RowResult stored = ctx.rows.get(row_key);
  if (stored.state == RowState::kNeedsRows) return EvalStatus::kNeedsRows;
  if (stored.state == RowState::kAbsent) return std::nullopt;
  const std::optional<TokenRow> row = TokenRow::decode(stored.value);
  if (!row) return fail(ctx, "ERR the stored row of this token is of an unknown format");
  if (row->expire_ms <= ctx.rows.now_ms()) return std::nullopt;
  if (row->fingerprint != token.fingerprint)
    return fail(ctx, "ERR the token has been used for another command; nothing was changed");
  // The protocols differ in the shape of some replies, which the bytes do not tell.
  if (row->proto != ctx.reply.proto()) {
    return fail(ctx, fmt::format("ERR the command of this token has run; repeat it after HELLO {} to get its reply",
                                 row->proto));
  }
  ctx.reply.raw(row->reply);
  // So this reply waits for the durability that is asked now, which the first try may have missed.
  ctx.rows.put(row_key, row->encode());
  return EvalStatus::kDone;
}

EvalStatus remember(EvalContext ctx, const Token& token, size_t start) {
  if (ctx.reply.size() - start > kTokenReplyBytesMax) {
    ctx.reply.rollback(start);
    ctx.reply.error(
        fmt::format("ERR CAIRN.ONCE keeps a reply of at most {} bytes; nothing was changed", kTokenReplyBytesMax));
    return EvalStatus::kRefused;
  }
  const std::string row =
      TokenRow{ctx.rows.now_ms() + kTokenLifeMs, token.fingerprint, static_cast<uint8_t>(ctx.reply.proto()),
               std::string_view(ctx.reply.buffer()).substr(start)}
          .encode();
  const size_t end = ctx.reply.size();
  std::string row_key;
  if (const Answered answered = find_row_key(ctx, token, row_key)) {
    ctx.reply.buffer().erase(start, end - start);
    return *answered;
  }
  ctx.rows.put(row_key, row);
  return EvalStatus::kDone;
}

const CommandSpec kTokenCommand = [] {
  CommandSpec spec = internal_command("\001TOKEN", 4, kWrite | kDenyOom, &refuse_misplaced, true);
  spec.last_key = 1;
  return spec;
}();

}  // namespace cairn::server
