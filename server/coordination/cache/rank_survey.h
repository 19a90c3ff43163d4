// Estimates the distribution of eviction ranks over a keyspace. A sample consists of adjacent keys, which may all be
// hot. Comparing it with this distribution ensures that only keys among the worst of the whole keyspace are evicted.
// Pure.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <span>
#include <vector>

#include "base/random.h"
#include "server/cluster/wire/range_sizes.h"
#include "server/coordination/cache/size_balance.h"
#include "server/coordination/cache/victim_sample.h"

namespace cairn::server {

// The worst sixth of the keys may be evicted. The others age during a pass of the scan, so about a quarter of the keys
// qualify by the time that it reaches them.
inline constexpr double kEvictableFraction = 1.0 / 6;

// Keeps a few hundred landmarks: random keys from the last pass of the scan that were not chosen as victims.
class RankSurvey {
 public:
  static constexpr size_t kLandmarksMax = 512, kQuantiles = 32;

  struct Landmark {
    uint64_t rank = 0;
    RangeId range;
    uint64_t use_hash = 0;  // Identifies the key in the KeyUseTable.
    uint64_t position = 0;  // The value of rows() at the end of the key's sample.
  };

  // Takes landmarks from a sample. `rows` were scanned for it, and a full pass over the ranges has `rows_per_full_pass`
  // rows.
  void add_landmarks_from_sample(std::span<const Victim> sample, uint64_t rows, uint64_t rows_per_full_pass);
  // `rerank` brings the rank of a landmark up to date. If it returns false, the landmark is dropped.
  void rerank_landmarks(const std::function<bool(Landmark&)>& rerank);
  // Drops the landmarks of the last sample from this rank on, because their keys are going to be evicted.
  void drop_landmarks_of_victims(uint64_t rank);

  uint64_t rows() const { return position_; }  // The number of rows scanned for all samples.
  // Returns the lowest rank of the worst `fraction` of the keys, or 0 if there are no landmarks.
  uint64_t rank_cutoff_for(double fraction) const;
  // Returns the worst rank of each of kQuantiles equal parts of the keys, the highest first. Empty: no landmarks.
  std::vector<uint64_t> quantiles() const;

 private:
  std::vector<uint64_t> ranks_descending() const;

  std::deque<Landmark> landmarks_;  // The oldest comes first.
  uint64_t position_ = 0;
  // One in `stride_` keys becomes a landmark. Equal distances would fall in step with the names in an ordered keyspace,
  // where hot and cold keys may alternate.
  uint64_t stride_ = 1;
  SeededRandom random_{1};
};

// Finds the worst kEvictableFraction of the keys of all nodes, and returns what part of each side's keys that is.
// Requires: `peers` is not empty, and each node has bytes and ranks.
SizeBalance::ColdFractions cold_key_fractions(const NodeRanks& own, std::span<const NodeRanks> peers);

}  // namespace cairn::server
