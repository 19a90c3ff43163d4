// The query of FT.SEARCH and FT.AGGREGATE as a tree (docs/using/search-queries.md).
#pragma once

#include "server/commands/search/query/query_vector.h"
#include "server/commands/search/terms.h"
#include "server/commands/search/words.h"

namespace cairn::server::search {

inline constexpr size_t kQueryBytesMax = 64U << 10, kClausesMax = 4096, kQueryVectorsMax = 64;
inline constexpr size_t kRowsMax = 1'000'000;  // The limit on the k of KNN, and on a LIMIT's offset plus its count.

struct Clause {
  enum class Kind : uint8_t {
    kEach,    // Matches if all `parts` do. Without parts it matches every document.
    kEither,  // Matches if any of `parts` does. Without parts it matches no document.
    kNot,     // Matches if its one part does not.
    kMissing,
    kExact,  // This and the next three compare `text` with each tag or word.
    kPrefix,
    kSuffix,
    kInfix,
    kPhrase,       // Matches the texts of `parts` as a phrase.
    kNumbers,      // Matches numbers from `low` to `high`.
    kCircle,       // Matches points within `high` meters of `center`.
    kVectorRange,  // Matches vectors within the distance `high` of `vector`.
  };
  Kind kind = Kind::kEach;
  size_t field = 0;
  std::string text = {};
  std::vector<Clause> parts = {};
  double low = 0, high = 0;
  bool low_open = false, high_open = false;
  GeoPoint center = {};
  std::shared_ptr<const QueryVector> vector = {};
};

// The distance of each hit to a vector of the query. Options and steps use it by its name.
struct NamedDistance {
  std::string name;
  std::shared_ptr<const QueryVector> vector;
};

struct Query {
  Clause clause;
  std::vector<NamedDistance> distances = {};
  std::optional<size_t> nearest = {};  // KNN keeps this many of the hits, by the last of `distances`.
};

struct QueryOptions {
  Params params;
  uint64_t dialect = 0;                 // 0: the command names none.
  uint64_t text_fields = ~uint64_t{0};  // One bit for each field that INFIELDS names.
  bool keep_stop_words = false;
  std::vector<Words> filters;  // The arguments of each FILTER and GEOFILTER.
};

Query parse_query(const Definition& index, std::string_view text, const QueryOptions& options, Failure& failure);
Lookup lookup_for_clause(const Definition& index, const Clause& query);
// Whether a document that has the terms of lookup_for_clause() certainly matches.
bool is_decided_by_terms(const Clause& query);
void explain_clause(const Definition& index, const Clause& clause, size_t depth, std::string& out);

}  // namespace cairn::server::search
