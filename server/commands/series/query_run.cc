#include "server/commands/series/query_run.h"

#include <algorithm>
#include <cmath>
#include <ranges>

namespace cairn::server::series {
namespace {
constexpr size_t kResultsAtOnce = 1024;

bool has_nan(std::span<const Sample> samples) {
  bool found = false;
  for (const Sample& sample : samples) found |= std::isnan(sample.value);
  return found;
}

// Runs a query that has at most one aggregator.
class QueryRun {
 public:
  QueryRun(const QuerySource& source, const Query& query)
      : source_(source),
        query_(query),
        call_(source.series.call()),
        skips_nan_(!query.aggregators.empty() && !sees_nan(query.aggregators[0])) {}

  void run(const Series::Pieces& visit) {
    if (query_.from_ms > query_.to_ms) return;
    if (query_.aggregators.empty()) return emit_samples(visit);
    if (query_.empty) extent_ = find_extent();
    if (!query_.reverse) return emit_buckets(query_.from_ms, 0, visit);
    // Buckets are always computed forwards, so that their sums are the same in both directions.
    Samples all;
    const auto [from_ms, wanted_from_ms] = find_last_buckets();
    emit_buckets(from_ms, wanted_from_ms, [&](std::span<const Sample> piece) {
      all.insert(all.end(), piece.begin(), piece.end());
      return call_.reserve_memory(piece.size_bytes());
    });
    std::ranges::reverse(all);
    for (std::span<const Sample> rest = all; !rest.empty() && call_.ok();) {
      const std::span<const Sample> piece = rest.first(std::min(rest.size(), kResultsAtOnce));
      rest = visit(piece) ? rest.subspan(piece.size()) : rest.first(0);
    }
  }

  std::optional<Sample> nearest(uint64_t from_ms, uint64_t to_ms, End from) {
    std::optional<Sample> found;
    scan_passing(from_ms, to_ms, from, [&](std::span<const Sample> piece) {
      found = from == End::kLow ? piece.front() : piece.back();
      return false;
    });
    return found;
  }

 private:
  bool passes(Sample sample) const {
    const auto& values = query_.only_values;
    return !(skips_nan_ && std::isnan(sample.value)) &&
           (!values || (sample.value >= values->first && sample.value <= values->second)) &&
           (!query_.only_times || std::ranges::binary_search(*query_.only_times, sample.ms));
  }

  // A NaN counts here, so all aggregators have the same buckets.
  std::optional<SampleDownsampler::Extent> find_extent() const {
    Query of_all = query_;
    of_all.aggregators = {Aggregator::kCountAll};
    QueryRun all(source_, of_all);
    const uint64_t from_ms = query_.from_ms, to_ms = query_.to_ms;
    std::optional<Sample> first = from_ms > 0 ? all.nearest(0, from_ms - 1, End::kHigh) : std::nullopt;
    if (!first) first = all.nearest(from_ms, to_ms, End::kLow);
    std::optional<Sample> last = all.nearest(to_ms + 1, kTimeMax, End::kLow);
    if (!last) last = all.nearest(from_ms, to_ms, End::kHigh);
    if (!first || !last) return std::nullopt;
    return SampleDownsampler::Extent{std::max(first->ms, from_ms), std::min(last->ms, to_ms)};
  }

  // As Series::scan_samples(), with the samples that pass the filters.
  void scan_passing(uint64_t from_ms, uint64_t to_ms, End from, const Series::Pieces& visit) {
    from_ms = std::max(from_ms, source_.from_ms);
    if (query_.only_times) {
      if (query_.only_times->empty()) return;
      from_ms = std::max(from_ms, query_.only_times->front());
      to_ms = std::min(to_ms, query_.only_times->back());
    }
    bool more = true;
    Samples kept;
    const auto show = [&](std::span<const Sample> piece) {
      if (!query_.only_times && !query_.only_values && !(skips_nan_ && has_nan(piece))) return more = visit(piece);
      kept.clear();
      std::ranges::copy_if(piece, std::back_inserter(kept), [&](Sample sample) { return passes(sample); });
      return more = call_.spend(work_to_decode(piece.size())) && (kept.empty() || visit(kept));
    };
    const auto show_latest = [&] {
      const std::optional<Sample>& latest = source_.latest;
      if (more && call_.ok() && latest && latest->ms >= from_ms && latest->ms <= to_ms) show({&*latest, 1});
    };
    if (from == End::kHigh) show_latest();
    if (more) source_.series.scan_samples(from_ms, to_ms, from, std::ref(show));
    if (from == End::kLow) show_latest();
  }

  void emit_samples(const Series::Pieces& visit) {
    uint64_t left = query_.count;
    Samples reversed;
    scan_passing(query_.from_ms, query_.to_ms, query_.reverse ? End::kHigh : End::kLow,
                 [&](std::span<const Sample> piece) {
                   if (query_.reverse) {
                     reversed.assign(piece.rbegin(), piece.rend());
                     piece = reversed;
                   }
                   piece = piece.first(std::min<uint64_t>(piece.size(), left));
                   left -= piece.size();
                   return call_.spend(piece.size()) && visit(piece) && left > 0;
                 });
  }

