// The operators and functions of APPLY and FILTER.
#pragma once

#include <span>

#include "server/commands/search/query/value.h"

namespace cairn::server::search {

inline constexpr size_t kMadeTextBytesMax = size_t{1} << 20;

// None fails: with an argument that is missing or of the wrong kind, the result is missing.
struct Function {
  using Arguments = std::span<Value>;

  std::string_view name;  // or the sign of an operator
  size_t least, most;     // arguments
  // It has one of these.
  double (*of_numbers)(double, double) = nullptr;
  Value (*of_texts)(Arguments) = nullptr;
  Value (*of_values)(Arguments) = nullptr;

  Value call(Arguments arguments) const;  // may change them
};
const Function* function_called(std::string_view name);  // in lower case

}  // namespace cairn::server::search
