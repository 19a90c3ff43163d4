#include "server/commands/index/key_index_entries.h"

#include <algorithm>

#include "server/commands/index/tolerance.h"

namespace cairn::server::indexing {
namespace {
constexpr char kRecordFormat = 'I', kDigestRecordFormat = 'J';  // Neither is the type of a meta row.
constexpr size_t kSplitBytesForDigest = 1024;                   // Less text is split about as fast as it is hashed.

// Reads what a record has before its terms.
std::optional<uint64_t> decode_term_record_digest(Decoder& record) {
  return !record.at_end() && record.u8() == kDigestRecordFormat ? std::optional(record.u64()) : std::nullopt;
}

// UNIQUE must not rest on a hash whose collisions a client can make. An index with that scope has no TEXT anyway.
bool may_have_digest(const search::Definition& index, const StoredDocument& document) {
  return index.scope != search::Scope::kGlobal && !index.of_labels() &&
         (document.has_rows_of_values() || document.inline_hash_bytes() >= kSplitBytesForDigest);
}

bool is_index_selected(const search::Definition& index, KeyIndexEntries::Indexes which) {
  using enum KeyIndexEntries::Indexes;
  if (which == kGlobalAtOnce) return index.scope == search::Scope::kGlobal;
  return which == kGlobal ? index.scope != search::Scope::kLocal : which == kAll || !index.of_labels();
}

// Only an exact term finds its range, and nobody asks for an exact point.
bool is_global_index_term(const search::Definition& index, std::string_view term) {
  const auto field = static_cast<uint8_t>(term.front());
  return field < index.fields.size() && index.fields[field].type != search::FieldType::kGeo;
}

// A record that begins with the empty term does not promise that its postings are there.
bool may_lack_postings(const Terms& record) { return !record.empty() && record.front().empty(); }
}  // namespace

void write_or_delete_term_record(RowView& rows, std::string_view row_key, const Terms& terms,
                                 std::optional<uint64_t> digest) {
  if (terms.empty()) return rows.remove(row_key);
  std::string row(1, digest ? kDigestRecordFormat : kRecordFormat);
  if (digest) put_u64(row, *digest);
  for (const std::string& term : terms) put_bytes(row, term);
  rows.put(row_key, row);
}

KeyIndexEntries::KeyIndexEntries(RowView& rows, StoredDocument& document, Indexes which, Unchanged unchanged)
    : rows_(rows), document_(document) {
  for (const search::Definition& index : rows.catalog->indexes) {
    if (!is_index_selected(index, which) || !index.has_prefix_matching(document.key())) continue;
    const bool digests = may_have_digest(index, document);
    if (digests && unchanged == Unchanged::kSkip && !may_have_changed(index)) continue;
    search::DocumentTerms found = document.compute_index_terms(index);
    entries_.push_back({&index, std::move(found.terms), digests && found.split_bytes >= kSplitBytesForDigest,
                        index.scope != search::Scope::kLocal ? found.excess : std::string_view()});
  }
}

// While the record is on disk, digest() asks for the rows of the values, so that one fetch brings both.
bool KeyIndexEntries::may_have_changed(const search::Definition& index) {
  const RowResult row = rows_.get(term_record_row_key(document_.key_prefix(), Part::kRecord, index.id));
  missing_ = missing_ || row.state == RowState::kNeedsRows;
  Decoder record(row.value);
  const std::optional<uint64_t> before = decode_term_record_digest(record);
  if (!before && !missing_) return true;
  return document_.hash_indexed_content(index) != before && complete();
}

TermChange KeyIndexEntries::diff_stored_terms(Part record, uint32_t index, const Terms& wanted) {
  const RowResult row = rows_.get(term_record_row_key(document_.key_prefix(), record, index));
  missing_ = missing_ || row.state == RowState::kNeedsRows;
  TermChange change;
  if (!complete()) return change;
  Decoder in(row.value);
  change.digest_before = decode_term_record_digest(in);
  while (!in.at_end()) change.before.emplace_back(in.bytes());
  std::ranges::set_difference(wanted, change.before, std::back_inserter(change.added));
  std::ranges::set_difference(change.before, wanted, std::back_inserter(change.removed));
  return change;
}

bool KeyIndexEntries::update_local_postings(const Segment& segment, RowView::Effects start,
                                            uint32_t last_built_index_id) {
  const std::string_view position = strip_keyspace_prefix(document_.key_prefix());
  bool all = true;
  for (const Entry& entry : entries_) {
    if (fails_index(entry)) continue;
    const auto& [index, terms, wants_digest, excess] = entry;
    const std::optional<uint64_t> digest = wants_digest ? document_.hash_indexed_content(*index) : std::nullopt;
    TermChange next = diff_stored_terms(Part::kRecord, index->id, terms);
    const bool anew = index->id > last_built_index_id && !terms.empty();
    const bool record_changes = !next.empty() || digest != next.digest_before;
    if (!complete() || (!record_changes && !anew)) continue;
    const std::string record = term_record_row_key(document_.key_prefix(), Part::kRecord, index->id);
    if (!rows_.written().since(start).within(kPostingsAtOnce)) {
      all = false;
      if (!anew || may_lack_postings(next.before)) continue;
      next.before.emplace(next.before.begin());
      write_or_delete_term_record(rows_, record, next.before);
      continue;
    }
    const Terms& added = anew || may_lack_postings(next.before) ? terms : next.added;
    missing_ = !rows_.work.spend(WorkBudget::kRow * (added.size() + next.removed.size()));
    if (missing_) break;
    for (const std::string& term : next.removed)
      rows_.remove(segment.postings_prefix(index->id, term).append(position));
    for (const std::string& term : added) rows_.put(segment.postings_prefix(index->id, term).append(position), {});
    if (std::ranges::binary_search(added, kLargeTerm)) rows_.put(segment.rows(Part::kStale).append(kHasLargeMark), {});
    if (record_changes) write_or_delete_term_record(rows_, record, terms, digest);
  }
  return all;
}

TermChange KeyIndexEntries::diff_global_terms(const Entry& entry) {
  if (entry.index->scope == search::Scope::kLocal) return {};
  Terms wanted;
  std::ranges::copy_if(entry.terms, std::back_inserter(wanted),
                       [&](const std::string& term) { return is_global_index_term(*entry.index, term); });
  return diff_stored_terms(Part::kPublished, entry.index->id, wanted);
}

KeyIndexEntries::Unpublished KeyIndexEntries::summarize_pending_global_terms() {
  Unpublished left;
  for (const Entry& entry : entries_) {
    if (fails_index(entry)) {  // The attempt to publish reports the failure.
      ++left.terms;
      left.newest = entry.index->id;
      continue;
    }
    const TermChange next = diff_global_terms(entry);
    left.terms += next.added.size() + next.removed.size();
    if (next.added.empty()) continue;
    const bool at_once = entry.index->scope == search::Scope::kGlobal;
    left.at_once = left.at_once || at_once;
    if (at_once || next.before.empty()) left.newest = entry.index->id;
  }
  return left;
}

std::string KeyIndexEntries::refusal_of_write() {
  const auto entry = std::ranges::find_if(entries_, [&](const Entry& one) { return is_newly_too_large(one); });
  if (entry == entries_.end() || !complete()) return {};
  return "ERR the document is too large for the global index " + entry->index->name + ": " + std::string(entry->excess);
}

bool KeyIndexEntries::fails_index(const Entry& entry) {
  return !entry.excess.empty() && rows_.level >= kIndexRepairsLevel && !tolerates(*entry.index, kLeavesOutLarge) &&
         is_newly_too_large(entry);
}

// While an index is built again under a new id, only its predecessor has a record of the document.
bool KeyIndexEntries::is_newly_too_large(const Entry& entry) {
  if (entry.excess.empty()) return false;
  const auto has_left_out = [&](const search::Definition& index) {
    return index.name == entry.index->name &&
           std::ranges::binary_search(diff_stored_terms(Part::kRecord, index.id, {}).before, kLeftOutTerm);
  };
  return std::ranges::none_of(rows_.catalog->indexes, has_left_out) && complete();
}

}  // namespace cairn::server::indexing
