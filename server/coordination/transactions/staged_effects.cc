#include "server/coordination/transactions/staged_effects.h"

#include <algorithm>
#include <set>

#include "server/replica/evaluation/background_writes.h"

namespace cairn::server {
namespace {
// A leader evaluates a piece on its event loop.
constexpr RowView::Effects kStagedPieceMax{512U << 10U, 4000};
// The leader stores the list of prefixes in one row.
constexpr size_t kStagedPrefixesMax = 1000;

// Returns the version prefix of the row if no committed row can have it, and otherwise nothing.
std::string_view new_version_prefix_of(std::string_view row_key, TransactionReadCache& rows) {
  const std::string_view prefix = version_prefix_of(row_key);
  const TransactionReadCache::Key* key = prefix.empty() ? nullptr : rows.find_or_add_key_of_row(row_key);
  return key != nullptr && get_big_u64(&prefix[prefix.size() - sizeof(uint64_t)]) > key->versions ? prefix : "";
}

bool deletes_rows_under(const storage::WriteBatch& operations, const std::set<std::string_view>& prefixes) {
  storage::BatchReader reader(operations.bytes());
  for (storage::Op op{}; reader.next(op);) {
    if (op.kind == storage::OpKind::kPut) continue;
    const auto next = prefixes.lower_bound(op.key);
    const bool covers = op.kind != storage::OpKind::kDelete && next != prefixes.end() && next->starts_with(op.key);
    if (covers || prefixes.contains(version_prefix_of(op.key))) return true;
  }
  return false;
}
}  // namespace

std::optional<StagedEffects> StagedEffects::take_from(storage::WriteBatch& effects, std::span<const RowCopy> copies,
                                                      RowView::Effects entry_max, TransactionReadCache& rows) {
  const auto size_of = [](const storage::WriteBatch& batch) {
    return RowView::Effects{batch.bytes().size(), batch.count()};
  };
  const size_t rows_max = std::min(kStagedPieceMax.count, entry_max.count);
  StagedEffects staged;
  storage::WriteBatch rest;
  std::set<std::string_view> prefixes;
  for (const RowCopy& copy : copies) prefixes.insert(copy.to);
  storage::BatchReader reader(effects.bytes());
  for (storage::Op op{}; reader.next(op);) {
    const std::string_view prefix = op.kind == storage::OpKind::kPut ? new_version_prefix_of(op.key, rows) : "";
    if (prefix.empty()) {
      rest.add(op);
      continue;
    }
    prefixes.insert(prefix);
    if (staged.pieces.empty() || staged.pieces.back().count() >= rows_max ||
        staged.pieces.back().bytes().size() >= kStagedPieceMax.bytes)
      staged.pieces.emplace_back();
    staged.pieces.back().add(op);
  }
  if (prefixes.size() > kStagedPrefixesMax || !size_of(rest).within(entry_max) || deletes_rows_under(rest, prefixes))
    return std::nullopt;
  for (const std::string_view prefix : prefixes) put_bytes(staged.prefixes, prefix);
  staged.copies.assign(copies.begin(), copies.end());
  if (!copies.empty())
    staged.next_page = {
        .prefix = copies.front().from, .start_after = {}, .rows_max = rows_max, .bytes_max = kStagedPieceMax.bytes};
  effects = std::move(rest);
  return staged;
}

void StagedEffects::add_copied_page(const RowAnswer::Page& page) {
  const RowCopy& copy = copies.front();
  storage::WriteBatch piece;
  for (const auto& [row_key, value] : page.rows) {
    const std::string_view suffix = std::string_view(row_key).substr(copy.from.size());
    if (!copy.keeps || copy.keeps(suffix, value)) piece.put(std::string(copy.to).append(suffix), value);
  }
  if (piece.count() != 0) pieces.push_back(std::move(piece));
  next_page.start_after = page.end.complete ? "" : page.end.reached;
  if (page.end.complete) copies.pop_front();
  if (!copies.empty()) next_page.prefix = copies.front().from;
}

}  // namespace cairn::server
