#include "server/commands/search/query/vector_codes.h"

#include <algorithm>
#include <cmath>
#include <limits>

#if defined(__aarch64__)
#include <arm_neon.h>
#endif

#include "base/assert.h"
#include "base/codec.h"

namespace cairn::server::search {
namespace {

// A direction gets this length. By Cauchy-Schwarz, no partial sum of an inner product then exceeds 31 bits.
constexpr double kLengthOfCodes = 32'767;
constexpr size_t kCodesAtOnce = 16;
constexpr double kExactLengthMin = 1e-100, kExactLengthMax = 1e100;
// A distance is a sum of at most kDimensionsMax doubles. Its rounding stays far below this share of its terms.
constexpr double kRoundingOfDistance = 1e-9;

#if defined(__aarch64__)
// Every ARM64 CPU has NEON, but GCC does not use it for the plain loop at -O2. Two sums keep two multipliers busy.
int32_t portable_inner_product(const int16_t* a, const int16_t* b, size_t groups) {
  constexpr size_t kLanes = 8;
  int32x4_t low = vdupq_n_s32(0), high = low;
  for (size_t i = 0; i < groups * kCodesAtOnce; i += kLanes) {
    const int16x8_t of_a = vld1q_s16(a + i), of_b = vld1q_s16(b + i);
    low = vmlal_s16(low, vget_low_s16(of_a), vget_low_s16(of_b));
    high = vmlal_high_s16(high, of_a, of_b);
  }
  return vaddvq_s32(vaddq_s32(low, high));
}
#else
// The compiler turns this loop into the vector instructions of the function that it is inlined into.
[[gnu::always_inline]] inline int32_t sum_of_products(const int16_t* a, const int16_t* b, size_t groups) {
  int32_t sum = 0;
  for (size_t i = 0; i < groups * kCodesAtOnce; ++i) sum += int32_t{a[i]} * b[i];
  return sum;
}

int32_t portable_inner_product(const int16_t* a, const int16_t* b, size_t groups) {
  return sum_of_products(a, b, groups);
}
#endif

#if defined(__x86_64__)
[[gnu::target("avx2")]] int32_t product_with_avx2(const int16_t* a, const int16_t* b, size_t groups) {
  return sum_of_products(a, b, groups);
}
#endif

auto select_inner_product_function() {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("avx2")) return &product_with_avx2;
#endif
  return &portable_inner_product;
}

template <class Element>
double quantize_elements(std::string_view blob, std::span<int16_t> codes) {
  const size_t count = blob.size() / sizeof(Element);
  const auto at = [&](size_t i) -> double { return get_fixed<Element>(&blob[i * sizeof(Element)]); };
  double squares = 0;
  bool is_zero = true;
  for (size_t i = 0; i < count; ++i) {
    squares += at(i) * at(i);
    is_zero = is_zero && at(i) == 0;
  }
  std::ranges::fill(codes, 0);
  if (is_zero) return 0;
  const double length = std::sqrt(squares);
  if (std::isnan(length) || length < kExactLengthMin || length > kExactLengthMax)
    return std::numeric_limits<double>::quiet_NaN();
  const double scale = kLengthOfCodes / length;
  for (size_t i = 0; i < count; ++i) codes[i] = static_cast<int16_t>(at(i) * scale + std::copysign(0.5, at(i)));
  return length;
}

}  // namespace

size_t codes_per_vector(const VectorFormat& format) {
  return (format.dimensions + kCodesAtOnce - 1) / kCodesAtOnce * kCodesAtOnce;
}

double quantize_vector(const VectorFormat& format, std::string_view blob, std::span<int16_t> codes) {
  CAIRN_ASSERT(blob.size() == format.bytes() && codes.size() == codes_per_vector(format));
  return format.element_bytes == sizeof(float) ? quantize_elements<float>(blob, codes)
                                               : quantize_elements<double>(blob, codes);
}

// Rounding moves each code by at most a half, and so each of the two directions by at most `moved`.
DistanceBounds::DistanceBounds(const VectorFormat& format, std::string_view blob)
    : metric_(format.metric), codes_(codes_per_vector(format)), length_(quantize_vector(format, blob, codes_)) {
  const double moved = std::sqrt(format.dimensions) / 2 / kLengthOfCodes;
  cosine_error_ = 2 * moved + moved * moved + kRoundingOfDistance;
}

DistanceBounds::Interval DistanceBounds::bounds_from_cosine_range(double max_cosine, double min_cosine,
                                                                  double length) const {
  const double lengths = length_ * length;
  if (std::isnan(lengths)) return {-std::numeric_limits<double>::infinity(), std::numeric_limits<double>::infinity()};
  if (metric_ == Metric::kCosine) return {1 - max_cosine, 1 - min_cosine};
  if (metric_ == Metric::kInnerProduct)
    return {1 - lengths * max_cosine - kRoundingOfDistance, 1 - lengths * min_cosine + kRoundingOfDistance};
  const double squares = length_ * length_ + length * length, rounding = squares * kRoundingOfDistance;
  return {squares - 2 * lengths * max_cosine - rounding, squares - 2 * lengths * min_cosine + rounding};
}

void DistanceBounds::compute_for_vectors(const int16_t* codes, std::span<const double> lengths,
                                         std::span<Interval> bounds) const {
  constexpr double kCosineOfProduct = 1 / (kLengthOfCodes * kLengthOfCodes);
  const auto product = select_inner_product_function();
  for (size_t i = 0; i < lengths.size(); ++i, codes += codes_.size()) {
    const double cosine = product(codes_.data(), codes, codes_.size() / kCodesAtOnce) * kCosineOfProduct;
    bounds[i] = bounds_from_cosine_range(cosine + cosine_error_, cosine - cosine_error_, lengths[i]);
  }
}

}  // namespace cairn::server::search
