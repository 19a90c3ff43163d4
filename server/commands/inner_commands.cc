#include "server/commands/inner_commands.h"

#include <charconv>
#include <string>
#include <vector>

#include "server/commands/databases.h"
#include "server/commands/field_expiries.h"
#include "server/commands/key_access.h"
#include "server/commands/key_size.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {

// The later rows of a key are taken to be like the first ones. A row's index and bounds take about 32 bytes of memory.
constexpr SizeEstimate kMemoryEstimate{.rows_looked_at = 1000, .row_overhead = 32};

EvalStatus evaluate_memory_usage(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_key(ctx, key)) return *answered;
  if (!key.found()) {
    ctx.reply.null();
    return EvalStatus::kDone;
  }
  const std::optional<size_t> bytes = estimate_size(ctx.rows, key, kMemoryEstimate);
  return bytes ? answer(ctx, static_cast<int64_t>(*bytes)) : EvalStatus::kNeedsRows;
}

EvalStatus evaluate_slot_keys(EvalContext& ctx, Argv argv) {
  const bool count = argv[1].empty();
  uint64_t most = 0;
  std::from_chars(argv[1].data(), argv[1].data() + argv[1].size(), most);
  std::vector<std::string> keys;
  size_t bytes = 0;  // of them
  int64_t found = 0;
  if (count || most > 0) {
    const RowState state =
        ctx.rows.scan(sharding::slot_bound(ctx.keyspace, ctx.slot), [&](std::string_view row, std::string_view value) {
          MetaRow meta;
          if (!sharding::is_meta_row(row) || !decode_meta_row(value, meta)) return true;
          if (meta.is_due(ctx.rows.now_ms())) return true;
          ++found;
          if (count) return true;
          if (const auto key = sharding::decode_row_key(row)) {
            bytes += key->user_key.size();
            keys.push_back(key->user_key);
          }
          return keys.size() < most && bytes <= kReplyBytesMax;
        });
    if (state == RowState::kNeedsRows) return EvalStatus::kNeedsRows;
  }
  if (count) return answer(ctx, found);
  if (!ctx.reply.has_room(bytes)) return refuse_long_reply(ctx);
  ctx.reply.array(keys.size());
  for (const std::string& key : keys) ctx.reply.bulk(key);
  return EvalStatus::kDone;
}

EvalStatus expire_due(EvalContext& ctx, Argv argv) {
  bool needs_rows = false;
  const size_t fields_each = 1 + kFieldsExpiredAtOnce / (argv.size() - 1);  // a hash with more stays due
  for (const std::string_view user_key : argv.subspan(1)) {
    // Only the keyspace that serves a key may expire it. The rows here are a copy, or are being copied.
    if (is_key_routed_to_other_keyspace(ctx, user_key)) continue;
    needs_rows = KeyAccess(ctx, user_key).load_expiring(fields_each) == KeyState::kNeedsRows || needs_rows;
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  return answer_ok(ctx);
}

}  // namespace

const CommandSpec kExpireDueCommand = internal_command("\001EXPIREDUE", -2, kWrite | kUpkeep, &expire_due, true);
const CommandSpec kMemoryUsageCommand = internal_command("\x01MEMORY", 2, kReadOnly, &evaluate_memory_usage, true);
const CommandSpec kSlotKeysCommand =
    internal_command("\x01SLOTKEYS", 2, kReadOnly | kForOneReplica, &evaluate_slot_keys);

}  // namespace cairn::server