  void emit_buckets(uint64_t from_ms, uint64_t wanted_from_ms, const Series::Pieces& visit) {
    Samples results;
    bool more = true;
    const auto hand_over = [&] {
      more = more && call_.spend(results.size()) && call_.ok() && (results.empty() || visit(results));
      results.clear();
      return more;
    };
    SampleDownsampler buckets(query_, wanted_from_ms, [&](Sample result) {
      results.push_back(result);
      return results.size() < kResultsAtOnce || hand_over();
    });
    if (extent_) buckets.fill_within(*extent_);
    const bool needs_neighbours = query_.empty || query_.aggregators[0] == Aggregator::kTwa;
    if (const auto before = needs_neighbours && from_ms > 0 ? nearest(0, from_ms - 1, End::kHigh) : std::nullopt)
      buckets.lead_in(*before);
    bool open = true;
    scan_passing(from_ms, query_.to_ms, End::kLow,
                 [&](std::span<const Sample> piece) { return open = buckets.add(piece); });
    if (open)
      buckets.emit_remaining_buckets(needs_neighbours ? nearest(query_.to_ms + 1, kTimeMax, End::kLow) : std::nullopt);
    if (buckets.too_many_empty())
      call_.refuse("ERR TSDB: EMPTY would make more than 5000000 buckets; use COUNT, larger buckets or less time");
    hand_over();
  }

  // Returns the time of a sample before the last COUNT buckets, and a time between the two.
  std::pair<uint64_t, uint64_t> find_last_buckets() {
    std::pair<uint64_t, uint64_t> found{query_.from_ms, 0};
    if (query_.count > kTimeMax) return found;
    if (query_.empty) return find_last_buckets_with_empty_ones();
    std::optional<uint64_t> start_ms;  // The start of the earliest wanted bucket so far.
    uint64_t left = query_.count;
    scan_passing(query_.from_ms, query_.to_ms, End::kHigh, [&](std::span<const Sample> piece) {
      for (const Sample& sample : std::views::reverse(piece)) {
        if (start_ms && sample.ms >= *start_ms) continue;
        if (start_ms && left == 0) {
          found = {sample.ms, *start_ms};
          return false;
        }
        start_ms = bucket_of(sample.ms, query_.bucket_ms, query_.align_ms).start_ms;
        --left;
      }
      return true;
    });
    return found;
  }

  std::pair<uint64_t, uint64_t> find_last_buckets_with_empty_ones() {
    const uint64_t last_ms = extent_ ? extent_->last_ms : 0;
    const uint64_t start_ms = bucket_of(last_ms, query_.bucket_ms, query_.align_ms).start_ms;
    if (query_.count - 1 > start_ms / query_.bucket_ms) return {query_.from_ms, 0};  // All buckets are wanted.
    const uint64_t wanted_from_ms = start_ms - (query_.count - 1) * query_.bucket_ms;
    const std::optional<Sample> before =
        wanted_from_ms > query_.from_ms ? nearest(query_.from_ms, wanted_from_ms - 1, End::kHigh) : std::nullopt;
    return {before ? before->ms : query_.from_ms, wanted_from_ms};
  }

  const QuerySource& source_;
  const Query& query_;
  Call& call_;
  const bool skips_nan_;
  std::optional<SampleDownsampler::Extent> extent_;  // Where EMPTY adds buckets.
};

// Runs the query once for each aggregator, and joins the buckets. Without EMPTY, a bucket in which all samples are NaN
// exists only for the aggregators that count those.
void run_aggregators_and_join_buckets(const QuerySource& source, const Query& query, const Series::Pieces& visit) {
  Call& call = source.series.call();
  std::vector<Samples> columns;
  Query single = query;
  for (const Aggregator aggregator : query.aggregators) {
    single.aggregators = {aggregator};
    QueryRun(source, single).run([&column = columns.emplace_back(), &call](std::span<const Sample> piece) {
      column.insert(column.end(), piece.begin(), piece.end());
      return call.reserve_memory(piece.size_bytes());
    });
  }
  std::vector<std::span<const Sample>> rests(columns.begin(), columns.end());
  Samples results;
  for (uint64_t left = query.count; left > 0 && call.ok(); --left) {
    std::optional<uint64_t> ms;
    for (const std::span<const Sample> rest : rests) {
      if (!rest.empty() && (!ms || (query.reverse ? rest[0].ms > *ms : rest[0].ms < *ms))) ms = rest[0].ms;
    }
    if (!ms) break;
    for (size_t i = 0; i < rests.size(); ++i) {
      const bool has_bucket = !rests[i].empty() && rests[i][0].ms == *ms;
      results.push_back({*ms, has_bucket ? rests[i][0].value : value_of_nothing(query.aggregators[i])});
      if (has_bucket) rests[i] = rests[i].subspan(1);
    }
    if (results.size() >= kResultsAtOnce && !visit(std::exchange(results, {}))) return;
  }
  if (!results.empty() && call.ok()) visit(results);
}
}  // namespace

void run_query(const QuerySource& source, const Query& query, const Series::Pieces& visit) {
  query.aggregators.size() > 1 ? run_aggregators_and_join_buckets(source, query, visit)
                               : QueryRun(source, query).run(visit);
}

std::optional<Sample> first_non_nan_sample(Series& series, uint64_t from_ms, uint64_t to_ms, End from) {
  Query numbers;
  numbers.aggregators = {Aggregator::kTwa};
  const QuerySource source{series};
  return QueryRun(source, numbers).nearest(from_ms, to_ms, from);
}

}  // namespace cairn::server::series
