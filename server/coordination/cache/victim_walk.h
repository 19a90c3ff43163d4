// Scans the keys of the ranges that a node leads in one keyspace in an endless cycle, and chooses the victims of each
// sample (docs/design/storage.md#eviction). The caller reads the pages that it asks for. Pure.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "server/coordination/cache/rank_survey.h"
#include "server/replica/evaluation/expiring_keys.h"

namespace cairn::server {

class VictimWalk {
 public:
  // The first survey scans this many rows, or all if there are fewer, before any key is evicted.
  static constexpr uint64_t kFirstSurveyRows = 65'536;
  // After this many rows without a victim, the worst keys of a sample are evicted regardless of the survey.
  static constexpr uint64_t kBarrenRowsMax = 262'144;

  struct Range {
    RangeId id;
    uint64_t rows = 0;  // The number of rows that a scan of the range visits.
  };
  struct Page {
    RangeId range;
    std::string after;  // The last row that was looked at. Empty: the page is the first of its range.
    uint64_t rows_max = 0;
  };

  // Returns the next page to read for a sample that should yield about `victims` keys. None: the sample is complete.
  // `ranges` lists the ranges with evictable keys, ordered by id.
  std::optional<Page> plan_next_page(std::span<const Range> ranges, uint64_t victims);
  // Takes the keys of that page which the policy may evict. It had `rows` rows, and `after` is its last one, or empty
  // at the end of the range.
  void add_page_to_sample(std::vector<Victim> keys, uint64_t rows, std::string after);
  void skip_range();  // The page could not be read.

  // Call one of the next three functions when a sample is complete. Victims are sorted, with the worst key last.
  std::vector<Victim> take_coldest_of_sample();  // Returns the worst keys of the sample, ignoring the survey.
  // Returns the keys of the sample that are among the worst `fraction` of all keys here. Requires: is_surveyed().
  std::vector<Victim> take_keys_in_coldest_fraction(double fraction,
                                                    const std::function<bool(RankSurvey::Landmark&)>& rerank);
  void finish_sample_as_survey_only();  // Adds the sample to the survey, and chooses no victims.

  bool has_sample() const { return !sample_.empty(); }
  bool is_surveyed() const { return surveyed_; }
  void forget_survey();
  RankSurvey& survey() { return survey_; }

 private:
  void add_sample_to_survey();
  std::vector<Victim> take_sample_and_reset();

  RangeId range_;
  std::string after_;
  std::vector<Victim> sample_;
  uint64_t rows_ = 0, ends_ = 0;  // How many rows and ends of ranges the scan has passed for this sample.
  uint64_t round_rows_ = 0;       // The rows of all ranges.
  bool whole_round_ = false;      // The sample has passed all ranges.
  uint64_t barren_rows_ = 0;      // The rows that were passed since the last victim.
  bool surveyed_ = false;
  RankSurvey survey_;
};

}  // namespace cairn::server
