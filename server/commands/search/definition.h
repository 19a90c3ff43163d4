// What FT.CREATE defines (docs/using/search.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace cairn::server::search {

using Words = std::span<const std::string_view>;

inline constexpr size_t kFieldsMax = 64, kPrefixesMax = 64, kDefinitionBytesMax = 16U << 10;

// The numbers of FieldType and Scope are stored, and must not change.
enum class FieldType : uint8_t { kTag, kNumeric, kGeo, kText };
enum class Scope : uint8_t { kLocal, kGlobal, kAsync };  // An index with kAsync is global too.

struct Field {
  std::string name;   // The field's name in the hash.
  std::string alias;  // The field's name in queries. It equals `name` unless AS gives another.
  FieldType type = FieldType::kTag;
  char separator = ',';
  bool case_sensitive = false, sortable = false, unnormalized = false, no_index = false;
  bool index_missing = false, index_empty = false, unique = false;
  friend bool operator==(const Field&, const Field&) = default;
};

struct Definition {
  uint32_t id = 0;        // Ids begin at 1, and a keyspace never gives one twice.
  std::string name = {};  // An empty name marks the index of the labels of time series, which has no fields.
  Scope scope = Scope::kLocal;
  // The index covers the keys with these prefixes, or all keys if there are none.
  std::vector<std::string> prefixes = {};
  std::optional<std::vector<std::string>> stop_words = {};  // The stop words, sorted. None: the default ones.
  std::vector<Field> fields = {};

  bool of_labels() const { return name.empty(); }
  bool covers(std::string_view key) const;
  std::optional<size_t> field_called(std::string_view alias) const;
  std::string encode() const;
  static std::optional<Definition> decode(std::string_view bytes);
  friend bool operator==(const Definition&, const Definition&) = default;
};

// `argv` is the whole FT.CREATE. Here and in all of this folder, the message of an error is the text of its reply.
Result<Definition> parse_definition(Words argv);

}  // namespace cairn::server::search
