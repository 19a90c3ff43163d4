// Compares what the indexes of a keyspace hold of one key with what they should hold. Everything that writes index rows
// uses this comparison, so all of it can be repeated.
#pragma once

#include "server/commands/index/catalog.h"
#include "server/commands/index/index_rows.h"
#include "server/commands/index/stored_document.h"

namespace cairn::server::indexing {

using Terms = std::vector<std::string>;  // The terms are sorted.

struct TermChange {
  Terms before = {}, added = {}, removed = {};
  std::optional<uint64_t> digest_before = {};
  bool empty() const { return added.empty() && removed.empty(); }
};
// `digest` is the StoredDocument::hash_indexed_content() of the values from which the terms were made.
void write_or_delete_term_record(RowView& rows, std::string_view row_key, const Terms& terms,
                                 std::optional<uint64_t> digest = {});

// After any call, complete() tells whether the result is valid or rows were missing.
class KeyIndexEntries {
 public:
  struct Entry {
    const search::Definition* index = nullptr;
    Terms terms;
    bool wants_digest = false;  // The terms are so costly to compute that their record should have a digest.
    // Which limit of a global index the document exceeds, or empty. A query by term could not find such a document.
    std::string_view excess = {};
  };
  struct Unpublished {
    size_t terms = 0;      // The number of terms to add or to remove.
    bool at_once = false;  // An index that is not ASYNC lacks a term.
    // The highest id of an index that lacks a term, and is not ASYNC or has never had any term of the key.
    uint32_t newest = 0;
  };
  enum class Indexes : uint8_t { kAll, kNamed, kGlobal, kGlobalAtOnce };
  // With kSkip, an index gets no entry if the digest in its record shows that the indexed values are as they were.
  enum class Unchanged : uint8_t { kCompare, kSkip };

  KeyIndexEntries(RowView& rows, StoredDocument& document, Indexes which, Unchanged unchanged = Unchanged::kCompare);

  bool complete() const { return !missing_ && document_.state() != StoredDocument::State::kNeedsRows; }
  const std::vector<Entry>& entries() const { return entries_; }

  // Updates the document's postings in the segment to match its content. Postings of indexes with an id above
  // `last_built_index_id` are written even if the document's list of terms has them already. Returns false if it has
  // stopped at the evaluation's write limit, with some left.
  bool update_local_postings(const Segment& segment, RowView::Effects start, uint32_t last_built_index_id = UINT32_MAX);
  TermChange diff_global_terms(const Entry& entry);
  Unpublished summarize_pending_global_terms();
  // Returns the error for a client's write that makes the document too large for a global index, or an empty string.
  std::string refusal_of_write();
  // Whether the index must fail, because its build has met a document that is too large. An index goes on if it has
  // left the document out before, or if nodes of an earlier version may still store such documents.
  bool fails_index(const Entry& entry);

 private:
  bool is_newly_too_large(const Entry& entry);
  bool may_have_changed(const search::Definition& index);
  TermChange diff_stored_terms(Part record, uint32_t index, const Terms& wanted);

  RowView& rows_;
  StoredDocument& document_;
  std::vector<Entry> entries_;
  bool missing_ = false;
};

// Once an evaluation has written this many bytes or rows, it leaves further index postings to the next evaluation.
inline constexpr RowView::Effects kPostingsAtOnce{8U << 20, 50'000};

}  // namespace cairn::server::indexing
