#include "server/commands/series/access.h"

#include <algorithm>

#include "server/commands/series/query_run.h"
#include "server/commands/series/rules.h"

namespace cairn::server::series {

std::optional<Labels> read_series_labels(Call& call, std::string_view key) {
  Series series(call, key, Series::Reach::kOther);
  return series.found() ? std::optional(series.settings().labels) : std::nullopt;
}

std::optional<Sample> read_newest_sample(Call& call, std::string_view key, bool latest) {
  Series series(call, key, Series::Reach::kOther);
  if (!series.found()) return std::nullopt;
  const std::optional<Sample> open = latest ? compute_unfinished_bucket(series) : std::nullopt;
  return open ? open : series.newest_visible_sample();
}

void query_series_samples(Call& call, std::string_view key, const Query& query,
                          const std::function<bool(std::span<const Sample>)>& visit) {
  Series series(call, key, Series::Reach::kOther);
  if (!series.found()) return;
  run_query({series, series.visible_from_ms(), query.latest ? compute_unfinished_bucket(series) : std::nullopt}, query,
            visit);
}

Stored add_samples_creating_series(Call& call, std::string_view key, const Labels& labels,
                                   std::span<const Sample> samples) {
  Series series(call, key);
  if (!call.ok() || !call.spend(samples.size())) return {};
  if (series.exists() && !series.found()) return {samples.size(), kNotASeries};
  if (!series.exists()) {
    if (!are_labels_within_limits(labels))
      return {samples.size(), "ERR TSDB: a series has at most 256 labels of 65536 bytes"};
    Settings settings;
    settings.labels = labels;
    series.create({.policy = Policy::kLast}, std::move(settings));
  }
  Samples sorted;
  if (!std::ranges::is_sorted(samples, {}, &Sample::ms)) {
    sorted.assign(samples.begin(), samples.end());
    std::ranges::stable_sort(sorted, {}, &Sample::ms);
    samples = sorted;
  }
  Stored stored;
  for (const Sample& sample : samples) {
    const std::string_view error = sample.ms > kTimeMax ? "ERR TSDB: invalid timestamp"
                                                        : add_sample_and_apply_rules(series, sample, Policy::kLast);
    if (!call.ok()) return {};
    if (error.empty()) {
      notify(call.ctx, kModuleEvent, "ts.add", key);
    } else if (stored.refused++ == 0) {
      stored.error = error;
    }
  }
  if (stored.refused < samples.size()) series.save();
  return stored;
}

}  // namespace cairn::server::series
