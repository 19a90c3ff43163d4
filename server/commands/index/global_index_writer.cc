#include "server/commands/index/global_index_writer.h"

#include <algorithm>

#include "base/plant.h"
#include "server/commands/index/tolerance.h"
#include "server/commands/rows/row_class.h"
#include "sharding/range_descriptor.h"
#include "storage/rows/row_page.h"

namespace cairn::server::indexing {
namespace {
constexpr size_t kTermsOfPublication = 4096;  // After writing this many terms, one transaction starts no further index.
constexpr uint64_t kOwnersAtOnce = 16;
constexpr char kOutboxFormat = 'I';

EvalStatus update_global_indexes_for_keys(EvalContext& ctx, Argv argv) {
  if (ctx.rows.catalog == nullptr || !ctx.rows.across_ranges) return answer_ok(ctx);
  GlobalIndexWriter publication(ctx.rows);
  for (const std::string_view key : argv.subspan(1))
    publication.update_global_indexes_for_key(prefix_of_key(ctx.keyspace, key));
  if (!publication.complete()) return EvalStatus::kNeedsRows;
  const auto& violation = publication.violation();
  if (!violation) return answer_ok(ctx);
  ctx.reply.array(2);
  ctx.reply.integer(violation->index);
  ctx.reply.bulk(violation->failure);
  return EvalStatus::kRefused;
}
}  // namespace

void queue_key_for_global_indexing(RowView& rows, const Segment& segment, std::string_view position) {
  std::string row(1, kOutboxFormat);
  put_varint(row, rows.now_ms());
  rows.put(segment.rows(Part::kOutbox).append(position), row);
}

uint64_t outbox_row_time_ms(std::string_view outbox_row) { return Decoder(outbox_row.substr(1)).varint(); }

std::string GlobalIndexWriter::term_owners_row_prefix(const search::Definition& index, std::string_view term) const {
  return make_index_row_prefix(prefix_of_key(rows_.range->keyspace_id, key_for_global_index_term(index.id, term)),
                               Part::kOwner);
}

void GlobalIndexWriter::publish_terms_if_any_added(const std::string& key_prefix, bool is_for_client) {
  StoredDocument document(rows_, key_prefix);
  KeyIndexEntries entries(rows_, document, KeyIndexEntries::Indexes::kGlobal);
  if (std::string error = is_for_client ? entries.refusal_of_write() : ""; !error.empty() && !violation_)
    violation_ = Violation{0, std::move(error), {}};
  for (const KeyIndexEntries::Entry& entry : entries.entries()) {
    if (entry.index->scope != search::Scope::kGlobal) continue;
    const TermChange change = entry.terms.empty() ? TermChange() : entries.diff_global_terms(entry);
    if (!change.added.empty()) write_term_changes(document, *entry.index, change);
    // The term's owner may have lost its posting, so a duplicate would go unnoticed.
    const auto is_unique = [&](const std::string& term) { return search::is_term_of_unique_field(*entry.index, term); };
    if (is_for_client && !violation_ && std::ranges::any_of(change.added, is_unique) &&
        awaits_repair(*rows_.catalog, *entry.index)) {
      violation_ = Violation{0,
                             "TRYAGAIN unique index " + entry.index->name +
                                 " is being rebuilt after a recovery; the command was not applied",
                             {}};
    }
  }
  complete_ = complete_ && entries.complete();
}

void GlobalIndexWriter::update_global_indexes_for_key(const std::string& key_prefix) {
  StoredDocument document(rows_, key_prefix);
  document.delete_expired_key_or_fields();
  KeyIndexEntries entries(rows_, document, KeyIndexEntries::Indexes::kGlobal);
  for (const KeyIndexEntries::Entry& entry : entries.entries()) {
    if (entries.fails_index(entry) && !violation_) {
      const std::string key = sharding::quoted(document.key().substr(0, kIndexedKeyBytesMax));
      violation_ =
          Violation{entry.index->id, {}, std::string(kTooLargeFailure) + key + ": " + std::string(entry.excess)};
    }
    const TermChange change = written_ >= kTermsOfPublication ? TermChange() : entries.diff_global_terms(entry);
    const bool had_violation = violation_.has_value();
    if (!change.empty()) write_term_changes(document, *entry.index, change);
    if (!had_violation && tolerates(*entry.index, kKeepsDuplicates)) violation_.reset();
  }
  complete_ = complete_ && entries.complete();
}

void GlobalIndexWriter::write_term_changes(StoredDocument& document, const search::Definition& index,
                                           const TermChange& change) {
  const size_t count = change.added.size() + change.removed.size();
  written_ += count;
  complete_ = rows_.work.spend(WorkBudget::kRow * count) && complete_;
  if (rows_.work.exceeded()) return;
  for (const std::string& term : change.removed)
    rows_.remove(term_owners_row_prefix(index, term).append(document.key()));
  for (const std::string& term : change.added) {
    if (search::is_term_of_unique_field(index, term) && !CAIRN_PLANTED("unique-unchecked"))
      claim_unique_term(document, index, term);
    rows_.put(term_owners_row_prefix(index, term).append(document.key()), {});
  }
  Terms kept, published;
  std::ranges::set_difference(change.before, change.removed, std::back_inserter(kept));
  std::ranges::merge(kept, change.added, std::back_inserter(published));
  write_or_delete_term_record(rows_, term_record_row_key(document.key_prefix(), Part::kPublished, index.id), published);
}

// The posting of another key proves nothing: that key may have expired, or have another value by now.
void GlobalIndexWriter::claim_unique_term(StoredDocument& document, const search::Definition& index,
                                          const std::string& term) {
  const std::string prefix = term_owners_row_prefix(index, term);
  std::vector<std::string> owners;
  const auto take = [&](std::string_view row_key, std::string_view /*value*/) {
    if (row_key.substr(prefix.size()) != document.key()) owners.emplace_back(row_key.substr(prefix.size()));
    return true;
  };
  RowView::PageEnd end;
  if (rows_.page({.prefix = prefix, .start_after = {}, .rows_max = kOwnersAtOnce}, take, end) != RowState::kFound)
    complete_ = false;
  for (const std::string& name : owners) {
    StoredDocument owner(rows_, prefix_of_key(rows_.range->keyspace_id, name));
    owner.delete_expired_key_or_fields();
    KeyIndexEntries entries(rows_, owner, KeyIndexEntries::Indexes::kGlobalAtOnce);
    const auto entry = std::ranges::find(entries.entries(), &index, &KeyIndexEntries::Entry::index);
    if (entry == entries.entries().end()) continue;
    TermChange change = entries.diff_global_terms(*entry);
    complete_ = complete_ && entries.complete();
    if (!entries.complete()) continue;
    if (std::ranges::binary_search(entry->terms, term)) {
      const std::string& field = index.fields.at(static_cast<uint8_t>(term.front())).alias;
      if (violation_) continue;
      violation_ =
          Violation{index.id, "ERR unique index " + index.name + ": the value of " + field + " belongs to another key",
                    "the keys " + sharding::quoted(name) + " and " + sharding::quoted(document.key()) +
                        " have the same value of " + field};
      continue;
    }
    rows_.remove(prefix + name);
    std::erase(change.before, term);
    write_or_delete_term_record(rows_, term_record_row_key(owner.key_prefix(), Part::kPublished, index.id),
                                change.before);
  }
}

const CommandSpec kPublishTermsCommand =
    internal_command("\x01TERMS", -2, kWrite | kDenyOom | kUpkeep, &update_global_indexes_for_keys, true);

}  // namespace cairn::server::indexing
