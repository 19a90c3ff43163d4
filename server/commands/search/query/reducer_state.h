// The reducers of GROUPBY. Ranges reduce their own rows, and their states are merged in any order.
#pragma once

#include <memory>

#include "base/codec.h"
#include "server/commands/search/value.h"

namespace cairn::server::search {

struct SortKey {
  size_t slot = 0;
  bool descending = false;
};

struct Reducer {
  enum class Kind : uint8_t {
    kCount,
    kCountDistinct,
    kToList,
    kSum,
    kAvg,
    kStddev,
    kMin,
    kMax,
    kQuantile,
    kFirstValue
  };
  Kind kind = Kind::kCount;
  size_t slot = 0;
  double quantile = 0;
  std::vector<SortKey> by = {};  // The order by which FIRST_VALUE chooses.
};

// The running state of one reducer in one group.
class ReducerState {
 public:
  static std::unique_ptr<ReducerState> create(Reducer::Kind kind);
  virtual ~ReducerState() = default;

  virtual void add(const Reducer& reducer, const Row& row, std::string_view order) = 0;  // `order` sorts the rows
  virtual void write(std::string& out) const = 0;
  virtual void merge(Decoder& in) = 0;
  virtual Value result(const Reducer& reducer) = 0;
  virtual size_t bytes() const = 0;  // Estimates the memory that this state takes.
};

}  // namespace cairn::server::search
