// Knows how the ranks of an eviction policy are distributed over the keys of a keyspace, on this node and on the
// others. So a sample of neighbours loses only keys that are among the worst of the whole keyspace. Pure.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <span>
#include <vector>

#include "server/cluster/wire/range_sizes.h"
#include "server/coordination/cache/size_balance.h"
#include "server/coordination/cache/victim_sample.h"

namespace cairn::server {

// The worst sixth of the keys may go. The others age while the walk goes round, so it finds a quarter of them due.
inline constexpr double kEvictableFraction = 1.0 / 6;

// Keeps some hundred landmarks: evenly spaced keys of the walk's last round that were not chosen as victims.
class RankSurvey {
 public:
  static constexpr size_t kLandmarksMax = 512, kQuantiles = 32;

  struct Landmark {
    uint64_t rank = 0;
    RangeId range;
    uint64_t use_hash = 0;  // It finds the key in the KeyUseTable.
    uint64_t position = 0;  // The walk had passed so many rows at the end of the key's sample.
  };

  // The walk has passed `rows` for this sample, and passes `round_rows` before it returns to a key.
  void add(std::span<const Victim> sample, uint64_t rows, uint64_t round_rows);
  // `rerank` brings the rank of a landmark up to date. If it returns false, the landmark is dropped.
  void refresh(const std::function<bool(Landmark&)>& rerank);
  // Drops the landmarks of the last sample from this rank on, because their keys are going to be evicted.
  void drop_victims(uint64_t rank);

  uint64_t rows() const { return position_; }  // The rows that were passed for all samples.
  // Returns the lowest rank of the worst `fraction` of the keys, or 0 if there are no landmarks.
  uint64_t cutoff(double fraction) const;
  // Returns the worst rank of each of kQuantiles equal parts of the keys, the highest first. Empty: no landmarks.
  std::vector<uint64_t> quantiles() const;

 private:
  std::vector<uint64_t> ranks_descending() const;

  std::deque<Landmark> landmarks_;  // The oldest comes first.
  uint64_t position_ = 0;
  uint64_t keys_ = 0, stride_ = 1;  // Of all keys in the samples, every `stride_`th becomes a landmark.
};

// Finds the worst kEvictableFraction of the keys of all nodes, and returns what part of each side's keys that is.
// Requires: `peers` is not empty, and each node has bytes and ranks.
SizeBalance::ColdFractions compare_ranks(const NodeRanks& own, std::span<const NodeRanks> peers);

}  // namespace cairn::server
