// A sum of doubles without rounding, so that it does not depend on the order of its terms.
#pragma once

#include <map>
#include <vector>

#include "base/codec.h"

namespace cairn::server::search {

class ExactSum {
 public:
  // add() and add_square() require a finite number.
  void add(double number);
  void add_square(double number);
  long double value() const;
  // Returns count * (the sum of the squares) - (the sum)^2 for `count` numbers.
  static long double variance_numerator(uint64_t count, const ExactSum& sum, const ExactSum& squares);

  void encode_to(std::string& out) const;
  void add_encoded_sum(Decoder& in);
  size_t bytes() const { return 64 * places_.size(); }

 private:
  using Wide = __int128;
  void add_scaled(Wide integer, int exponent) { places_[exponent >> 5] += integer << (exponent & 31); }
  // Returns the sum's digits with their positions, lowest first, after carrying. A digit may be negative.
  std::vector<std::pair<int, int32_t>> normalized_digits() const;

  std::map<int, Wide> places_;  // Each counts 2^(32 * place). There is room for 2^40 terms without a carry.
};

}  // namespace cairn::server::search
