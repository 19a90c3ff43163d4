#include "server/commands/series/block_rows.h"

#include <algorithm>

#include "sharding/key_encoding.h"
#include "storage/rows/row_page.h"

namespace cairn::server::series {
namespace {
// A command runs again for each page that comes from disk, so pages grow.
constexpr uint64_t kBlockPageGrowth = 8;
constexpr uint64_t kBlockPageRowsMax = uint64_t{1} << 30;
}  // namespace

uint64_t keyspace_retention_start_ms(const RowView& rows) {
  if (rows.retention_ms == 0) return 0;
  return rows.now_ms() >= rows.retention_ms ? rows.now_ms() - rows.retention_ms + 1 : 0;
}

std::string BlockRows::row_key(uint64_t end_ms) const {
  std::string key = sharding::version_prefix(key_prefix_, sharding::RowKind::kBlock, head_.version);
  put_big_u64(key, end_ms);
  return key;
}

void BlockRows::visit_blocks(uint64_t low_ms, uint64_t high_ms, End from, uint64_t expected, const Visit& visit) {
  RowView& rows = call_.ctx.rows;
  const uint64_t kept_ms = keyspace_retention_start_ms(rows), end_ms = std::min(high_ms + 1, head_.sealed_end_ms);
  // Round the bound down, so that a retry a moment later requests the same page.
  if (kept_ms != 0 && low_ms <= kept_ms) low_ms = kept_ms - kept_ms % rows.block_period_ms;
  low_ms = std::max(low_ms, head_.oldest_ms);
  if (low_ms >= end_ms) return;
  storage::RowPage page;
  page.prefix = sharding::version_prefix(key_prefix_, sharding::RowKind::kBlock, head_.version);
  page.reverse = from == End::kHigh;
  page.start_after = row_key(page.reverse ? end_ms : low_ms);
  page.start_included = !page.reverse;
  page.bound = row_key(page.reverse ? low_ms : end_ms);
  page.rows_max = std::min(expected, rows.first_page_rows);
  if (rows.retention_ms != 0 && !head_.was_ahead) page.written_from_ms = low_ms - std::min(low_ms, kAheadMsMax);
  bool more = true;
  const auto see = [&](std::string_view key, std::string_view value) {
    if (!call_.spend(WorkBudget::of_scanned(value.size()))) return more = false;
    Decoder in(value);
    const Name name{get_big_u64(&key[key.size() - sizeof(uint64_t)]), in.varint()};
    const bool dead = name.end_ms < kept_ms || (name.death_ms != 0 && name.death_ms <= rows.now_ms());
    if (in.ok() && (dead || in.at_end())) return true;
    const std::optional<BlockHeader> header = decode_block_header(in.rest());
    if (!header || header->last_ms > name.end_ms) return more = call_.record_read_result(KeyState::kCorrupt);
    return more = visit({name, *header, in.rest()}) && call_.ok();
  };
  while (call_.ok() && call_.spend(WorkBudget::kSeek)) {
    RowView::PageEnd end;
    if (rows.page(page, std::ref(see), end) == RowState::kNeedsRows) call_.rows_missing();
    if (!more || end.complete) return;
    page.start_after = std::move(end.reached);
    page.start_included = false;
    page.rows_max = std::min(page.rows_max * kBlockPageGrowth, kBlockPageRowsMax);
  }
}

bool BlockRows::decode(const Block& block, Samples& out) {
  out.clear();
  return call_.spend(work_to_decode(block.header.count)) &&
         call_.record_read_result(decode_block(block.bytes, out) ? KeyState::kFound : KeyState::kCorrupt);
}

// With a retention, an emptied block keeps its row. A tombstone never expires, so it would keep its file from being
// dropped.
void BlockRows::write_block(Name name, std::span<const Sample> samples) {
  RowView& rows = call_.ctx.rows;
  if (!call_.ok() || !call_.spend(work_to_encode(samples.size()))) return;
  if (rows.retention_ms != 0) {
    name.death_ms = std::max({name.death_ms, name.end_ms + rows.retention_ms, head_.emptied_death_ms});
    if (samples.empty()) head_.emptied_death_ms = name.death_ms;
  }
  std::string& row = value_scratch();
  put_varint(row, name.death_ms);
  if (!samples.empty()) {
    append_encoded_sample_block(row, samples,
                                head_.options.packing == Packing::kGorilla ? Codec::kGorilla : Codec::kDecimal);
    head_.oldest_ms = head_.sealed_end_ms == 0 ? name.end_ms : std::min(head_.oldest_ms, name.end_ms);
    head_.sealed_end_ms = std::max(head_.sealed_end_ms, name.end_ms + 1);
  }
  samples.empty() && name.death_ms == 0 ? rows.remove(row_key(name.end_ms)) : rows.put(row_key(name.end_ms), row);
  call_.wrote_row();
}

void BlockRows::delete_blocks_before(uint64_t before_ms, size_t blocks_max) {
  if (head_.oldest_ms >= before_ms) return;
  std::vector<Name> old;
  uint64_t oldest_ms = head_.sealed_end_ms;
  visit_blocks(0, kTimeMax, End::kLow, blocks_max + 1, [&](const Block& block) {
    const bool goes = block.name.end_ms < before_ms && old.size() < blocks_max;
    goes ? old.push_back(block.name) : void(oldest_ms = block.name.end_ms);
    return goes;
  });
  for (const Name name : old) write_block(name, {});
  head_.oldest_ms = oldest_ms;
}

}  // namespace cairn::server::series
