#include "server/coordination/cache/victim_walk.h"

#include <algorithm>
#include <utility>

namespace cairn::server {
namespace {
constexpr uint64_t kSampleRowsMin = 512, kSampleRowsMax = 16'384, kWalkPageRowsMax = 4096;
}  // namespace

std::optional<VictimWalk::Page> VictimWalk::plan_next_page(std::span<const Range> ranges, uint64_t victims) {
  round_rows_ = 0;
  for (const Range& range : ranges) round_rows_ += range.rows;
  const uint64_t wanted = std::clamp(2 * kSampledPerVictim * victims, kSampleRowsMin, kSampleRowsMax);
  const bool seen_enough = sample_.size() >= wanted || rows_ >= std::min(round_rows_, kSampleRowsMax);
  whole_round_ = ends_ > ranges.size() || ranges.empty();
  if ((seen_enough && !sample_.empty()) || whole_round_) return std::nullopt;
  auto at = std::ranges::lower_bound(ranges, range_, {}, &Range::id);
  if (at == ranges.end()) at = ranges.begin();
  if (std::exchange(range_, at->id) != at->id) after_.clear();
  // Limit the sample to one pass over a small keyspace, so that it does not contain a key twice.
  const uint64_t lacking = rows_ < round_rows_ ? std::min(wanted, round_rows_ - rows_ + 1) : wanted;
  return Page{range_, after_, std::min(lacking, kWalkPageRowsMax)};
}

void VictimWalk::add_page_to_sample(std::vector<Victim> keys, uint64_t rows, std::string after) {
  sample_.insert(sample_.end(), std::make_move_iterator(keys.begin()), std::make_move_iterator(keys.end()));
  rows_ += rows;
  after_ = std::move(after);
  if (!after_.empty()) return;
  range_ = range_.next();
  ++ends_;
}

void VictimWalk::skip_range() {
  range_ = range_.next();
  after_.clear();
}

std::vector<Victim> VictimWalk::take_sample_and_reset() {
  rows_ = ends_ = 0;
  return std::exchange(sample_, {});
}

void VictimWalk::add_sample_to_survey() {
  const uint64_t rows = whole_round_ ? std::max(rows_, round_rows_) : rows_;
  survey_.add_landmarks_from_sample(sample_, rows, round_rows_);
  surveyed_ = surveyed_ || survey_.rows() >= std::min(round_rows_, kFirstSurveyRows);
}

std::vector<Victim> VictimWalk::take_coldest_of_sample() {
  barren_rows_ = 0;
  keep_best_victims(sample_);
  return take_sample_and_reset();
}

std::vector<Victim> VictimWalk::take_keys_in_coldest_fraction(
    double fraction, const std::function<bool(RankSurvey::Landmark&)>& rerank) {
  // Rank the sample again too. Its idle times were read earlier than those of the landmarks, so its keys would
  // otherwise look more recently used.
  for (Victim& key : sample_) {
    RankSurvey::Landmark current{key.rank, key.range, key.use_hash};
    if (rerank(current)) key.rank = current.rank;
  }
  survey_.rerank_landmarks(rerank);
  add_sample_to_survey();
  const uint64_t cutoff = survey_.rank_cutoff_for(fraction);
  barren_rows_ += rows_;
  const bool barren = std::ranges::none_of(sample_, [cutoff](const Victim& key) { return key.rank >= cutoff; });
  if (barren && barren_rows_ >= std::min(2 * round_rows_, kBarrenRowsMax)) return take_coldest_of_sample();
  if (!barren) barren_rows_ = 0;
  survey_.drop_landmarks_of_victims(cutoff);
  drop_below_rank(sample_, cutoff);
  return take_sample_and_reset();
}

void VictimWalk::forget_survey() {
  surveyed_ = false;
  survey_ = {};
}

void VictimWalk::finish_sample_as_survey_only() {
  add_sample_to_survey();
  take_sample_and_reset();
}

}  // namespace cairn::server
