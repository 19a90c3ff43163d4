// The terms under which an index finds a document (docs/internals/formats/indexes.md). They are stored. Pure.
#pragma once

#include <string>
#include <vector>

#include "server/commands/search/definition.h"
#include "server/commands/search/document.h"

namespace cairn::server::search {

inline constexpr size_t kTermsMax = 10'000;   // of one document
inline constexpr size_t kTermBytesMax = 272;  // A longer one is cut, and ends with a hash of the whole.

// A term begins with the number of its field as one byte. The order of the bytes is that of the values.
struct DocumentTerms {
  std::vector<std::string> terms;  // sorted, each once
  std::string failure;             // Why the index leaves the document out. It has no terms then.
};
DocumentTerms terms_of(const Definition& index, Document& document);

bool is_unique(const Definition& index, std::string_view term);  // no other document may have it

// Where the documents lie that a query may match. It may name more of them, never fewer.
struct Lookup {
  enum class Kind : uint8_t {
    kAll,
    kTerm,      // `from`
    kInterval,  // the terms from `from` to below `to`
    kEither,    // those of all `parts` together; without parts, no document
    kEach,      // those of any one of the `parts` will do
  };
  Kind kind = Kind::kAll;
  std::string from = {}, to = {};
  std::vector<Lookup> parts = {};
};

}  // namespace cairn::server::search
