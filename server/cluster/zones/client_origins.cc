#include "server/cluster/zones/client_origins.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <ranges>

namespace cairn::server {
namespace {
// A light load needs this many periods to yield a large enough sample.
constexpr size_t kJudgedPeriods = 3 * kOriginPeriods;
constexpr size_t kForgottenPeriods = 30 * kOriginPeriods;
constexpr double kShareToWin = 0.6, kShareToStay = 0.5, kShareAtAnyTime = 0.75, kShareOfChange = 0.1;
// A share of the commands is significant if it exceeds its threshold by this many standard deviations. As a result, no
// source can win with fewer than 24 commands.
constexpr double kDeviations = 4, kDeviationsOfHalves = 3;
constexpr double kGrowthOfChange = 4, kCommandsOfChange = 16;

template <class Counts>
double sum_of_counts(const Counts& counts) {
  uint64_t sum = 0;
  for (const auto& [source, count] : counts) sum += count;
  return static_cast<double>(sum);
}

template <class Counts>
double fraction_from_source(const Counts& counts, const typename Counts::key_type& source, double sum) {
  const auto found = counts.find(source);
  return found == counts.end() ? 0 : static_cast<double>(found->second) / sum;
}

double sampling_error_of_share(double share, double commands) {
  return kDeviations * std::sqrt(share * (1 - share) / commands);
}

// Whether some source's share of the commands differs between `a` and `b` by more than `least` plus `deviations`
// standard deviations.
template <class Counts>
bool do_distributions_differ(const Counts& a, const Counts& b, double least, double deviations) {
  if (a.empty() || b.empty()) return false;
  const double in_a = sum_of_counts(a), in_b = sum_of_counts(b);
  const double margin = least + deviations / 2 * std::sqrt(1 / in_a + 1 / in_b);
  const auto differs = [&](const auto& entry) {
    return std::abs(fraction_from_source(a, entry.first, in_a) - fraction_from_source(b, entry.first, in_b)) > margin;
  };
  return std::ranges::any_of(a, differs) || std::ranges::any_of(b, differs);
}

template <class Counts>
bool has_distribution_shifted(const std::vector<Counts>& periods) {
  std::array<Counts, 2> halves;
  for (size_t i = 0; i < periods.size(); ++i) {
    for (const auto& [source, count] : periods[i]) halves.at(2 * i / periods.size())[source] += count;
  }
  return do_distributions_differ(halves[0], halves[1], 0, kDeviationsOfHalves);
}

// Whether `holds` is true of the sum of the newest kOriginPeriods periods, or of more of them. It gets that sum, its
// number of commands, which is never 0, and the number of periods.
template <class Counts, class Test>
bool holds_for_any_recent_window(const std::vector<Counts>& periods, Test holds) {
  Counts sum;
  for (size_t taken = 1; taken <= periods.size(); ++taken) {
    for (const auto& [source, count] : periods[taken - 1]) sum[source] += count;
    if (taken >= kOriginPeriods && !sum.empty() && holds(sum, sum_of_counts(sum), taken)) return true;
  }
  return false;
}
}  // namespace

template <class Source>
void LastingMajority<Source>::add(Counts period) {
  quiet_ = period.empty() ? quiet_ + 1 : 0;
  if (quiet_ >= kForgottenPeriods) winner_ = {};
  if (period.empty() && (periods_.empty() || quiet_ >= kJudgedPeriods)) {
    periods_ = std::vector<Counts>();
    usual_.clear();
    age_ = 0;
    return;
  }
  periods_.insert(periods_.begin(), std::move(period));
  if (periods_.size() > kJudgedPeriods) periods_.pop_back();
  if (age_ == kJudgedPeriods) {
    if (!has_changed()) return;
    usual_.clear();
    age_ = 0;
  }
  ++age_;
  for (const auto& [source, count] : periods_.front()) usual_[source] += count;
  choose_winner();
  // The load changed while it was being sampled, so the sample is a poor baseline. Sampling starts again.
  if (age_ == kJudgedPeriods && has_distribution_shifted(periods_)) {
    usual_.clear();
    age_ = 0;
  }
}

// Whether the recent load differs from the baseline: a source's share has changed significantly, or there are many more
// commands. It is also true if a source that is not the winner sends nearly all commands.
template <class Source>
bool LastingMajority<Source>::has_changed() const {
  const double before = sum_of_counts(usual_);
  return holds_for_any_recent_window(periods_, [&](const Counts& sum, double commands, size_t periods) {
    const double expected = before * static_cast<double>(periods) / kJudgedPeriods;
    if (commands >= kCommandsOfChange + kGrowthOfChange * expected) return true;
    if (usual_.empty()) return false;
    const auto overwhelms = [&](const auto& entry) {
      return entry.first != winner_ && fraction_from_source(sum, entry.first, commands) >=
                                           kShareAtAnyTime + sampling_error_of_share(kShareAtAnyTime, commands);
    };
    return std::ranges::any_of(sum, overwhelms) || do_distributions_differ(sum, usual_, kShareOfChange, kDeviations);
  });
}

template <class Source>
void LastingMajority<Source>::choose_winner() {
  const auto periods_led_by = [&](const Source& source) {
    return static_cast<size_t>(std::ranges::count_if(
        periods_ | std::views::take(kOriginPeriods),
        [&](const Counts& one) { return fraction_from_source(one, source, sum_of_counts(one)) > kShareToStay; }));
  };
  const auto has_lost = [&](const Counts& sum, double commands, size_t /*periods*/) {
    return fraction_from_source(sum, winner_, commands) <
           kShareToStay - sampling_error_of_share(kShareToStay, commands);
  };
  if (winner_ != Source() && periods_led_by(winner_) == 0 && holds_for_any_recent_window(periods_, has_lost))
    winner_ = {};

  if (periods_.front().empty()) return;
  const Source& first = std::ranges::max_element(periods_.front(), {}, &Counts::value_type::second)->first;
  const auto has_won = [&](const Counts& sum, double commands, size_t /*periods*/) {
    return fraction_from_source(sum, first, commands) >= kShareToWin + sampling_error_of_share(kShareToWin, commands);
  };
  if (periods_led_by(first) == kOriginPeriods && holds_for_any_recent_window(periods_, has_won)) winner_ = first;
}

template class LastingMajority<NodeId>;
template class LastingMajority<std::string>;

void ClientOrigins::record_period_traffic(const Period& period) {
  LastingMajority<NodeId>::Counts by_node;
  LastingMajority<std::string>::Counts by_zone;
  for (const Share& share : period.shares) {
    if (share.commands == 0) continue;
    by_node[share.node] += share.commands;
    by_zone[share.zone] += share.commands;
  }
  // Redis Cluster clients connect to the leader wherever it is, so they count for no node. They do count for the total.
  // Otherwise a single ordinary client, such as the reader of a feed, would decide where the leader goes.
  if (period.by_map != 0) {
    by_node[NodeId{}] += period.by_map;
    by_zone[""] += period.by_map;
  }
  nodes_.add(std::move(by_node));
  zones_.add(std::move(by_zone));
}

}  // namespace cairn::server
