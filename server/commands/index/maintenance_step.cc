#include "server/commands/index/maintenance_step.h"

#include <algorithm>

#include "base/fields.h"
#include "base/plant.h"
#include "server/commands/index/global_index_writer.h"
#include "sharding/key_encoding.h"
#include "sharding/range_descriptor.h"
#include "storage/rows/row_page.h"

namespace cairn::server::indexing {
namespace {
constexpr uint64_t kRowsOfPassStep = 128, kKeysOfDrainStep = 256;
constexpr size_t kTermsOfStep = 2048, kRowsWrittenInStep = 1024, kKeysOfShortStep = 12;
constexpr uint64_t kMetaBytesOfPass = 64;

// Returns where the scan of an index build continues. It needs only the index records and the meta row of each key.
std::string next_row_for_index_build(std::string_view row_key) {
  const std::string_view prefix = sharding::key_prefix_of(row_key), rest = row_key.substr(prefix.size());
  constexpr char kIndex = static_cast<char>(sharding::RowKind::kIndex);
  if (prefix.empty() || rest.empty() || rest.front() > kIndex) return {};
  if (rest.front() < kIndex) return std::string(prefix) + kIndex;
  return index_id_of_row(row_key) ? "" : sharding::meta_row_behind(row_key);
}

class IndexMaintainer {
 public:
  explicit IndexMaintainer(EvalContext& ctx) : ctx_(ctx), rows_(ctx.rows), start_(ctx.rows.written()) {}

  template <bool (IndexMaintainer::*kInSegment)(const Segment&)>
  static EvalStatus evaluate(EvalContext& ctx, Argv argv) {
    IndexMaintainer maintainer(ctx);
    if (argv.size() > 2 && argv[1] == kShortStep) maintainer.keys_left_ = kKeysOfShortStep;
    const sharding::RangeDescriptor& range = *ctx.rows.range;
    std::string& next = maintainer.step_.next;
    next = std::max(std::string(argv.back()), first_key_position_in_slot(range.first_slot));
    bool through = true;
    while (through && ctx.rows.catalog != nullptr && slot_of_key_position(next) <= range.last_slot) {
      const Segment segment(ctx.keyspace, range, slot_of_key_position(next));
      through = (maintainer.*kInSegment)(segment);
      if (through) next = first_key_position_in_slot(segment.end_slot());
    }
    if (through) next.clear();
    return maintainer.complete_ ? answer(ctx, maintainer.step_.encode()) : EvalStatus::kNeedsRows;
  }

  // pass() and drain() return whether the segment is finished.
  bool pass(const Segment& segment) {
    const RowResult row = rows_.get(segment.rows(Part::kHead));
    if (row.state == RowState::kNeedsRows) return complete_ = false;
    Head head = Head::decode(row.value);
    if (head.version != rows_.catalog->version) {
      head.version = rows_.catalog->version;
      head.cursor = first_key_position_in_slot(segment.first_slot());
      // From this level on every leader writes doubt terms, and the pass gives them to the documents of new indexes.
      if (head.doubts_from == 0 && rows_.level >= kIndexRepairsLevel) head.doubts_from = head.built + 1;
    }
    if (head.cursor.empty()) return true;
    if (rows_seen_ >= kRowsOfPassStep || keys_left_ == 0) return false;
    std::vector<std::string> keys;
    std::string next = list_for_pass(segment, head, keys);
    for (const std::string& key : keys) {
      const bool published = refresh(key, segment, head.built);
      // The next step visits this key again.
      if (!published && step_.keys.size() == 1) next = strip_keyspace_prefix(key);
      if (!has_written_enough() || &key == &keys.back()) continue;
      if (step_.keys.empty()) next = behind(strip_keyspace_prefix(key));
      break;
    }
    head.cursor = std::move(next);
    if (head.cursor.empty()) head.built = rows_.catalog->last_id;
    rows_.put(segment.rows(Part::kHead), head.encode());
    return complete_ && head.cursor.empty();
  }

  bool drain(const Segment& segment) {
    std::vector<std::string> stale, outbox;
    const bool all_stale = list(segment.rows(Part::kStale), "", stale);
    for (const std::string& position : stale) {
      if (has_written_enough()) return false;
      refresh(row_key_at_position(ctx_.keyspace, position), segment);
    }
    if (!all_stale || !complete_) return false;
    const bool all = list(segment.rows(Part::kOutbox), step_.next, outbox);
    for (const std::string& position : outbox) {
      if (has_written_enough()) return false;
      look_at_outbox(segment, position);
      step_.next = behind(position);
    }
    return all && complete_;
  }

