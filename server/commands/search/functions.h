// The operators and functions of APPLY and FILTER.
#pragma once

#include <span>

#include "server/commands/search/value.h"

namespace cairn::server::search {

inline constexpr size_t kMadeTextBytesMax = size_t{1} << 20;

// No function fails: with an argument that is missing or of the wrong kind, its result is missing.
struct Function {
  using Arguments = std::span<Value>;

  std::string_view name;  // The function's name, or the sign of an operator.
  size_t least, most;     // The least and the most arguments that it takes.
  // Exactly one of the three pointers is set.
  double (*of_numbers)(double, double) = nullptr;
  Value (*of_texts)(Arguments) = nullptr;
  Value (*of_values)(Arguments) = nullptr;

  Value call(Arguments arguments) const;  // The call may change the arguments.
};
const Function* find_expression_function(std::string_view name);  // The name must be in lower case.

}  // namespace cairn::server::search
