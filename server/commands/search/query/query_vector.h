// The vector of a KNN or VECTOR_RANGE clause, and its exact distance to the vectors of documents. Pure.
#pragma once

#include "server/commands/search/field_values.h"
#include "server/commands/search/query/vector_codes.h"
#include "server/commands/search/words.h"
#include "server/commands/search/work.h"

namespace cairn::server::search {

// Thread safety: immutable.
class QueryVector {
 public:
  // `blob` has the little-endian elements of the field's type. It fails if the size is wrong or one is not finite.
  QueryVector(const Definition& index, size_t field, std::string_view blob, Failure& failure);

  size_t field() const { return field_; }
  const DistanceBounds& bounds() const { return bounds_; }
  // Returns the distance to the nearest of the field's vectors. None: no vector has a finite distance.
  std::optional<double> distance_to(const FieldValues& vectors, Work& work) const;

 private:
  double distance_to(std::string_view blob) const;

  size_t field_;
  VectorFormat format_;
  std::vector<double> elements_;
  double norm_ = 0;
  DistanceBounds bounds_;
};

}  // namespace cairn::server::search
