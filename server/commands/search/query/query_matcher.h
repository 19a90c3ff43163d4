// Decides on a document itself whether it matches a query. An index only names candidates.
#pragma once

#include "server/commands/search/query/query.h"
#include "server/commands/search/work.h"

namespace cairn::server::search {

// It reads a field only when a clause needs it, and keeps its buffers from one document to the next.
class QueryMatcher {
 public:
  QueryMatcher(const Definition& index, const Clause& query)
      : index_(index), query_(query), values_(index.fields.size()), split_(index.fields.size()) {}

  // Whether the document matches the query. It is also true if the budget `work` has run out.
  bool matches_document(Document& document, Work& work);
  // These two are about the document that matches_document() has seen last. is_current_document_indexed() reads all
  // fields, and is false for a document that the index leaves out.
  bool is_current_document_indexed();
  const FieldValues& cached_field_values(size_t field);  // It fails the `work` if the values are incomplete.

 private:
  struct Split {
    size_t asked = 0;                  // How often clauses have asked for the field so far.
    std::vector<std::string> buffers;  // There is one for each value.
    // A view without data stands between the pieces of two values, so that no phrase spans both.
    std::vector<std::string_view> pieces;
    std::vector<std::string_view> sorted;  // Only a long value that is asked for often has this.
  };

  const FieldValues& read_field_once(size_t field);
  bool matches_clause(const Clause& clause);
  void split_into_words_or_tags(size_t field);
  bool has_matching_word_or_tag(const Clause& clause);
  bool has_phrase(const Clause& phrase, std::span<const std::string_view> words);

  const Definition& index_;
  const Clause& query_;
  Document* document_ = nullptr;
  Work* work_ = nullptr;
  std::vector<FieldValues> values_;
  std::vector<Split> split_;
  uint64_t is_read_ = 0;  // One bit for each field that has been read from the document.
};

}  // namespace cairn::server::search