 private:
  bool has_written_enough() const {
    return terms_ >= kTermsOfStep || rows_.written().since(start_).count >= kRowsWrittenInStep;
  }

  // Lists the next keys to index, and removes the rows of dropped indexes. Returns the cursor after those keys.
  std::string list_for_pass(const Segment& segment, const Head& head, std::vector<std::string>& keys) {
    const storage::RowPage page{
        .prefix = row_key_at_position(ctx_.keyspace, ""),
        .start_after = row_key_at_position(ctx_.keyspace, head.cursor),
        .start_included = true,
        .rows_max = std::clamp<uint64_t>(rows_.first_page_rows, 2, kRowsOfPassStep),
        .value_bytes_max = kMetaBytesOfPass,
        .skip = &next_row_for_index_build,
        .bound = row_key_at_position(ctx_.keyspace, first_key_position_in_slot(segment.end_slot())),
        .written_from_ms = storage::kNoBlocks};
    std::vector<std::string> dropped;
    std::string first_left;  // The position of the first row that a short step leaves to the next one.
    const auto take = [&](std::string_view row_key, std::string_view value) {
      ++rows_seen_;
      const std::string_view key = sharding::key_prefix_of(row_key);
      if (keys_left_ == 0 && keys.back() != key) {
        first_left = strip_keyspace_prefix(row_key);
        return false;
      }
      const std::optional<uint32_t> index = index_id_of_row(row_key);
      if (index && rows_.catalog->has_dropped(*index)) dropped.emplace_back(row_key);
      const bool is_record = index && row_key[key.size() + 1] != static_cast<char>(Part::kOwner);
      const bool wanted = is_record ? *index > head.built && rows_.catalog->find(*index) != nullptr
                                    : !index && sharding::is_meta_row(row_key) && is_unbuilt(key, value, head.built);
      if (wanted && (keys.empty() || keys.back() != key)) {
        keys.emplace_back(key);
        --keys_left_;
      }
      return true;
    };
    RowView::PageEnd end;
    complete_ = rows_.page(page, take, end) == RowState::kFound && complete_;
    if (!complete_) keys.clear();
    for (const std::string& row_key : dropped) rows_.remove(row_key);
    if (head.cursor == first_key_position_in_slot(segment.first_slot())) drop_postings(segment);
    if (!first_left.empty()) return first_left;
    return end.complete ? "" : std::string(strip_keyspace_prefix(end.reached)) + '\0';
  }

  bool is_unbuilt(std::string_view key_prefix, std::string_view meta_row, uint32_t built) const {
    MetaRow meta;
    if (!decode_meta_row(meta_row, meta)) return false;
    return std::ranges::any_of(rows_.catalog->indexes, [&](const search::Definition& index) {
      return index.id > built && meta.type() == indexed_key_type(index) &&
             index.has_prefix_matching(user_key_from_row_prefix(key_prefix));
    });
  }

  // Deletes the postings of dropped indexes. It seeks from one index of the segment to the next.
  void drop_postings(const Segment& segment) {
    storage::RowPage page{.prefix = segment.rows(Part::kPosting), .start_after = {}, .rows_max = 1};
    for (std::optional<uint32_t> index = 0; index && complete_;) {
      page.start_after = segment.postings_prefix(*std::exchange(index, std::nullopt) + 1);
      const auto take = [&](std::string_view row_key, std::string_view /*value*/) {
        index = get_big_u32(&row_key[page.prefix.size()]);
        return false;
      };
      RowView::PageEnd end;
      complete_ = rows_.page(page, take, end) == RowState::kFound;
      if (!index && !end.reached.empty()) take(end.reached, {});  // a row that is being deleted
      if (index && rows_.catalog->has_dropped(*index)) rows_.remove_prefix(segment.postings_prefix(*index));
    }
  }

  // Lists the key positions under `prefix`. Returns false if more remain.
  bool list(const std::string& prefix, std::string_view from, std::vector<std::string>& positions) {
    if (rows_seen_ >= kKeysOfDrainStep) return false;
    const storage::RowPage page{.prefix = prefix,
                                .start_after = prefix + std::string(from),
                                .start_included = true,
                                .rows_max = kKeysOfDrainStep};
    const auto take = [&](std::string_view row_key, std::string_view /*value*/) {
      if (row_key.substr(prefix.size()) != kHasLargeMark) positions.emplace_back(row_key.substr(prefix.size()));
      return positions.size() < kKeysOfDrainStep;
    };
    RowView::PageEnd end;
    complete_ = rows_.page(page, take, end) == RowState::kFound && complete_;
    if (!complete_) positions.clear();
    rows_seen_ += positions.size();
    return end.complete && positions.size() < kKeysOfDrainStep;
  }

