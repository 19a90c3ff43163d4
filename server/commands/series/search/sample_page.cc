#include "server/commands/series/search/sample_page.h"

#include <algorithm>

#include "server/commands/series/search/packed.h"
#include "server/commands/series/search/search.h"
#include "sharding/range_descriptor.h"
#include "sharding/slot.h"

namespace cairn::server::series {
namespace {
constexpr size_t kSamplePageBytes = size_t{1} << 20;
// A page ends after this many units of a WorkBudget, so that other commands get the thread.
constexpr uint64_t kBackgroundPageWork = 1'000'000;
constexpr size_t kFirstKeyAt = 4;

class SamplePage {
 public:
  SamplePage(EvalContext& ctx, const Filter& filter, const Reading& reading, const Query& query)
      : ctx_(ctx), filter_(filter), reading_(reading), query_(query) {}

  // The page ends before a series for which the budget is too small. So the loop does what it can, and only a series
  // that is too much by itself goes to the background.
  EvalStatus read(Argv keys) {
    uint32_t done = 0;
    bool missing = false;
    for (const std::string_view key : keys) {
      ctx_.slot = sharding::key_slot(key);
      if (!ctx_.rows.range->holds(ctx_.slot, key) || (done > 0 && is_full())) break;
      const size_t start = page_.size();
      const EvalStatus status = add(key);
      if (status == EvalStatus::kRefused) return status;
      missing = missing || status == EvalStatus::kNeedsRows;
      missing ? page_.resize(start) : void(++done);
      if (ctx_.rows.work.exceeded()) break;
    }
    if (missing && (done == 0 || !ctx_.rows.work.exceeded())) return EvalStatus::kNeedsRows;
    if (done == 0) return fail(ctx_, kRangeReshaped);
    std::memcpy(page_.data(), &done, sizeof(done));
    return answer(ctx_, page_);
  }

 private:
  bool is_full() const {
    const auto has_left = [&](uint64_t units) { return WorkBudget(ctx_.rows.work).expect(units); };
    return page_.size() >= kSamplePageBytes ||
           (has_left(WorkBudget::kBackground) && !has_left(WorkBudget::kUnlimited - kBackgroundPageWork));
  }

  EvalStatus add(std::string_view key) {
    Call call(ctx_, {});
    const std::optional<Labels> labels = read_series_labels(call, key);
    if (!call.spend(2 * WorkBudget::kRow + (labels ? filter_.estimate_match_work(*labels) : 0))) return call.finish();
    if (!call.ok() || !labels || !filter_.matches_labels(*labels)) return call.finish();
    const size_t start = page_.size();
    put_bytes(page_, key);
    put_bytes(page_, wanted(*labels));
    put_u32(page_, 0);
    const size_t samples_at = page_.size();
    add_samples(call, key);
    const auto bytes = static_cast<uint32_t>(page_.size() - samples_at);
    std::memcpy(&page_[samples_at - sizeof(bytes)], &bytes, sizeof(bytes));
    if (bytes == 0 && reading_.skips_empty) page_.resize(start);
    return call.finish();
  }

  std::string wanted(const Labels& labels) const {
    std::string packed;
    for (const auto& [name, value] : labels) {
      if (reading_.all_labels || std::ranges::count(reading_.labels, name) > 0) pack_label(packed, name, value);
    }
    return packed;
  }

  void add_samples(Call& call, std::string_view key) {
    if (reading_.kind == Reading::Kind::kNewest) {
      if (const std::optional<Sample> newest = read_newest_sample(call, key, reading_.latest))
        pack_samples(page_, {&*newest, 1});
    } else if (reading_.kind == Reading::Kind::kSamples) {
      query_series_samples(call, key, query_, [&](std::span<const Sample> samples) {
        constexpr size_t kBulkHeaderMax = 32;
        if (!ctx_.reply.has_room(page_.size() + samples.size_bytes() + kBulkHeaderMax)) call.refuse(kReplyTooLong);
        if (call.ok()) pack_samples(page_, samples);
        return call.spend(WorkBudget::of_scanned(samples.size_bytes())) && call.ok();
      });
    }
  }

  EvalContext& ctx_;
  const Filter& filter_;
  const Reading& reading_;
  const Query& query_;
  std::string page_ = std::string(sizeof(uint32_t), '\0');
};

EvalStatus evaluate_sample_page(EvalContext& ctx, Argv argv) {
  const auto filter = argv.size() > kFirstKeyAt ? Filter::decode_cached(argv[1]) : nullptr;
  const auto reading = filter != nullptr ? Reading::decode(argv[2]) : std::nullopt;
  if (!reading) return fail(ctx, kSyntaxError);
  Query query;
  if (reading->kind == Reading::Kind::kSamples) {
    const std::vector<std::string_view> words(reading->query.begin(), reading->query.end());
    if (const std::string error = parse_query(words, query); !error.empty()) return fail(ctx, error);
    query.reverse = reading->reverse;
  }
  return SamplePage(ctx, *filter, *reading, query).read(argv.subspan(kFirstKeyAt));
}
}  // namespace

const CommandSpec kSamplePageCommand = [] {
  CommandSpec spec = internal_command("\x01TSSAMPLES", -5, kReadOnly | kWorksLong | kFollowsRulesIfLatest,
                                      &evaluate_sample_page, true);
  spec.first_key = kFirstKeyAt;
  return spec;
}();

std::vector<Found> decode_series_sorted_by_key(const SamplePages& pages) {
  std::vector<Found> all;
  for (const std::string& page : pages) {
    for (Decoder in(page); !in.at_end();) {
      const Found found{in.bytes(), in.bytes(), in.raw(in.u32())};
      if (in.ok()) all.push_back(found);
    }
  }
  std::ranges::sort(all, {}, &Found::key);
  return all;
}

}  // namespace cairn::server::series
