#include "server/commands/inner_commands.h"

#include <charconv>
#include <string>
#include <vector>

#include "server/commands/field_expiries.h"
#include "server/commands/key_access.h"
#include "sharding/key_encoding.h"
#include "storage/rows/row_page.h"

namespace cairn::server {
namespace {

constexpr size_t kElementChunkKeyBytes = 21;  // behind the key: kind, owner, version, number
constexpr size_t kRowsLookedAt = 1000;        // of a hash; the others are taken to be like them
constexpr size_t kRowOverhead = 32;           // what index and bounds of a row take in a memtable, about

// Adds the sealed blocks of a series. The later ones are taken to be like the first ones. False: rows are missing.
bool add_block_bytes(RowView& rows, const KeyAccess& key, size_t& bytes) {
  storage::RowPage page;
  page.prefix = sharding::version_prefix(key.key_prefix(), sharding::RowKind::kBlock, key.meta().version);
  page.rows_max = kRowsLookedAt;
  size_t seen_bytes = 0;
  uint64_t first_ms = UINT64_MAX, last_ms = 0;
  const auto look = [&](std::string_view row_key, std::string_view row) {
    last_ms = get_big_u64(&row_key[page.prefix.size()]);
    first_ms = std::min(first_ms, last_ms);
    seen_bytes += row_key.size() + row.size() + kRowOverhead;
    return true;
  };
  RowView::PageEnd end;
  if (rows.page(page, look, end) == RowState::kNeedsRows) return false;
  double share = 1;
  if (const uint64_t seen_ms = last_ms - first_ms; !end.complete && last_ms > first_ms) {
    page.reverse = true;
    page.start_after = page.prefix + '\xff';
    page.rows_max = 1;
    if (rows.page(page, look, end) == RowState::kNeedsRows) return false;
    constexpr double kShareMin = 1e-4;  // one block far ahead says nothing about their number
    share = std::max(static_cast<double>(seen_ms) / static_cast<double>(last_ms - first_ms), kShareMin);
  }
  bytes += static_cast<size_t>(static_cast<double>(seen_bytes) / share);
  return true;
}

EvalStatus evaluate_memory_usage(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_key(ctx, key)) return *answered;
  if (!key.found()) {
    ctx.reply.null();
    return EvalStatus::kDone;
  }
  const RowResult row = ctx.rows.get(key.meta_key());
  if (row.state == RowState::kNeedsRows) return EvalStatus::kNeedsRows;
  size_t bytes = key.meta_key().size() + row.value.size() + kRowOverhead;
  if (key.chunked()) {
    const size_t chunks = (key.text_size() + key.meta().chunk_bytes - 1) / key.meta().chunk_bytes;
    bytes += key.text_size() + chunks * (key.rows_prefix().size() + 4 + kRowOverhead);
  } else if (key.meta().has_more_rows()) {
    // They are in the order of a hash, so that the first ones stand for all.
    storage::RowPage page;
    page.prefix = key.rows_prefix();
    page.rows_max = kRowsLookedAt;
    size_t rows = 0, rows_bytes = 0;
    const auto look = [&](std::string_view element, std::string_view row) {
      ++rows;
      rows_bytes += element.size() + row.size() + kRowOverhead;
      ElementValue value;
      if (!key.exploded() || !decode_element(key.meta().encoding, row, value) || !value.chunked) return true;
      const size_t chunks = (value.length + value.chunk_bytes - 1) / value.chunk_bytes;
      rows_bytes += value.length + chunks * (key.key_prefix().size() + kElementChunkKeyBytes + kRowOverhead);
      return true;
    };
    RowView::PageEnd end;
    if (ctx.rows.page(page, look, end) == RowState::kNeedsRows) return EvalStatus::kNeedsRows;
    const uint64_t all_rows =
        key.meta().count * (key.meta().type() == ValueType::kSortedSet || key.meta().type() == ValueType::kSet ? 2 : 1);
    bytes += end.complete || rows == 0 ? rows_bytes : std::max(rows_bytes, rows_bytes / rows * all_rows);
  }
  if (key.meta().encoding == Encoding::kSeries && !add_block_bytes(ctx.rows, key, bytes)) return EvalStatus::kNeedsRows;
  return answer(ctx, static_cast<int64_t>(bytes));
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
    needs_rows = KeyAccess(ctx, user_key).load_expiring(fields_each) == KeyState::kNeedsRows || needs_rows;
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  return answer_ok(ctx);
}

}  // namespace

const CommandSpec kExpireDueCommand = internal_command("\001EXPIREDUE", -2, kWrite, &expire_due, true);
const CommandSpec kMemoryUsageCommand = internal_command("\x01MEMORY", 2, kReadOnly, &evaluate_memory_usage, true);
const CommandSpec kSlotKeysCommand =
    internal_command("\x01SLOTKEYS", 2, kReadOnly | kForOneReplica, &evaluate_slot_keys);

}  // namespace cairn::server
