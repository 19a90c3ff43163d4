// Reads the values of a field from a hash or a JSON document (docs/using/search-queries.md).
#pragma once

#include <boost/container/small_vector.hpp>
#include <forward_list>

#include "server/commands/search/definition.h"
#include "server/commands/search/document.h"

namespace cairn::server::search {

// A document with more bytes in its indexed values gets no postings for them.
inline constexpr size_t kIndexedBytesMax = size_t{1} << 20;
// A query fails if it needs a field whose values have more bytes in one document.
inline constexpr size_t kMatchedBytesMax = size_t{16} << 20;

// A hash has at most one value for a field, and a JSON document any number. Each item has the form that it would have
// in a hash: a number is a decimal text, and a vector is a blob.
class FieldValues {
 public:
  FieldValues() = default;
  FieldValues(const FieldValues&) = delete;
  FieldValues& operator=(const FieldValues&) = delete;
  ~FieldValues() = default;

  // The items last until the next read, or the document's end.
  void read(Document& document, const Field& field, size_t bytes_max = kIndexedBytesMax);

  std::span<const std::string_view> items() const { return {items_.data(), items_.size()}; }
  std::optional<std::string_view> first() const { return items_.empty() ? std::nullopt : std::optional(items_[0]); }
  size_t bytes() const { return bytes_; }
  // True: the values exceed `bytes_max`, or their path exceeds a limit of JSON paths. items() may then lack some.
  bool is_cut() const { return is_cut_; }
  // Why a value of a JSON document cannot be indexed, as the end of a sentence about the field. Empty: all can.
  std::string_view fault() const { return fault_; }

 private:
  struct JsonReader;

  boost::container::small_vector<std::string_view, 1> items_;
  std::forward_list<std::string> made_;  // The bytes of the items that the document does not hold in this form.
  size_t bytes_ = 0;
  std::string_view fault_;
  bool is_cut_ = false;
};

// Returns what RETURN and LOAD show for a path: its first match, or with `all_matches` a JSON array of all of them.
// There is no text if the path has no match, or its first match is null.
struct Shown {
  std::optional<std::string> text;
  std::optional<double> number;  // The first match alone is shown, and it is a number or a boolean.
  uint64_t work = 0;             // The cost of the walk, in units of 0.1 us.
};
Result<Shown> display_value_at_path(Document& document, const JsonPath& path, bool all_matches);

}  // namespace cairn::server::search
