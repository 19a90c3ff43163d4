#include "server/commands/key_move/moved_series.h"

#include <algorithm>

#include "server/commands/databases.h"
#include "server/commands/key_move/moved_rows.h"
#include "server/commands/series/block_rows.h"
#include "server/commands/series/series_format.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

bool add_block_deadline(const storage::Op& op, const Retention& retention, std::string& value) {
  Decoder in(op.value);
  if (in.varint() != 0 || !in.ok()) return false;
  put_varint(value, get_big_u64(&op.key[op.key.size() - sizeof(uint64_t)]) + retention.ms);
  value += in.rest();
  return true;
}

bool add_idle_deadline(const storage::Op& op, const Retention& retention, uint64_t now_ms, std::string& value) {
  MetaRow meta;
  series::Head head;
  if (!decode_meta_row(op.value, meta) || meta.encoding != Encoding::kSeries || meta.idle_ms != 0 ||
      !head.decode(meta.payload))
    return false;
  head.extend_idle_expiry(now_ms, retention.ms, retention.block_period_ms());
  head.was_ahead = head.was_ahead || (head.newest && head.newest->ms > now_ms + series::kAheadMsMax);
  append_meta_header(value, Encoding::kSeries, meta.expire_ms);
  head.encode(value);
  return true;
}

}  // namespace

storage::Op with_series_deadline(storage::Op op, const Retention& retention, uint64_t now_ms, std::string& scratch) {
  if (retention.ms == 0 || op.kind != storage::OpKind::kPut) return op;
  scratch.clear();
  const SeriesRow row = series_row_named_by(op.key);
  if ((row == SeriesRow::kBlock && add_block_deadline(op, retention, scratch)) ||
      (row == SeriesRow::kMeta && add_idle_deadline(op, retention, now_ms, scratch)))
    op.value = scratch;
  return op;
}

std::vector<std::string> series_separated_from(const storage::Op& op, std::string_view key,
                                               std::span<const std::string> prefixes, KeyspaceId target) {
  series::Settings settings;
  if (op.kind != storage::OpKind::kPut || series_row_named_by(op.key) != SeriesRow::kSettings ||
      !settings.decode(op.value))
    return {};
  std::vector<std::string> partners;
  if (settings.source) partners.push_back(*settings.source);
  for (const series::Rule& rule : settings.rules) partners.push_back(rule.destination);
  std::erase_if(partners, [&](const std::string& partner) {
    return std::ranges::any_of(prefixes, [&](const std::string& prefix) { return partner.starts_with(prefix); }) &&
           (sharding_bits(target) == kWholeKeyspace ||
            (!is_ordered(target) && sharding::key_slot(partner) == sharding::key_slot(key)));
  });
  return partners;
}

}  // namespace cairn::server
