#include "server/commands/index/index_updater.h"

#include <algorithm>

#include "base/plant.h"
#include "server/commands/databases.h"
#include "server/commands/index/global_index_writer.h"
#include "server/commands/index/key_index_entries.h"
#include "server/commands/leaving.h"
#include "sharding/key_encoding.h"
#include "sharding/token_keys.h"

namespace cairn::server::indexing {
namespace {
// The writes of a transaction across ranges cannot move to a background thread, so their index work is limited.
constexpr size_t kKeysOfShareAtOnce = 1024;
}  // namespace

void IndexUpdater::track_key_of_written_row(std::string_view row_key, bool is_prefix) {
  const std::string_view prefix = sharding::key_prefix_of(row_key), rest = row_key.substr(prefix.size());
  if (prefix.empty() || rest.empty()) return;
  const auto kind = static_cast<sharding::RowKind>(rest.front());
  const bool published = kind == sharding::RowKind::kIndex && rest.substr(1).starts_with(char(Part::kPublished));
  if ((kind == sharding::RowKind::kIndex && !published) || sharding::is_token_row(row_key)) return;
  // Adding a sample changes no label. Rows that are copied in bulk are not reported individually.
  constexpr size_t kSettingsRest = 1 + sizeof(uint64_t) + 1;
  const bool settings = kind == sharding::RowKind::kCollection && rest.size() == kSettingsRest && rest.back() == 'l';
  const bool labels =
      (is_prefix || settings || rows_.bulk != nullptr) && rows_.catalog->find_series_label_index() != nullptr;
  if (keys_.empty() || keys_.back().prefix != prefix) {
    std::optional<std::string> name;
    const auto covers = [&](const search::Definition& index) {
      return !index.of_labels() &&
             index.has_prefix_matching(name ? *name : name.emplace(user_key_from_row_prefix(prefix)));
    };
    if (!labels && std::ranges::none_of(rows_.catalog->indexes, covers)) return;
    keys_.push_back({std::string(prefix)});
  }
  keys_.back().written |= !published;
  keys_.back().labels |= labels;
  keys_.back().published |= published;
}

std::vector<IndexUpdater::Key> IndexUpdater::take_deduplicated_changed_keys() {
  std::vector<Key> noted = std::exchange(keys_, {}), keys;
  if (noted.size() == 1) return noted;
  std::ranges::sort(noted, {}, &Key::prefix);
  for (Key& key : noted) {
    if (keys.empty() || keys.back().prefix != key.prefix) keys.push_back({std::move(key.prefix)});
    keys.back().written |= key.written;
    keys.back().labels |= key.labels;
    keys.back().published |= key.published;
  }
  return keys;
}

EvalStatus IndexUpdater::update_indexes_in_range(const CommandSpec& spec, RespWriter& reply, size_t reply_start) {
  if (keys_.empty()) return EvalStatus::kDone;
  const std::vector<Key> keys = take_deduplicated_changed_keys();
  EvalContext ctx{rows_, reply, {get_big_u32(keys.front().prefix.data())}};
  if (const Answered answered = has_databases(ctx) ? enter_database(ctx, 0) : std::nullopt) return *answered;
  const bool is_share = spec.step_kind != StepKind::kNone;
  const RowView::Effects start = rows_.written();
  bool complete = true;
  for (size_t i = 0; i < keys.size() && !rows_.work.exceeded(); ++i) {
    if (get_big_u32(keys[i].prefix.data()) != ctx.keyspace.value) continue;  // The key belongs to another database.
    if (!keys[i].written && !is_share) continue;
    if (is_share && i >= kKeysOfShareAtOnce) {
      mark_postings_stale(keys[i].prefix);
      continue;
    }
    const Step step = reindex_key(keys[i], writes_for_client(spec), start);
    rows_.end_command();
    complete = complete && step == Step::kDone;
    if (step != Step::kLeaves && step != Step::kRefused) continue;
    forget();
    reply.rollback(reply_start);
    step == Step::kLeaves ? write_leaving(reply.buffer()) : reply.error(std::exchange(refusal_, {}));
    return EvalStatus::kRefused;
  }
  forget();
  return complete && !rows_.work.exceeded() ? EvalStatus::kDone : EvalStatus::kNeedsRows;
}

// A global posting that is left over does no harm, so only a new term needs a transaction at once.
IndexUpdater::Step IndexUpdater::reindex_key(const Key& key, bool may_leave, RowView::Effects start) {
  (void)rows_.work.spend(2 * WorkBudget::kRow);
  StoredDocument document(rows_, key.prefix);
  document.refuse_long_values();
  // A publication may empty the key's place in the outbox, and that needs the terms of every index.
  KeyIndexEntries entries(rows_, document,
                          key.labels ? KeyIndexEntries::Indexes::kAll : KeyIndexEntries::Indexes::kNamed,
                          key.published ? KeyIndexEntries::Unchanged::kCompare : KeyIndexEntries::Unchanged::kSkip);
  if (document.state() == StoredDocument::State::kHasLongValue) {
    // A transaction can read the value, to publish its terms or to find it too large.
    const auto is_global = [](const KeyIndexEntries::Entry& entry) {
      return entry.index->scope != search::Scope::kLocal;
    };
    if (may_leave && std::ranges::any_of(entries.entries(), is_global)) return Step::kLeaves;
    mark_postings_stale(key.prefix);
    return Step::kDone;
  }
  if (may_leave && !(refusal_ = entries.refusal_of_write()).empty()) return Step::kRefused;
  const KeyIndexEntries::Unpublished unpublished = entries.summarize_pending_global_terms();
  if (may_leave && unpublished.at_once && !CAIRN_PLANTED("global-term-waits")) return Step::kLeaves;
  const std::string_view position = strip_keyspace_prefix(key.prefix);
  const Segment segment({get_big_u32(key.prefix.data())}, *rows_.range, slot_of_key_position(position));
  if (!entries.update_local_postings(segment, start)) mark_postings_stale(key.prefix);
  if (unpublished.terms > 0) {
    queue_key_for_global_indexing(rows_, segment, position);
    left_work_ = true;
  } else if (key.published) {
    rows_.remove(segment.rows(Part::kOutbox).append(position));
  }
  return entries.complete() ? Step::kDone : Step::kNeedsRows;
}

// Marks the key's postings as stale. Until they are refreshed, every query of its segment reads the key.
void IndexUpdater::mark_postings_stale(std::string_view key_prefix) {
  const std::string_view position = strip_keyspace_prefix(key_prefix);
  const Segment segment({get_big_u32(key_prefix.data())}, *rows_.range, slot_of_key_position(position));
  rows_.put(segment.rows(Part::kStale).append(position), {});
  left_work_ = true;
}

EvalStatus IndexUpdater::add_terms_to_global_indexes(const CommandSpec& spec, RespWriter& reply, size_t reply_start) {
  GlobalIndexWriter publication(rows_);
  for (const Key& key : take_deduplicated_changed_keys()) {
    if (!rows_.work.spend(2 * WorkBudget::kRow)) break;
    if (key.written) publication.publish_terms_if_any_added(key.prefix, (spec.flags & (kWrite | kUpkeep)) == kWrite);
  }
  forget();
  if (!publication.complete() || rows_.work.exceeded()) return EvalStatus::kNeedsRows;
  if (!publication.violation()) return EvalStatus::kDone;
  reply.rollback(reply_start);
  reply.error(publication.violation()->error);
  return EvalStatus::kRefused;
}

}  // namespace cairn::server::indexing
