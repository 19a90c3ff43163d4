#include "server/commands/search/query/exact_sum.h"

#include <cmath>

namespace cairn::server::search {
namespace {

// Returns (m, e) such that the number equals m * 2^e.
std::pair<int64_t, int> as_scaled_integer(double number) {
  int exponent = 0;
  const double fraction = std::frexp(number, &exponent);
  return {static_cast<int64_t>(fraction * 0x1p53), exponent - 53};
}

}  // namespace

void ExactSum::add(double number) {
  const auto [integer, exponent] = as_scaled_integer(number);
  add_scaled(integer, exponent);
}

void ExactSum::add_square(double number) {
  const auto [integer, exponent] = as_scaled_integer(number);
  const Wide square = Wide{integer} * integer;
  add_scaled(square >> 53, 2 * exponent + 53);
  add_scaled(square & ((Wide{1} << 53) - 1), 2 * exponent);
}

std::vector<std::pair<int, int32_t>> ExactSum::normalized_digits() const {
  std::vector<std::pair<int, int32_t>> all;
  Wide carry = 0;
  int place = 0;
  for (auto next = places_.begin(); next != places_.end() || carry != 0; ++place) {
    if (carry == 0) place = next->first;
    if (next != places_.end() && next->first == place) carry += next++->second;
    const auto digit = static_cast<int32_t>(carry);
    if (digit != 0) all.emplace_back(place, digit);
    carry = (carry - digit) >> 32;
  }
  return all;
}

long double ExactSum::value() const {
  long double sum = 0;
  for (const auto& [place, digit] : normalized_digits()) sum += std::ldexp(static_cast<long double>(digit), 32 * place);
  return sum;
}

long double ExactSum::variance_numerator(uint64_t count, const ExactSum& sum, const ExactSum& squares) {
  ExactSum spread;
  for (const auto& [place, digit] : squares.normalized_digits()) spread.places_[place] += Wide{digit} * count;
  const auto digits = sum.normalized_digits();
  for (const auto& [place, digit] : digits)
    for (const auto& [other_place, other] : digits) spread.places_[place + other_place] -= Wide{digit} * other;
  return spread.value();
}

void ExactSum::encode_to(std::string& out) const {
  const auto all = normalized_digits();
  put_varint(out, all.size());
  for (const auto& [place, digit] : all) {
    put_fixed(out, static_cast<int8_t>(place));  // Squares reach from -71 to 66.
    put_fixed(out, digit);
  }
}

void ExactSum::add_encoded_sum(Decoder& in) {
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    Wide& place = places_[in.fixed<int8_t>()];
    place += in.fixed<int32_t>();
  }
}

}  // namespace cairn::server::search
