#include "server/coordination/cache/rank_survey.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/assert.h"

namespace cairn::server {
namespace {
double fraction_ranked_at_least(const NodeRanks& node, uint64_t cutoff) {
  const auto worse = std::ranges::count_if(node.ranks, [cutoff](uint64_t rank) { return rank >= cutoff; });
  return static_cast<double>(worse) / static_cast<double>(node.ranks.size());
}
}  // namespace

void RankSurvey::add_landmarks_from_sample(std::span<const Victim> sample, uint64_t rows, uint64_t rows_per_full_pass) {
  position_ += rows;
  while (!landmarks_.empty() && landmarks_.front().position + rows_per_full_pass <= position_) landmarks_.pop_front();
  if (landmarks_.size() < kLandmarksMax / 8) stride_ = landmarks_.empty() ? 1 : std::max<uint64_t>(stride_ / 2, 1);
  for (const Victim& key : sample) {
    if (random_.below(stride_) != 0) continue;
    landmarks_.push_back({key.rank, key.range, key.use_hash, position_});
    if (landmarks_.size() < kLandmarksMax) continue;
    for (size_t kept = 0; kept < kLandmarksMax / 2; ++kept) landmarks_[kept] = landmarks_[2 * kept + random_.below(2)];
    landmarks_.resize(kLandmarksMax / 2);
    stride_ *= 2;
  }
}

void RankSurvey::rerank_landmarks(const std::function<bool(Landmark&)>& rerank) {
  size_t kept = 0;
  for (Landmark& landmark : landmarks_) {
    if (rerank(landmark)) landmarks_[kept++] = landmark;
  }
  landmarks_.resize(kept);
}

void RankSurvey::drop_landmarks_of_victims(uint64_t rank) {
  std::erase_if(landmarks_, [&](const Landmark& one) { return one.position == position_ && one.rank >= rank; });
}

std::vector<uint64_t> RankSurvey::ranks_descending() const {
  std::vector<uint64_t> ranks;
  ranks.reserve(landmarks_.size());
  for (const Landmark& landmark : landmarks_) ranks.push_back(landmark.rank);
  std::ranges::sort(ranks, std::greater<>());
  return ranks;
}

uint64_t RankSurvey::rank_cutoff_for(double fraction) const {
  const std::vector<uint64_t> ranks = ranks_descending();
  const auto worst = static_cast<size_t>(std::ceil(fraction * static_cast<double>(ranks.size())));
  return ranks.empty() ? 0 : ranks[std::clamp<size_t>(worst, 1, ranks.size()) - 1];
}

std::vector<uint64_t> RankSurvey::quantiles() const {
  const std::vector<uint64_t> ranks = ranks_descending();
  std::vector<uint64_t> chosen;
  for (size_t part = 0; part < kQuantiles && !ranks.empty(); ++part)
    chosen.push_back(ranks[part * ranks.size() / kQuantiles]);
  return chosen;
}

SizeBalance::ColdFractions cold_key_fractions(const NodeRanks& own, std::span<const NodeRanks> peers) {
  std::vector<std::pair<uint64_t, double>> parts;  // Each is a rank, and the bytes that it stands for.
  double all_bytes = 0;
  const auto add = [&](const NodeRanks& node) {
    CAIRN_ASSERT(node.bytes > 0 && !node.ranks.empty());
    const auto bytes = static_cast<double>(node.bytes);
    for (const uint64_t rank : node.ranks) parts.emplace_back(rank, bytes / static_cast<double>(node.ranks.size()));
    all_bytes += bytes;
  };
  std::ranges::for_each(peers, add);
  const double peer_bytes = all_bytes;
  add(own);
  std::ranges::sort(parts, std::greater<>());
  uint64_t cutoff = 0;
  double left = all_bytes * kEvictableFraction;
  for (auto part = parts.begin(); part != parts.end() && left > 0; ++part) {
    cutoff = part->first;
    left -= part->second;
  }
  SizeBalance::ColdFractions fractions{fraction_ranked_at_least(own, cutoff), 0};
  for (const NodeRanks& peer : peers)
    fractions.of_peers += fraction_ranked_at_least(peer, cutoff) * static_cast<double>(peer.bytes) / peer_bytes;
  return fractions;
}

}  // namespace cairn::server
