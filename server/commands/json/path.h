// A path into a JSON document, in either of its two syntaxes (docs/using/data-types.md#json).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace cairn::server::json {

inline constexpr size_t kPathBytesMax = 65'536;
inline constexpr size_t kFilterDepthMax = 8;  // The limit on filters within each other.

struct Step;

// A node of a filter's expression.
struct Expression {
  enum class Kind : uint8_t {
    kLiteral,
    kFromItem,  // A path that begins with @.
    kFromRoot,  // A path that begins with $.
    kNot,
    kAll,
    kAny,
    kEqual,
    kUnequal,
    kLess,
    kAtMost,
    kGreater,
    kAtLeast,
    kMatches,
  };
  Kind kind = Kind::kLiteral;
  std::string literal = {};  // The binary form of a literal.
  std::vector<Step> steps;
  std::vector<Expression> operands = {};
  bool of_any_pair = false;  // A comparison holds if it does for any values of its operands.
};

// One step from a value to some of its items.
struct Step {
  enum class Kind : uint8_t { kNames, kIndexes, kSlice, kAll, kFilter, kDescend };
  Kind kind = Kind::kAll;
  std::vector<std::string> names = {};
  std::vector<int64_t> indexes = {};  // A negative index counts from the end.
  std::optional<int64_t> start = {}, stop = {};
  int64_t stride = 1;
  Expression filter = {};

  bool finds_one_at_most() const { return names.size() + indexes.size() == 1; }
};

struct Path {
  std::vector<Step> steps;        // The path of the root has none.
  bool legacy = false;            // The path does not begin with $, so a command answers for one value.
  bool compares_several = false;  // A comparison in it has `of_any_pair`.

  // What a comparison makes of an operand with several values. Only the fields of older indexes need kUnequal, because
  // their stored terms were made so.
  enum class SeveralValues : uint8_t { kAnyCounts, kUnequal };
  static Result<Path> parse(std::string_view text, SeveralValues several = SeveralValues::kAnyCounts);
  static bool is_legacy(std::string_view text) {
    return text != "$" && !text.starts_with("$.") && !text.starts_with("$[");
  }
};

}  // namespace cairn::server::json
