// What FT.CREATE defines (docs/using/search.md). Pure.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace cairn::server::search {

class DocumentFilter;
struct JsonPath;

using Words = std::span<const std::string_view>;

inline constexpr size_t kFieldsMax = 64, kPrefixesMax = 64, kDefinitionBytesMax = 16U << 10, kDimensionsMax = 32'768;
// kDefinitionBytesMax leaves out the InertOptions. This limit holds with them.
inline constexpr size_t kStoredDefinitionBytesMax = 3 * kDefinitionBytesMax;

// The options of FT.CREATE that change no answer, each with its value or an empty one. Only FT.INFO reads them, because
// libraries compare its reply with the schema that they would make.
using InertOptions = std::map<std::string, std::string, std::less<>>;

// The numbers of these enumerations are stored, and must not change.
enum class FieldType : uint8_t { kTag, kNumeric, kGeo, kText, kVector };
enum class Scope : uint8_t { kLocal, kGlobal, kAsync };  // An index with kAsync is global too.
enum class Metric : uint8_t { kL2, kInnerProduct, kCosine };
// An index keeps its way to fold case for life, because its stored terms depend on it. New indexes have kUnicode.
enum class CaseFolding : uint8_t { kFixedTable, kUnicode };

std::string_view name_of(FieldType type);
std::string_view name_of(Metric metric);

struct VectorFormat {
  uint32_t dimensions = 0;
  uint8_t element_bytes = 0;  // It is 4 for FLOAT32, and 8 for FLOAT64.
  Metric metric = Metric::kL2;
  bool hnsw = false;  // FT.CREATE has named HNSW. Only FT.INFO shows that, for every search is exact.

  size_t bytes() const { return size_t{dimensions} * element_bytes; }
};

struct Field {
  std::string name;   // The field's name in the hash, or its path in the JSON document.
  std::string alias;  // The field's name in queries. It equals `name` unless AS gives another.
  FieldType type = FieldType::kTag;
  char separator = ',';
  bool case_sensitive = false, sortable = false, unnormalized = false, no_index = false;
  bool index_missing = false, index_empty = false, unique = false;
  bool whole_tags = false;  // Each value is one tag, and `separator` does not count.
  VectorFormat vector = {};
  std::shared_ptr<const JsonPath> path = {};  // The parsed `name`. It is null in an index of hashes.
  bool compares_several = false;              // As in json::Path. It is false in every field of the first two formats.
  InertOptions inert = {};

  bool has_pieces() const { return type == FieldType::kTag || type == FieldType::kText; }
};

struct Definition {
  uint32_t id = 0;        // Ids begin at 1, and a keyspace never gives one twice.
  std::string name = {};  // An empty name marks the index of the labels of time series, which has no fields.
  Scope scope = Scope::kLocal;
  // The index covers the keys with these prefixes, or all keys if there are none.
  std::vector<std::string> prefixes = {};
  std::optional<std::vector<std::string>> stop_words = {};  // The stop words, sorted. None: the default ones.
  std::vector<Field> fields = {};
  bool on_json = false;
  CaseFolding folding = CaseFolding::kFixedTable;
  std::string filter_text = {};                       // The expression of FILTER, or nothing.
  std::shared_ptr<const DocumentFilter> filter = {};  // The parsed `filter_text`, or null.
  // The value of STOPWORDS has the words as they were given (put_strings()), if those differ from `stop_words`.
  InertOptions inert = {};

  bool of_labels() const { return name.empty(); }
  bool has_prefix_matching(std::string_view key) const;
  std::optional<size_t> find_field_by_alias(std::string_view alias) const;
  void clear_inert_options();
  // Parses the paths of the fields and the filter. Every definition that is parsed or decoded has been through this.
  Result<void> compile_paths_and_filter();
  std::string encode() const;
  static std::optional<Definition> decode(std::string_view bytes);
  friend bool operator==(const Definition& a, const Definition& b) { return a.encode() == b.encode(); }
};

// `argv` is the whole FT.CREATE. Here and in all of this folder, the message of an error is the text of its reply.
Result<Definition> parse_definition(Words argv);
// Returns the index with the further fields of `argv`, which is the whole FT.ALTER.
Result<Definition> alter_definition(Definition index, Words argv);

}  // namespace cairn::server::search
