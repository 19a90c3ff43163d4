#include "server/commands/key_move/key_move_commands.h"

#include <tuple>

#include "base/fields.h"
#include "base/plant.h"
#include "server/commands/databases.h"
#include "server/commands/import.h"
#include "server/commands/key_move/moved_rows.h"
#include "server/commands/keyspaces/row_translation.h"
#include "server/commands/once.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {

template <class Io>
void fields(Io& io, KeyMoveRead& read) {
  io(read.kind, read.move, read.prefixes, read.generation, read.bytes_max, read.position, read.last_index,
     read.needs_same_term, read.rows_id.value, read.cursor);
}
template <class Io>
void fields(Io& io, KeyMoveReply& reply) {
  io(reply.is_lost, reply.position, reply.cursor, reply.is_at_end, reply.operations, reply.version_counter,
     reply.serial, reply.is_fenced, reply.rows_id.value);
}
template <class Io>
void fields(Io& io, KeyMoveWrite& write) {
  io(write.generation, write.import, write.version_counter);
}
template <class Io>
void fields(Io& io, KeyMoveClaim& claim) {
  io(claim.use, claim.move, claim.epoch, claim.first_epoch);
}

namespace {
constexpr std::string_view kKeyMoveClaimRow = "\xff\xff\xff\xff\010move";
constexpr uint8_t kKeyMoveCommandFormat = 1;
constexpr std::string_view kMalformedKeyMoveWrite = "ERR internal error: the rows of a key move could not be read";

// The row has the id of the rows of database 0 too, because FLUSHDB may leave the row and change only that.
Answered check_and_store_claim(EvalContext& ctx, KeyMoveClaim claim) {
  using Use = KeyMoveClaim::Use;
  const RowResult row = ctx.rows.get(kKeyMoveClaimRow);
  if (row.state == RowState::kNeedsRows) return EvalStatus::kNeedsRows;
  Decoder in(row.value);
  const KeyspaceId rows_id{in.u32()};
  const KeyMoveClaim held =
      cairn::decode_fields<KeyMoveClaim>(kKeyMoveCommandFormat, in.rest()).value_or(KeyMoveClaim());
  if (claim.use == Use::kOldRows) return held.move > claim.move ? fail(ctx, kOtherImport) : Answered();
  if (std::tie(held.move, held.epoch) > std::tie(claim.move, claim.epoch)) return fail(ctx, kOtherImport);
  const bool has_copy = held.move == claim.move && held.first_epoch == claim.first_epoch && rows_id == ctx.keyspace;
  if (has_copy && held.epoch == claim.epoch) return std::nullopt;
  if (claim.use == Use::kHeld || (claim.use == Use::kContinue && !has_copy)) return fail(ctx, kKeyMoveClaimLost);
  claim.use = Use::kHeld;
  std::string value;
  put_u32(value, ctx.keyspace.value);
  ctx.rows.put(kKeyMoveClaimRow, value + claim.encode());
  return std::nullopt;
}

Answered check_key_move_write(EvalContext& ctx, Argv argv, KeyMoveWrite& write) {
  const auto decoded = cairn::decode_fields<KeyMoveWrite>(kKeyMoveCommandFormat, argv[1]);
  const auto claim =
      argv.size() > 3 ? cairn::decode_fields<KeyMoveClaim>(kKeyMoveCommandFormat, argv[3]) : std::nullopt;
  if (!decoded || argv.size() != (claim ? 4U : 3U)) return fail(ctx, kMalformedKeyMoveWrite);
  write = *decoded;
  if (write.generation != ctx.rows.range->generation) return fail(ctx, kRangeReshaped);
  if (claim) return check_and_store_claim(ctx, *claim);
  if (write.import != ctx.rows.import) return fail(ctx, kOtherImport);
  return std::nullopt;
}

EvalStatus refuse_moved_rows(EvalContext& ctx) {
  ctx.reply.error(kMalformedKeyMoveWrite);
  return EvalStatus::kRefused;
}

EvalStatus put_moved_rows(EvalContext& ctx, Argv argv) {
  KeyMoveWrite write;
  if (const Answered answered = check_key_move_write(ctx, argv, write)) return *answered;
  if (!ctx.rows.has_marks({}))
    return ctx.rows.may_be_exploded({}) ? fail(ctx, kTargetWithoutMarks) : refuse_moved_rows(ctx);
  const MovedRowFilter fenced(ctx.rows.range->fenced);
  std::string renumbered;
  // The rows keep their versions, so this range must never give those out again.
  if (!CAIRN_PLANTED("key-move-reuses-versions")) ctx.rows.skip_versions({}, write.version_counter);
  storage::BatchReader reader(argv[2]);
  for (storage::Op op{}; reader.next(op);) {
    if (op.kind == storage::OpKind::kClear || !ctx.rows.range->contains(op.key)) return refuse_moved_rows(ctx);
    // Clients must not see the rows yet. Either the whole keyspace is closed to them, or the prefix.
    if (write.import == 0 && !fenced.matches(op.key)) return refuse_moved_rows(ctx);
    if (keyspace_of_row(op.key) != ctx.keyspace) op.key = renumbered = position_in_keyspace(op.key, ctx.keyspace);
    if (op.kind == storage::OpKind::kPut) {
      // This range does not know for how long the token's earlier one was down.
      const std::optional<std::string> token = renew_token_row(op.key, op.value, ctx.rows.now_ms());
      ctx.rows.put(op.key, token ? *token : op.value);
    }
    if (op.kind == storage::OpKind::kDelete) ctx.rows.remove(op.key);
    if (op.kind == storage::OpKind::kPrefixDelete) ctx.rows.remove_prefix(op.key);
  }
  return reader.ok() ? answer_ok(ctx) : refuse_moved_rows(ctx);
}

// A delayed command may arrive when the prefix belongs to this keyspace again, so each row is checked.
EvalStatus delete_moved_rows(EvalContext& ctx, Argv argv) {
  KeyMoveWrite write;
  if (const Answered answered = check_key_move_write(ctx, argv, write)) return *answered;
  const MovedRowFilter fenced(ctx.rows.range->fenced);
  storage::BatchReader reader(argv[2]);
  for (storage::Op op{}; reader.next(op);) {
    if (op.kind != storage::OpKind::kDelete || !fenced.matches(op.key)) return refuse_moved_rows(ctx);
    ctx.rows.remove(op.key);
  }
  return reader.ok() ? answer_ok(ctx) : refuse_moved_rows(ctx);
}
}  // namespace

