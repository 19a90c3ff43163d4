#include "server/resp/double_text.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdlib>

namespace cairn::server {
namespace {

// The absolute value of a finite number is `digits` times ten to the power of `scale`.
struct ShortestDecimal {
  explicit ShortestDecimal(double number) {
    const char* const end =
        std::to_chars(text.begin(), text.end(), std::fabs(number), std::chars_format::scientific).ptr;
    const char* const mark = std::find(text.cbegin(), end, 'e');
    const bool has_point = text[1] == '.';
    if (has_point) text[1] = text[0];
    digits = {has_point ? &text[1] : text.data(), mark};
    std::from_chars(mark + (mark[1] == '+' ? 2 : 1), end, exponent);
    scale = exponent + 1 - static_cast<int>(digits.size());
  }
  ShortestDecimal(const ShortestDecimal&) = delete;
  ShortestDecimal& operator=(const ShortestDecimal&) = delete;

  std::array<char, 32> text{};
  std::string_view digits;
  int exponent = 0;  // The power of ten of the first digit.
  int scale = 0;
};

// Redis 7.4 uses an exponent instead of more than 7 trailing zeros. It also uses one for more than 6 decimals, unless
// the number lies between 0.001 and 10,000. Returns the end of the text, which has at most 25 bytes.
char* write_shortest_decimal(char* out, double number) {
  constexpr int kZerosMax = 7, kDecimalsMax = 6, kPlainExponentMax = 3, kExponentBytesMax = 3;
  const ShortestDecimal decimal(number);
  const std::string_view digits = decimal.digits;
  const auto write = [&out](std::string_view part) { out = std::ranges::copy(part, out).out; };
  if (std::signbit(number)) write("-");
  if (decimal.scale >= 0 && decimal.scale <= kZerosMax) {
    write(digits);
    return std::fill_n(out, decimal.scale, '0');
  }
  const bool is_plain =
      decimal.scale < 0 && (-decimal.scale <= kDecimalsMax || std::abs(decimal.exponent) <= kPlainExponentMax);
  if (is_plain && decimal.exponent < 0) {
    write("0.");
    out = std::fill_n(out, -decimal.exponent - 1, '0');
    write(digits);
    return out;
  }
  const size_t whole_digits = is_plain ? static_cast<size_t>(decimal.exponent) + 1 : 1;
  write(digits.substr(0, whole_digits));
  if (whole_digits < digits.size()) write(".");
  write(digits.substr(whole_digits));
  if (is_plain) return out;
  write(decimal.exponent < 0 ? "e-" : "e+");
  return std::to_chars(out, out + kExponentBytesMax, std::abs(decimal.exponent)).ptr;
}

}  // namespace

DoubleText::DoubleText(double number) {
  const char* end = nullptr;
  if (number != 0 && std::fabs(number) <= 0x1p62 && number == static_cast<double>(static_cast<int64_t>(number))) {
    end = std::to_chars(bytes_.begin(), bytes_.end(), static_cast<int64_t>(number)).ptr;
  } else if (!std::isfinite(number)) {
    end = std::to_chars(bytes_.begin(), bytes_.end(), number).ptr;
  } else {
    end = write_shortest_decimal(bytes_.data(), number);
  }
  size_ = static_cast<size_t>(end - bytes_.data());
}

}  // namespace cairn::server
