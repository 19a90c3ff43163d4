// The terms under which an index finds a document (docs/internals/formats/indexes.md). They are stored. Pure.
#pragma once

#include <string>
#include <vector>

#include "server/commands/geo/geometry.h"
#include "server/commands/search/field_values.h"

namespace cairn::server::search {

inline constexpr size_t kTermsMax = 10'000;      // A document with more terms gets no postings for them.
inline constexpr size_t kTermBytesMax = 272;     // A longer term is cut, and ends with a hash of the whole.
inline constexpr size_t kUncutPieceBytes = 254;  // A term has this many bytes of its tag or word.

// A term begins with the number of its field as one byte. The order of the bytes is that of the values.
struct DocumentTerms {
  std::vector<std::string> terms;  // The terms are sorted, and each occurs once.
  // Which value is invalid, so that the index leaves the document out, or empty. The document keeps the terms of its
  // valid fields: no other document may take its values, and an expiry may make it indexable.
  std::string failure;
  size_t split_bytes = 0;  // This many bytes were split into tags and words.
  // Which limit the document exceeds, or empty. It then has only the terms of its unique fields, if those fit.
  std::string_view excess = {};
};
// The function does not look at the index's FILTER.
DocumentTerms extract_document_terms(const Definition& index, Document& document);

// Whether extract_document_terms() finds no failure. `values` has one for each field. Adds to `work`, in 0.1 us.
bool can_be_indexed(const Definition& index, std::span<const FieldValues> values, uint64_t& work);

// Whether the term is of a UNIQUE field, so that no other document may have it.
bool is_term_of_unique_field(const Definition& index, std::string_view term);

// Where the documents lie that a query may match. It may name more of them, never fewer.
struct Lookup {
  enum class Kind : uint8_t {
    kAll,
    kTerm,      // The documents with the term `from`.
    kInterval,  // The documents with a term from `from` up to but without `to`.
    kEither,    // The documents of all `parts` together. Without parts, no document.
    kEach,      // A document must be found by each of the `parts`, so looking up any one of them will do.
  };
  Kind kind = Kind::kAll;
  std::string from = {}, to = {};
  std::vector<Lookup> parts = {};
};

std::string term_for_missing_field(size_t field);
std::string word_or_tag_term(size_t field, std::string_view piece);  // Returns the term for a tag or a word.
std::string number_term(size_t field, double number);
Lookup lookup_for_prefix(size_t field, std::string_view prefix);
Lookup lookup_for_geo_radius(size_t field, GeoPoint center, double meters);

}  // namespace cairn::server::search
