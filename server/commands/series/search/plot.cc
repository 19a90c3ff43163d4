#include "server/commands/series/search/plot.h"

#include <algorithm>
#include <cmath>

#include "base/fields.h"
#include "server/commands/series/search/packed.h"
#include "server/resp/number.h"

namespace cairn::server::series {
namespace {

// Summarizes samples into the columns of a plot. They must be added in time order.
class Plotter {
 public:
  Plotter(Plot& plot, uint64_t first_ms) : plot_(plot), first_ms_(first_ms) {}

  void add(Sample sample) {
    if (sample.ms >= bucket_end_) {
      bucket_end_ = sample.ms - (sample.ms - first_ms_) % plot_.bucket_ms + plot_.bucket_ms;
      plot_.columns.push_back({.first_ms = sample.ms});
    }
    Plot::Column& column = plot_.columns.back();
    column.last_ms = sample.ms;
    const double value = sample.value;
    if (!std::isfinite(value))
      return void(++(std::isnan(value) ? column.nans : value > 0 ? column.above : column.below));
    if (column.finite == 0) column.min = column.max = value;
    const auto count = static_cast<double>(++column.finite);
    column.min = std::min(column.min, value);
    column.max = std::max(column.max, value);
    // no sum overflows
    column.avg = std::clamp(column.avg + (value / count - column.avg / count), column.min, column.max);
  }

 private:
  Plot& plot_;
  const uint64_t first_ms_;
  uint64_t bucket_end_ = 0;
};

std::optional<uint64_t> first_or_last_sample_time(Call& call, std::string_view key, Query query, bool last) {
  query.reverse = last;
  query.count = 1;
  std::optional<uint64_t> ms;
  query_series_samples(call, key, query, [&](std::span<const Sample> samples) {
    if (!samples.empty()) ms = samples[0].ms;
    return !ms;
  });
  return ms;
}

void run_plot(Call& call) {
  Query query;
  int64_t width = 0;
  if (call.argv.size() != 5 || !parse_query(call.argv.subspan(2, 2), query).empty() ||
      !parse_integer(call.argv[4], width) || width < 1 || std::cmp_greater(width, kPlotWidthMax))
    return call.refuse(kSyntaxError);
  const std::string_view key = call.argv[1];
  std::optional<Labels> labels = read_series_labels(call, key);
  if (!labels) return call.reply.null();
  Plot plot{std::move(*labels), 0, {}};
  const auto first = first_or_last_sample_time(call, key, query, false),
             last = first_or_last_sample_time(call, key, query, true);
  if (first && last && call.ok()) {
    plot.bucket_ms = (*last - *first) / static_cast<uint64_t>(width) + 1;
    Plotter plotter(plot, *first);
    query_series_samples(call, key, query, [&](std::span<const Sample> samples) {
      for (const Sample sample : samples) plotter.add(sample);
      return call.spend(samples.size() / 8);
    });
  }
  call.reply.bulk(plot.encode());
}
}  // namespace

void fields(auto& io, Plot& plot) {
  std::string packed;
  for (const auto& [name, value] : plot.labels) pack_label(packed, name, value);
  io(packed, plot.bucket_ms);
  if (io.kReads) io.require(unpack_labels(packed, plot.labels));
  io.until_end(plot.columns, [&](Plot::Column& c) {
    io(c.first_ms, c.last_ms, c.finite, c.nans, c.above, c.below, as_fixed(c.min), as_fixed(c.avg), as_fixed(c.max));
  });
}
std::string Plot::encode() const { return to_bytes(*this); }
std::optional<Plot> Plot::decode(std::string_view bytes) { return from_bytes<Plot>(bytes); }

const CommandSpec kPlotCommand = [] {
  CommandSpec spec = internal_command("\x01TSPLOT", 5, kReadOnly | kWorksLong, &with_call<run_plot>, true);
  spec.last_key = 1;
  return spec;
}();

}  // namespace cairn::server::series
