#include "server/commands/series/buckets.h"

#include <algorithm>
#include <cmath>
#include <utility>

namespace cairn::server::series {
namespace {
// A mean whose sum overflows is computed from values that are scaled down by this factor. That changes only their
// exponents, and leaves room for a weight of 2^64.
constexpr double kMeanScale = 0x1p-128;

Sample scale_down_to_avoid_overflow(Sample sample) { return {sample.ms, sample.value * kMeanScale}; }

// Rounding must not carry the mean of finite values beyond the largest one.
double undo_overflow_scaling(double mean) {
  constexpr double kLargest = std::numeric_limits<double>::max();
  return std::isfinite(mean) ? std::clamp(mean / kMeanScale, -kLargest, kLargest) : mean;
}

// The line through `a` and `b` has this value at `ms`.
double interpolate_at(Sample a, Sample b, uint64_t ms) {
  if (ms == a.ms) return a.value;
  if (ms == b.ms) return b.value;
  return a.value + (b.value - a.value) * static_cast<double>(ms - a.ms) / static_cast<double>(b.ms - a.ms);
}

double interpolated_mean(Sample a, Sample b, uint64_t from_ms, uint64_t to_ms) {
  return (interpolate_at(a, b, from_ms) + interpolate_at(a, b, to_ms)) / 2;
}

double area_under_line(Sample a, Sample b, uint64_t from_ms, uint64_t to_ms) {
  return from_ms == to_ms ? 0 : interpolated_mean(a, b, from_ms, to_ms) * static_cast<double>(to_ms - from_ms);
}
}  // namespace

void Accumulator::add(std::span<const Sample> samples) {
  const bool picks = aggregator_ == Aggregator::kMin || aggregator_ == Aggregator::kMax ||
                     aggregator_ == Aggregator::kRange || aggregator_ == Aggregator::kFirst;
  if (picks && empty()) value_ = second_ = samples.front().value;
  double value = value_, second = second_;
  auto seen = static_cast<double>(count_);
  switch (aggregator_) {
    case Aggregator::kAvg:
      for (const Sample& sample : samples) {
        value += sample.value;
        second += sample.value * kMeanScale;
      }
      break;
    case Aggregator::kSum:
      for (const Sample& sample : samples) value += sample.value;
      break;
    case Aggregator::kMin:
    case Aggregator::kMax:
    case Aggregator::kRange:
      for (const Sample& sample : samples) {
        value = std::min(value, sample.value);
        second = std::max(second, sample.value);
      }
      break;
    case Aggregator::kLast: value = samples.back().value; break;
    case Aggregator::kStdP:
    case Aggregator::kStdS:
    case Aggregator::kVarP:
    case Aggregator::kVarS:
      // Welford's method loses no digits where the values are large and close together.
      for (const Sample& sample : samples) {
        const double deviation = sample.value - value;
        value += deviation / ++seen;
        second += deviation * (sample.value - value);
      }
      break;
    case Aggregator::kCountNan:
      for (const Sample& sample : samples) value += std::isnan(sample.value) ? 1 : 0;
      break;
    case Aggregator::kFirst:
    case Aggregator::kTwa:
    case Aggregator::kCount:
    case Aggregator::kCountAll: break;
  }
  value_ = value;
  second_ = second;
  count_ += samples.size();
}

double Accumulator::result() const {
  const auto count = static_cast<double>(count_);
  const auto sample_variance = [&] { return count_ == 1 ? 0 : second_ / (count - 1); };
  switch (aggregator_) {
    case Aggregator::kAvg: return std::isfinite(value_) ? value_ / count : undo_overflow_scaling(second_ / count);
    case Aggregator::kMax: return second_;
    case Aggregator::kRange: return second_ - value_;
    case Aggregator::kCount:
    case Aggregator::kCountAll: return count;
    case Aggregator::kStdP: return std::sqrt(second_ / count);
    case Aggregator::kStdS: return std::sqrt(sample_variance());
    case Aggregator::kVarP: return second_ / count;
    case Aggregator::kVarS: return sample_variance();
    default: return value_;
  }
}

SampleDownsampler::SampleDownsampler(const Query& query, uint64_t wanted_from_ms, Emit emit)
    : query_(query),
      aggregator_(query.aggregators.at(0)),
      wanted_from_ms_(wanted_from_ms),
      emit_(std::move(emit)),
      left_(query.count),
      values_(aggregator_) {}

bool SampleDownsampler::add(std::span<const Sample> samples) {
  while (!samples.empty() && left_ > 0) {
    if (!bucket_ || samples.front().ms >= bucket_->end_ms) begin_bucket(samples.front());
    const auto beyond = [end_ms = bucket_->end_ms](const Sample& sample) { return sample.ms >= end_ms; };
    const auto inside =
        beyond(samples.back()) ? std::span(samples.begin(), std::ranges::find_if(samples, beyond)) : samples;
    values_.add(inside);
    for (size_t i = 0; aggregator_ == Aggregator::kTwa && i < inside.size(); previous_ = inside[i++]) {
      if (previous_) add_area(*previous_, inside[i], std::max(previous_->ms, line_from_ms_), inside[i].ms);
    }
    previous_ = inside.back();
    samples = samples.subspan(inside.size());
  }
  return left_ > 0;
}

void SampleDownsampler::emit_remaining_buckets(const std::optional<Sample>& next_sample) {
  finish_and_emit_bucket(next_sample);
  if (filled_) emit_empty_buckets(filled_->last_ms + 1, next_sample);
}

void SampleDownsampler::add_area(Sample a, Sample b, uint64_t from_ms, uint64_t to_ms) {
  if (!area_is_scaled_) {
    const double sum = area_ + area_under_line(a, b, from_ms, to_ms);
    area_is_scaled_ = !std::isfinite(sum);
    area_ = area_is_scaled_ ? area_ * kMeanScale : sum;
  }
  if (area_is_scaled_)
    area_ += area_under_line(scale_down_to_avoid_overflow(a), scale_down_to_avoid_overflow(b), from_ms, to_ms);
}

void SampleDownsampler::begin_bucket(Sample first) {
  const Bucket next = bucket_of(first.ms, query_.bucket_ms, query_.align_ms);
  finish_and_emit_bucket(first);
  emit_empty_buckets(next.start_ms, first);
  bucket_ = next;
  values_ = Accumulator(aggregator_);
  line_from_ms_ = previous_ ? std::max(next.start_ms, query_.from_ms) : first.ms;
  area_ = 0;
  area_is_scaled_ = false;
}

void SampleDownsampler::finish_and_emit_bucket(const std::optional<Sample>& next) {
  if (!bucket_ || !previous_) return;
  if (aggregator_ != Aggregator::kTwa) return emit_bucket(bucket_->start_ms, values_.result());
  const uint64_t to_ms = next ? std::min(bucket_->end_ms, query_.to_ms) : previous_->ms;
  if (next) add_area(*previous_, *next, previous_->ms, to_ms);
  if (to_ms == line_from_ms_) return emit_bucket(bucket_->start_ms, previous_->value);
  const double mean = area_ / static_cast<double>(to_ms - line_from_ms_);
  emit_bucket(bucket_->start_ms, area_is_scaled_ ? undo_overflow_scaling(mean) : mean);
}

// Gives the empty buckets between `previous_` and `next` that start before `until_ms`. They are counted before they are
// made.
void SampleDownsampler::emit_empty_buckets(uint64_t until_ms, const std::optional<Sample>& next) {
  if (!filled_) return;
  const auto bucket_at = [&](uint64_t ms) { return bucket_of(ms, query_.bucket_ms, query_.align_ms); };
  uint64_t start_ms = std::max(bucket_ ? bucket_->end_ms : bucket_at(filled_->first_ms).start_ms, wanted_from_ms_);
  if (start_ms >= until_ms) return;
  const uint64_t buckets = std::min((until_ms - start_ms - 1) / query_.bucket_ms + 1, left_);
  if (buckets > empty_left_) {
    too_many_empty_ = true;
    left_ = 0;
    return;
  }
  empty_left_ -= buckets;
  double value = aggregator_ == Aggregator::kLast && previous_ ? previous_->value : value_of_nothing(aggregator_);
  // The bucket that starts at 0 may be shorter than the others.
  for (uint64_t end_ms = bucket_at(start_ms).end_ms; start_ms < until_ms && left_ > 0;
       start_ms = std::exchange(end_ms, end_ms + query_.bucket_ms)) {
    if (aggregator_ == Aggregator::kTwa && previous_ && next) {
      const uint64_t from_ms = std::max(start_ms, query_.from_ms), to_ms = std::min(end_ms, query_.to_ms);
      value = interpolated_mean(*previous_, *next, from_ms, to_ms);
      if (!std::isfinite(value))
        value = undo_overflow_scaling(interpolated_mean(scale_down_to_avoid_overflow(*previous_),
                                                        scale_down_to_avoid_overflow(*next), from_ms, to_ms));
    }
    emit_bucket(start_ms, value);
  }
}

void SampleDownsampler::emit_bucket(uint64_t start_ms, double value) {
  if (left_ == 0 || start_ms < wanted_from_ms_) return;
  if (query_.stamp != Query::Stamp::kStart)
    start_ms += query_.stamp == Query::Stamp::kEnd ? query_.bucket_ms : query_.bucket_ms / 2;
  left_ = emit_({std::min(start_ms, kTimeMax), value}) ? left_ - 1 : 0;
}

}  // namespace cairn::server::series
