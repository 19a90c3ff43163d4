#include "server/commands/search/query/query_vector.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "base/codec.h"

namespace cairn::server::search {
namespace {

// Adds up term(stored element, query element). Independent partial sums let the compiler use vector instructions
// without changing the result.
template <class Element, class Term>
double sum_over_element_pairs(const char* blob, std::span<const double> query, Term term) {
  constexpr size_t kLanes = 8;
  const auto at = [&](size_t i) { return term(get_fixed<Element>(blob + i * sizeof(Element)), query[i]); };
  std::array<double, kLanes> sums{};
  size_t next = 0;
  for (; next + kLanes <= query.size(); next += kLanes) {
#pragma GCC unroll 8
    for (size_t lane = 0; lane < kLanes; ++lane) sums[lane] += at(next + lane);
  }
  double sum = 0;
  for (; next < query.size(); ++next) sum += at(next);
  for (const double part : sums) sum += part;
  return sum;
}

}  // namespace

QueryVector::QueryVector(const Definition& index, size_t field, std::string_view blob, Failure& failure)
    : field_(field), format_(index.fields[field].vector) {
  if (blob.size() != format_.bytes()) {
    failure.fail(
        "ERR the field ", index.fields[field].alias,
        " takes a vector of " + std::to_string(format_.bytes()) + " bytes, not " + std::to_string(blob.size()));
  }
  if (failure.failed()) return;
  bounds_ = DistanceBounds(format_, blob);
  for (; !blob.empty(); blob.remove_prefix(format_.element_bytes)) {
    const bool single = format_.element_bytes == sizeof(float);
    const double element = single ? get_fixed<float>(blob.data()) : get_fixed<double>(blob.data());
    elements_.push_back(element);
    norm_ += element * element;
  }
  norm_ = std::sqrt(norm_);
  if (!std::isfinite(norm_)) failure.fail("ERR the vector of the query has no finite length");
}

double QueryVector::distance_to(std::string_view blob) const {
  const auto sum = [&](auto term) {
    return format_.element_bytes == sizeof(float) ? sum_over_element_pairs<float>(blob.data(), elements_, term)
                                                  : sum_over_element_pairs<double>(blob.data(), elements_, term);
  };
  if (format_.metric == Metric::kL2) return sum([](double a, double b) { return (a - b) * (a - b); });
  const double product = sum([](double a, double b) { return a * b; });
  if (format_.metric == Metric::kInnerProduct) return 1 - product;
  const double norms = norm_ * std::sqrt(sum([](double a, double /*b*/) { return a * a; }));
  if (!std::isfinite(norms)) return norms;
  return norms == 0 ? 1 : std::clamp(1 - product / norms, 0.0, 2.0);
}

std::optional<double> QueryVector::distance_to(const FieldValues& vectors, Work& work) const {
  constexpr size_t kDimensionsOfWorkUnit = 128;
  std::optional<double> nearest;
  for (const std::string_view blob : vectors.items()) {
    if (blob.size() != format_.bytes() || !work.add(1 + format_.dimensions / kDimensionsOfWorkUnit)) continue;
    const double distance = distance_to(blob);
    if (std::isfinite(distance) && (!nearest || distance < *nearest)) nearest = distance;
  }
  return nearest;
}

}  // namespace cairn::server::search
