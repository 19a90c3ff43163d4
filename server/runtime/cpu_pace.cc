#include "server/runtime/cpu_pace.h"

#include <sched.h>

#include <algorithm>
#include <cmath>
#include <fstream>
#include <string>

#include "server/runtime/control_groups.h"

namespace cairn::server {
namespace {

double quota_of(const std::string& dir) {
  double quota = 0, period = 0;
  std::ifstream both(dir + "/cpu.max");  // "max" is no number: no quota
  if (both >> quota >> period && period > 0) return quota / period;
  std::ifstream first(dir + "/cpu.cfs_quota_us"), second(dir + "/cpu.cfs_period_us");
  if (first >> quota && second >> period && quota > 0 && period > 0) return quota / period;
  return INFINITY;
}

}  // namespace

Duration CpuPace::rest(Instant now, Duration longest, Duration all, Duration background) {
  const bool first = last_ == 0;
  const auto passed = static_cast<double>(now - last_);
  const auto used = static_cast<double>(all - last_all_);
  const double others = used - static_cast<double>(background - last_background_);
  last_ = now;
  last_all_ = all;
  last_background_ = background;
  if (first || passed <= 0 || options_.headroom <= 0) return 0;
  served_ += (others / passed - served_) * -std::expm1(-passed / kRemembered);
  const double allowed = options_.processors * (1 - options_.headroom);
  owed_ = std::clamp(owed_ + used - allowed * passed, -kBurst, kOwedMax);
  if (served_ < kServing) owed_ = std::min(owed_, 0.0);
  if (owed_ <= 0) return 0;
  const double earned = allowed - served_;  // while the background rests
  return earned * static_cast<double>(longest) > owed_ ? static_cast<Duration>(owed_ / earned) : longest;
}

double usable_processors(const std::string& memberships, const std::string& groups) {
  cpu_set_t set;
  double processors = ::sched_getaffinity(0, sizeof set, &set) == 0 ? CPU_COUNT(&set) : 1;
  for (const std::string& dir : control_group_directories("cpu", memberships, groups))
    processors = std::min(processors, quota_of(dir));
  return processors;
}

}  // namespace cairn::server
