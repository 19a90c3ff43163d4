// Samples become buckets, and each bucket one value (docs/using/time-series.md). Pure.
#pragma once

#include <functional>
#include <limits>
#include <optional>
#include <span>

#include "server/commands/series/query.h"

namespace cairn::server::series {

inline constexpr double kNan = std::numeric_limits<double>::quiet_NaN();
inline constexpr uint64_t kEmptyBucketsMax = 5'000'000;  // The limit on the empty buckets that one query reports.

struct Bucket {
  uint64_t start_ms = 0;
  uint64_t end_ms = 0;  // The end is not included, and may lie above kTimeMax.
};
inline Bucket bucket_of(uint64_t ms, uint64_t bucket_ms, uint64_t align_ms) {
  const uint64_t offset = (ms + bucket_ms - align_ms % bucket_ms) % bucket_ms;
  return {ms >= offset ? ms - offset : 0, ms + (bucket_ms - offset)};
}

inline bool sees_nan(Aggregator aggregator) {
  return aggregator == Aggregator::kCountNan || aggregator == Aggregator::kCountAll;
}

// Returns the value of a bucket without samples, if it does not depend on the neighbours.
inline double value_of_nothing(Aggregator aggregator) {
  return aggregator == Aggregator::kSum || aggregator == Aggregator::kCount || sees_nan(aggregator) ? 0 : kNan;
}

// Aggregates the values of one bucket. It takes them one after another, so its result does not depend on how they are
// cut into pieces.
class Accumulator {
 public:
  explicit Accumulator(Aggregator aggregator) : aggregator_(aggregator) {}

  void add(std::span<const Sample> samples);  // Requires: there are samples, and none is NaN unless sees_nan().
  bool empty() const { return count_ == 0; }
  double result() const;  // Requires: !empty(). Bucketer computes the aggregator twa itself.

 private:
  Aggregator aggregator_;
  uint64_t count_ = 0;
  double value_ = 0;   // The sum, the mean, or the value that was picked. For kRange, the lowest value.
  double second_ = 0;  // The sum of squared deviations. For kRange, the highest value; for kAvg, a scaled sum.
};

// Takes the samples that pass a query's filters by rising time, and emits the query's buckets by rising time.
class SampleDownsampler {
 public:
  using Emit = std::function<bool(Sample)>;  // The callback returns false if it wants no more buckets.

  // The times of the first and the last sample of a series, NaN or not, cut to the interval of the query.
  struct Extent {
    uint64_t first_ms = 0, last_ms = 0;
  };

  // Buckets that start before `wanted_from_ms`, which is 0 or the start of one, are left out. `query` outlives this,
  // and has one aggregator.
  SampleDownsampler(const Query& query, uint64_t wanted_from_ms, Emit emit);

  void fill_within(Extent extent) { filled_ = extent; }  // Gives the buckets without samples there too, for EMPTY.
  // twa and EMPTY need the last sample before the query's interval, and the first one behind it.
  void lead_in(Sample before) { previous_ = before; }
  bool add(std::span<const Sample> samples);  // False: no more samples are wanted.
  void emit_remaining_buckets(const std::optional<Sample>& next_sample);
  bool too_many_empty() const { return too_many_empty_; }

 private:
  void begin_bucket(Sample first);
  void finish_and_emit_bucket(const std::optional<Sample>& next);
  void emit_empty_buckets(uint64_t until_ms, const std::optional<Sample>& next);
  void add_area(Sample a, Sample b, uint64_t from_ms, uint64_t to_ms);
  void emit_bucket(uint64_t start_ms, double value);

  const Query& query_;
  const Aggregator aggregator_;
  const uint64_t wanted_from_ms_;
  const Emit emit_;
  uint64_t left_;  // This many more buckets are allowed by COUNT.
  uint64_t empty_left_ = kEmptyBucketsMax;
  bool too_many_empty_ = false;
  std::optional<Extent> filled_;
  std::optional<Bucket> bucket_;
  std::optional<Sample> previous_;
  Accumulator values_;
  uint64_t line_from_ms_ = 0;  // For twa, `area_` is the area under the line from this time to `previous_`.
  double area_ = 0;
  bool area_is_scaled_ = false;  // The area has overflowed, and is now computed from scaled values.
};

}  // namespace cairn::server::series