  bool hold(const std::string& key_prefix) {
    const bool free = rows_.use_key(user_key_from_row_prefix(key_prefix));
    complete_ = complete_ && free;
    return free;
  }

  // Updates the key's postings. Returns false if its terms must first be published to an index with an id above
  // `built`.
  bool refresh(const std::string& key_prefix, const Segment& segment, uint32_t built = UINT32_MAX) {
    if (!hold(key_prefix)) return true;
    StoredDocument document(rows_, key_prefix);
    KeyIndexEntries entries(rows_, document, KeyIndexEntries::Indexes::kAll);
    const KeyIndexEntries::Unpublished unpublished = entries.summarize_pending_global_terms();
    const bool waits = unpublished.newest > built && !CAIRN_PLANTED("built-before-published");
    if (waits) ask_to_publish(document, unpublished);
    // If a key must wait, the next step also revisits all keys after it.
    if (built == UINT32_MAX || step_.keys.empty()) {
      // The mark goes after the postings have changed, because a query may see a part of a large log entry.
      const std::string stale_mark = segment.rows(Part::kStale).append(strip_keyspace_prefix(key_prefix));
      if (!entries.update_local_postings(segment, start_, built)) {
        rows_.put(stale_mark, {});
      } else if (built == UINT32_MAX) {
        rows_.remove(stale_mark);
      }
      if (unpublished.terms > 0) queue_key_for_global_indexing(rows_, segment, strip_keyspace_prefix(key_prefix));
    }
    complete_ = complete_ && entries.complete();
    return !waits;
  }

  void look_at_outbox(const Segment& segment, const std::string& position) {
    const std::string key_prefix = row_key_at_position(ctx_.keyspace, position);
    if (!hold(key_prefix)) return;
    StoredDocument document(rows_, key_prefix);
    KeyIndexEntries entries(rows_, document, KeyIndexEntries::Indexes::kGlobal);
    const KeyIndexEntries::Unpublished unpublished = entries.summarize_pending_global_terms();
    complete_ = complete_ && entries.complete();
    unpublished.terms > 0 ? ask_to_publish(document, unpublished)
                          : rows_.remove(segment.rows(Part::kOutbox) + position);
  }

  void ask_to_publish(const StoredDocument& document, const KeyIndexEntries::Unpublished& unpublished) {
    step_.keys.emplace_back(document.key());
    terms_ += unpublished.terms;
  }

  EvalContext& ctx_;
  RowView& rows_;
  const RowView::Effects start_;
  MaintenanceStep step_;
  size_t rows_seen_ = 0, terms_ = 0;
  size_t keys_left_ = SIZE_MAX;  // A pass may still index this many keys in this step.
  bool complete_ = true;
};
}  // namespace

void fields(auto& io, MaintenanceStep& step) {
  io(step.next);
  io.until_end(step.keys);
}
std::string MaintenanceStep::encode() const { return to_bytes(*this); }
std::optional<MaintenanceStep> MaintenanceStep::decode(std::string_view bytes) {
  return from_bytes<MaintenanceStep>(bytes);
}

bool is_head_row(std::string_view row_key) {
  return row_key.substr(sharding::key_prefix_of(row_key).size()) == make_index_row_prefix({}, Part::kHead);
}

void drop_segments_before_split_or_merge(RowView& rows, const sharding::RangeDescriptor& ordered) {
  using Kind = sharding::RangeOrder::Kind;
  if (ordered.index_version == 0 || CAIRN_PLANTED("segment-outlives-cut")) return;
  const auto segment_of = [&](uint32_t slot) { return Segment(ordered.keyspace_id, ordered, slot); };
  const auto drop_at = [&](uint32_t bound, uint32_t slot) {
    if (bound % kSegmentSlots != 0) rows.remove_prefix(segment_of(slot).prefix_of_all_rows());
  };
  if (ordered.order.kind == Kind::kSplit) drop_at(ordered.order.slot, ordered.order.slot);
  if (ordered.order.kind != Kind::kFreeze) return;
  drop_at(ordered.first_slot, ordered.first_slot);
  drop_at(ordered.last_slot + 1, ordered.last_slot);
}

const CommandSpec kIndexPassCommand = internal_command("\x01INDEXPASS", -2, kWrite | kDenyOom | kForRange | kUpkeep,
                                                       &IndexMaintainer::evaluate<&IndexMaintainer::pass>);
const CommandSpec kIndexDrainCommand = internal_command("\x01INDEXDRAIN", 2, kWrite | kDenyOom | kForRange | kUpkeep,
                                                        &IndexMaintainer::evaluate<&IndexMaintainer::drain>);

}  // namespace cairn::server::indexing
