// A compact form of vectors, from which a query cheaply computes bounds on their distances. Pure.
//
// The *codes* of a vector are its direction as integers of 16 bits. Their inner product is exact, so every CPU computes
// the same bounds.
#pragma once

#include <span>

#include "server/commands/search/definition.h"

namespace cairn::server::search {

size_t codes_per_vector(const VectorFormat& format);  // It rounds the dimensions up; the further codes are 0.

// Writes the codes of a vector, and returns its length. NaN: the vector is not finite, or so long or short that its
// distances may lose digits. Requires: `blob` has the size of the format, and `codes` that of codes_per_vector().
double quantize_vector(const VectorFormat& format, std::string_view blob, std::span<int16_t> codes);

// Bounds the distances from the vector of a query. Thread safety: immutable.
class DistanceBounds {
 public:
  // Invariant: QueryVector::distance_to() lies within these. They are infinite if either length is NaN.
  struct Interval {
    double low, high;
  };

  DistanceBounds() = default;
  DistanceBounds(const VectorFormat& format, std::string_view blob);

  // Bounds the distances to vectors whose codes lie one after another. `lengths` and `bounds` have one entry for each.
  void compute_for_vectors(const int16_t* codes, std::span<const double> lengths, std::span<Interval> bounds) const;

 private:
  Interval bounds_from_cosine_range(double max_cosine, double min_cosine, double length) const;

  Metric metric_ = Metric::kL2;
  std::vector<int16_t> codes_;
  double length_ = 0;
  double cosine_error_ = 0;
};

}  // namespace cairn::server::search
