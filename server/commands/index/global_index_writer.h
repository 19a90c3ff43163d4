// Writes the postings of global indexes for changed documents. It runs in a transaction across ranges, which locks
// every key that it uses.
#pragma once

#include "server/commands/index/key_index_entries.h"

namespace cairn::server::indexing {

class GlobalIndexWriter {
 public:
  // A duplicate of a unique value, or a document that is too large.
  struct Violation {
    uint32_t index = 0;
    std::string error;    // The reply to a client's write.
    std::string failure;  // Why the index fails, if the documents are stored already.
  };

  explicit GlobalIndexWriter(RowView& rows) : rows_(rows) {}

  // Adds the key's new terms to the global indexes that are not ASYNC. A client's document must fit into all global
  // indexes, and cannot take a unique value while its index is being repaired.
  void publish_terms_if_any_added(const std::string& key_prefix, bool is_for_client);
  // Publishes the key's terms in all global indexes.
  void update_global_indexes_for_key(const std::string& key_prefix);

  bool complete() const { return complete_; }  // Returns false if rows must be fetched first.
  const std::optional<Violation>& violation() const { return violation_; }

 private:
  void write_term_changes(StoredDocument& document, const search::Definition& index, const TermChange& change);
  void claim_unique_term(StoredDocument& document, const search::Definition& index, const std::string& term);
  std::string term_owners_row_prefix(const search::Definition& index, std::string_view term) const;

  RowView& rows_;
  size_t written_ = 0;  // The number of terms written so far.
  bool complete_ = true;
  std::optional<Violation> violation_;
};

void queue_key_for_global_indexing(RowView& rows, const Segment& segment, std::string_view position);
uint64_t outbox_row_time_ms(std::string_view outbox_row);

// Its arguments are keys. Its reply is OK, or an array of an index's id and of why that index fails.
extern const CommandSpec kPublishTermsCommand;

}  // namespace cairn::server::indexing
