// What a search request does with the documents that match. FT.SEARCH and FT.TAGVALS are short pipelines of
// FT.AGGREGATE.
#pragma once

#include "server/commands/search/expression.h"
#include "server/commands/search/query/query.h"
#include "server/commands/search/query/reducer_state.h"
#include "server/commands/search/query/search_request.h"

namespace cairn::server::search {

inline constexpr size_t kStepsMax = 64, kSlotsMax = 1024, kStepArgumentsMax = 64;

// Fills a slot of a row from the document.
struct Source {
  enum class Kind : uint8_t {
    kKey,
    kText,
    kFolded,
    kNumber,
    kTags,
    kAllFields,   // The names and values of a hash, as one list.
    kFirstMatch,  // The first value at `path`.
    kAllMatches,  // All values at `path`, as a JSON array.
    kDistance,    // The distance of `field` to `vector`.
  };
  Kind kind = Kind::kKey;
  size_t slot = 0;
  std::optional<size_t> field = {};  // A field of the index. Without one, `name` is a field of the hash.
  std::string name = {};
  bool early = false;  // The first stage needs it. The others are read only for the rows that it keeps.
  std::shared_ptr<const JsonPath> path = {};  // Null: the name is no path, and the value is always missing.
  std::shared_ptr<const QueryVector> vector = {};
};

struct Step {
  Expression expression;
  std::optional<size_t> slot;  // The slot that APPLY fills. None: the step is a FILTER.
};

// One stage of the pipeline. Its steps change or drop each row. Then it sorts and cuts the rows, or it groups them.
struct Stage {
  static constexpr size_t kAll = SIZE_MAX;

  size_t width = 0;  // The number of slots in the rows that come in.
  std::vector<Step> steps = {};
  std::vector<SortKey> by = {};  // Rows that are equal in these keep their order, at first that of their keys.
  size_t from = 0, to = kAll;    // Only the rows at these places go on.
  bool groups = false;           // The row of a group has the values of `by`, then the results of `reducers`.
  std::vector<Reducer> reducers = {};

  bool has_filter_step() const;
};

struct Column {
  std::string name;
  size_t slot = 0;
};

struct Plan {
  enum class Form : uint8_t { kSearch, kAggregate, kTagValues };
  // The slots in which FT.SEARCH keeps the key and the value to sort by.
  static constexpr size_t kKeySlot = 0, kSortSlot = 1;

  Form form = Form::kSearch;
  Clause query;
  std::optional<std::vector<std::string>> keys;  // The keys of INKEYS, sorted.
  bool by_scan = false;
  uint64_t timeout_ms = 0;
  std::optional<CursorOptions> cursor;
  // If this is set, the first stage is that of KNN. It sorts by the distance to this vector, and drops rows without
  // one.
  std::shared_ptr<const QueryVector> nearest;

  std::vector<Source> sources;
  std::vector<Stage> stages;  // The first stage runs in the ranges.

  size_t width = 0;  // The number of slots in each row of the reply.
  std::vector<Column> columns;
  std::optional<size_t> all_fields;  // The slot that has all fields of the document, if they are wanted.
  bool grouped = false, with_content = true, with_sort_keys = false, with_scores = false;
};

Result<Plan> parse_plan(const Definition& index, Words argv);

}  // namespace cairn::server::search