std::string KeyMoveRead::encode() const { return cairn::encode_fields(kKeyMoveCommandFormat, *this); }

std::optional<KeyMoveRead> KeyMoveRead::decode(std::string_view bytes) {
  std::optional<KeyMoveRead> read = cairn::decode_fields<KeyMoveRead>(kKeyMoveCommandFormat, bytes);
  return read && read->kind <= Kind::kRowNames && read->bytes_max != 0 ? read : std::nullopt;
}

std::string KeyMoveReply::encode() const { return cairn::encode_fields(kKeyMoveCommandFormat, *this); }

std::optional<KeyMoveReply> KeyMoveReply::decode(std::string_view bytes) {
  return cairn::decode_fields<KeyMoveReply>(kKeyMoveCommandFormat, bytes);
}

std::string KeyMoveWrite::encode() const { return cairn::encode_fields(kKeyMoveCommandFormat, *this); }

std::string KeyMoveClaim::encode() const { return cairn::encode_fields(kKeyMoveCommandFormat, *this); }

const CommandSpec kKeyMoveReadCommand = internal_command("\001MOVEREAD", 2, kReadOnly | kUpkeep, nullptr);
const CommandSpec kKeyMovePutCommand =
    internal_command("\001MOVEPUT", -3, kWrite | kDenyOom | kForRange | kUpkeep, &put_moved_rows);
const CommandSpec kKeyMoveDeleteCommand =
    internal_command("\001MOVEDELETE", -3, kWrite | kForRange | kUpkeep, &delete_moved_rows);

}  // namespace cairn::server
