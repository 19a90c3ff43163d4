#include "server/commands/json/document.h"

#include <algorithm>

#include "sharding/key_encoding.h"

namespace cairn::server::json {
namespace {
std::string piece_row_name(uint64_t id) {
  std::string name(1, 'j');
  put_big_u64(name, id);
  return name;
}
}  // namespace

bool Match::is_same_or_ancestor_of(const Match& inner) const {
  return std::ranges::mismatch(place, inner.place).in1 == place.end();
}

void sort_and_deduplicate_matches(Matches& matches) {
  std::ranges::sort(matches, [](const Match& a, const Match& b) { return a.place < b.place; });
  matches.erase(std::ranges::unique(matches, {}, &Match::place).begin(), matches.end());
}

void remove_nested_matches(Matches& matches) {
  if (matches.size() < 2) return;
  sort_and_deduplicate_matches(matches);
  size_t kept = 1;
  for (size_t i = 1; i < matches.size(); ++i) {
    if (!matches[kept - 1].is_same_or_ancestor_of(matches[i])) std::swap(matches[kept++], matches[i]);
  }
  matches.resize(kept);
}

Document::Document(Call& call, std::string_view key) : Source(call.ctx.rows.work), rows_(call, key, Encoding::kJson) {
  if (!call.ok() || !exists()) return;
  const std::optional<Head> head = wrong_type() ? std::nullopt : Head::decode(rows_.header());
  if (!head) {
    fail(wrong_type() ? kWrongType : kCorruptRow);
    return;
  }
  head_ = *head;
  root_ = decode_json_value(head_.root);
  raise_step_limit_for(head_.piece_bytes + head_.root.size());
}

Result<void> Document::status() {
  if (must_run_again()) rows_.call().rows_missing();
  if (complete() && rows_.call().ok()) return {};
  return Error{ErrorCode::kInvalidArgument, error()};
}

Source::PieceState Document::read_piece(uint64_t id, std::string_view& bytes) {
  const std::optional<std::string_view> row = rows_.get_row(piece_row_name(id));
  bytes = row.value_or("");
  return row ? PieceState::kFound : rows_.call().ok() ? PieceState::kAbsent : PieceState::kNotInMemory;
}

Result<Matches> Document::find_path_matches(std::span<const Step> steps, size_t max_matches) {
  constexpr uint64_t kStepsOfMatch = 8;
  Matches matches;
  size_t place_numbers = 0;
  const auto take = [&](const Value& value, const Place& place) {
    place_numbers += place.size();
    if (matches.size() == kMatchesMax || place_numbers > kPlaceNumbersMax) fail(kTooManyMatches);
    matches.push_back({value, place});
    return spend(kStepsOfMatch + place.size()) && matches.size() < max_matches;
  };
  visit_matches(*this, root_, steps, std::ref(take));
  CAIRN_TRY_VOID(status());
  return matches;
}

std::string_view Document::retain_bytes(std::string bytes) { return rows_.call().ctx.rows.keep(std::move(bytes)); }

Result<void> Document::apply_and_store_edits(std::vector<Edit> edits, std::string_view event) {
  CAIRN_TRY_VOID(status());
  if (edits.empty()) return {};
  for (const Edit& edit : edits) raise_step_limit_for(edit.items.size());
  const PieceChanges changes = apply_edits(*this, head_, std::move(edits), rows_.call().ctx.rows.json_piece_bytes);
  CAIRN_TRY_VOID(status());
  store_piece_changes(changes, event);
  return {};
}

Result<void> Document::replace_root(const Parsed& value, std::string_view event) {
  CAIRN_TRY_VOID(status());
  raise_step_limit_for(value.bytes.size());
  constexpr std::string_view kNull{"\0", 1};
  const PieceChanges changes = apply_edits(*this, {.root = kNull}, {Edit::replacement({0U}, value.bytes)},
                                           rows_.call().ctx.rows.json_piece_bytes);
  CAIRN_TRY_VOID(status());
  if (rows_.count > 1 || rows_.exploded()) rows_.clear_rows_for_rewrite();
  rows_.count = 1;
  rows_.use_row_layout_if_large(changes.written.size());
  store_piece_changes(changes, event);
  return {};
}

// The count of the collection is the number of pieces plus one, so it is never 0.
void Document::store_piece_changes(const PieceChanges& changes, std::string_view event) {
  for (const uint64_t id : changes.removed) rows_.remove_row(piece_row_name(id));
  for (const auto& [id, bytes] : changes.written) rows_.put_row(piece_row_name(id), bytes);
  rows_.count += static_cast<uint64_t>(changes.added_pieces);
  rows_.save_or_delete_if_empty(changes.head);
  if (!event.empty()) rows_.announce(event);
}

void Document::delete_key_and_notify(std::string_view event) {
  rows_.announce(event);
  rows_.delete_key_and_reset();
}

StoredSource::StoredSource(RowView& rows, std::string_view key_prefix, const MetaRow& meta)
    : Source(rows.work), rows_(rows) {
  Decoder in(meta.payload.substr(kCollectionNumbersBytes + 1));
  const std::optional<Head> head = Head::decode(in.bytes());
  if (!head) {
    fail_as_corrupt();
    return;
  }
  root_ = decode_json_value(head->root);
  raise_step_limit_for(head->piece_bytes + head->root.size());
  inline_rows_ = in.rest();
  if (meta.version != 0)
    row_prefix_ = sharding::version_prefix(key_prefix, sharding::RowKind::kCollection, meta.version);
}

Source::PieceState StoredSource::read_piece(uint64_t id, std::string_view& bytes) {
  const std::string name = piece_row_name(id);
  for (Decoder in(inline_rows_); !in.at_end();) {
    const bool found = in.bytes() == name;
    bytes = in.bytes();
    if (found) return PieceState::kFound;
  }
  const RowResult row = row_prefix_.empty() ? RowResult() : rows_.get(row_prefix_ + name);
  bytes = row.value;
  if (row.state == RowState::kNeedsRows) return PieceState::kNotInMemory;
  return row.state == RowState::kFound ? PieceState::kFound : PieceState::kAbsent;
}

}  // namespace cairn::server::json
