#include "test/sim/stays/conditions.h"

#include <algorithm>
#include <functional>

namespace cairn::sim::stays {
namespace {

constexpr Duration kHiccup = 150 * kMillisecond;

// The hiccups come at random times, so each node or link has some seconds of bad luck now and then. The first one comes
// within a second, because a node that has never had one is indeed better than the others. So is one that has none for
// all of the four seconds that LateAnswers judges.
void repeat_at_random(World& world, const std::function<void()>& hiccup, bool first = true) {
  const Duration wait = first ? world.faults.below(kSecond)
                              : 2 * kHiccup + std::min(draw_exponential(world.faults, 700 * kMillisecond), 3 * kSecond);
  world.after(wait, [&world, hiccup] {
    hiccup();
    repeat_at_random(world, hiccup, false);
  });
}

template <class Value>
void set_on_link(Cluster& cluster, size_t a, size_t b, Value Path::*field, Value value) {
  for (const Channel channel : kChannels)
    cluster.wires().path(cluster.machine(a).address(), cluster.machine(b).address(), channel).*field = value;
}

void pause_all(Cluster& cluster) {
  for (const auto& machine : cluster.machines())
    repeat_at_random(cluster.world(), [&own = *machine] { own.pause(kHiccup); });
}

void jitter_all(Cluster& cluster) {
  for (size_t a = 0; a < cluster.size(); ++a) {
    for (size_t b = 0; b < a; ++b) {
      repeat_at_random(cluster.world(), [&cluster, a, b] {
        set_on_link(cluster, a, b, &Path::delay, kHiccup);
        cluster.world().after(kHiccup / 3, [&cluster, a, b] { set_on_link(cluster, a, b, &Path::delay, Duration{0}); });
      });
    }
  }
}

void narrow_all(Cluster& cluster) {
  for (size_t a = 0; a < cluster.size(); ++a) {
    for (size_t b = 0; b < cluster.size(); ++b) {
      if (a != b) set_on_link(cluster, a, b, &Path::narrow, true);
    }
  }
}

constexpr SharedCondition kSharedConditions[] = {
    {"all-pausing", 0, false, pause_all},
    {"all-jittery", 0, false, jitter_all},
    {"all-far-and-full", 50 * kMillisecond, true, narrow_all},
};
}  // namespace

std::span<const SharedCondition> all_shared_conditions() { return kSharedConditions; }

const SharedCondition* find_shared_condition(std::string_view name) {
  const auto* found = std::ranges::find(kSharedConditions, name, &SharedCondition::name);
  return found == std::end(kSharedConditions) ? nullptr : found;
}

}  // namespace cairn::sim::stays
