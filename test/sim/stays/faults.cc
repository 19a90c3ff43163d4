#include "test/sim/stays/faults.h"

#include <fmt/format.h>

#include <algorithm>
#include <numeric>

#include "server/replica/replica.h"
#include "storage/tablet/maintenance/background_jobs.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"
#include "test/sim/modes.h"

namespace cairn::sim::stays {

// Gives one fault the means to begin.
class Injector {
 public:
  enum class Direction : uint8_t { kIn, kOut, kBoth };  // As the first node of the fault sees it.
  using Channels = std::span<const Channel>;

  Injector(Cluster& cluster, Fault& fault) : cluster_(cluster), fault_(fault) {}

  SimMachine& machine() const { return cluster_.machine(fault_.node); }
  Random& random() const { return cluster_.world().faults; }
  Duration draw_ms(uint64_t low, uint64_t high) const { return random().between(low, high) * kMillisecond; }
  void note(std::string_view detail) const { fault_.text += fmt::format(", {}", detail); }

  // Sets one field in the paths of the ill link, or of all links of the ill node.
  template <class Value>
  void set(Value Path::*field, Value value, Direction direction = Direction::kBoth,
           Channels channels = kChannels) const {
    for (const auto& [from, to] : pairs(direction)) {
      for (const Channel channel : channels) cluster_.wires().path(from, to, channel).*field = value;
    }
  }
  // Closes the paths to connections and to calls.
  void shut(Path::Gate gate, Direction direction) const {
    set(&Path::gate, gate, direction);
    for (const auto& [from, to] : pairs(direction)) cluster_.network().cut(from, to);
  }
  void reset_connections() const {
    for (const auto& [from, to] : pairs(Direction::kBoth)) {
      for (const Channel channel : kChannels) cluster_.wires().reset(from, to, channel);
    }
  }
  void every(Duration period, std::function<void(const Injector&)> task) const {
    cluster_.every(period, [self = *this, task = std::move(task)] {
      if (!self.fault_.over) task(self);
    });
  }
  // Starts the process again whenever it has ended, as a service manager does.
  void keep_starting() const {
    every(kSecond, [](const Injector& self) {
      if (!self.machine().running()) self.machine().start();
    });
  }

 private:
  std::vector<std::pair<std::string, std::string>> pairs(Direction direction) const {
    std::vector<std::pair<std::string, std::string>> found;
    for (size_t peer = 0; peer < cluster_.size(); ++peer) {
      if (peer == fault_.node || peer != fault_.other_end.value_or(peer)) continue;
      const std::string &own = machine().address(), &other = cluster_.machine(peer).address();
      if (direction != Direction::kIn) found.emplace_back(own, other);
      if (direction != Direction::kOut) found.emplace_back(other, own);
    }
    return found;
  }

  Cluster& cluster_;
  Fault& fault_;
};

namespace {
using enum FaultKind::Trait;
using enum FaultKind::Scope;
using enum Injector::Direction;
using enum Path::Gate;

constexpr Duration kForEver = 3600 * kSecond;
constexpr Channel kDataChannels[] = {Channel::kData, Channel::kBulk, Channel::kLarge};

void die_silently(Injector& in) {
  in.shut(kSilent, kBoth);
  in.machine().kill(true);
}

void crash_again_and_again(Injector& in) {
  const Duration period = in.draw_ms(1100, 2900);
  in.note("killed every " + seconds_text(period));
  in.machine().kill(false);
  in.keep_starting();
  in.every(period, [](const Injector& self) { self.machine().kill(false); });
}

void starve(Injector& in) {
  in.every(500 * kMillisecond, [](const Injector& self) { self.machine().pause(450 * kMillisecond); });
}

void flap(Injector& in) {
  const Duration period = in.draw_ms(3500, 5000);
  in.note("every " + seconds_text(period));
  const auto disappear = [](const Injector& self) { self.machine().pause(1500 * kMillisecond); };
  disappear(in);
  in.every(period, disappear);
}

void fail_disk(Injector& in, const DiskFaults& faults) {
  in.machine().set_faults(faults);
  in.keep_starting();
}

void fail_reads(Injector& in) {
  in.machine().cold_reads = true;
  fail_disk(in, {.read_error = 1});
}

void fill_disk(Injector& in) {
  in.machine().set_capacity(in.machine().used_bytes());
  // Another program takes all room that the node makes.
  in.every(10 * kMillisecond, [](const Injector& self) { self.machine().set_capacity(self.machine().used_bytes()); });
}

// Endless jobs take the places of compactions, and frequent flushes stand for a heavy load.
void stall_compactions(Injector& in) {
  constexpr size_t kEndlessJobs = 8, kRunsEnough = 100;
  server::Node* node = in.machine().node();
  in.machine().run_on_loop([node] {
    for (size_t job = 0; job < kEndlessJobs; ++job) {
      node->data_plane().store().background_jobs().submit(storage::JobKind::kCompaction, [] {
        return storage::PacedSlice{true, 0};
      });
    }
    // The daemon's admin service collects these facts, without which a report does not tell of compactions.
    node->admin().set_reported_node_facts(
        {.version = {}, .load = server::LoadFacts(), .disk = node->admin().disk_facts()});
  });
  in.every(20 * kMillisecond, [node](const Injector& self) {
    self.machine().run_on_loop([node] {
      if (node->data_plane().store().write_pressure().unmerged_runs >= kRunsEnough) return;
      for (const auto& [range, replica] : node->replicas()) replica->tablet().flush();
    });
  });
}

void set_clock_wrong(Injector& in) {
  const int64_t ms = static_cast<int64_t>(in.random().between(5'000, 3'600'000)) * (in.random().chance(0.5) ? 1 : -1);
  in.note(fmt::format("by {} ms", ms));
  in.machine().clock().jump_wall(ms);
}

void strobe_clock(Injector& in) {
  in.every(20 * kMillisecond, [ahead = false](const Injector& self) mutable {
    ahead = !ahead;
    self.machine().clock().set_wall_offset(ahead ? 60'000 : 0);
  });
}

void block_one_channel(Injector& in) {
  const Channel& channel = kChannels[in.random().below(std::size(kChannels))];
  const bool inward = in.random().chance(0.5);
  in.note(fmt::format("{} connections {} {}", name_of(channel), inward ? "to" : "from", in.machine().name()));
  in.set(&Path::gate, kSilent, inward ? kIn : kOut, {&channel, 1});
}

void change_secret(Injector& in) {
  in.shut(kRejecting, kBoth);
  in.reset_connections();
  if (in.random().chance(0.5)) return;
  in.note("after a restart");
  in.machine().kill(false);
  in.machine().start();
}

void delay(Injector& in, uint64_t low_ms, uint64_t high_ms, Injector::Channels channels) {
  const Duration each_way = in.draw_ms(low_ms, high_ms);
  in.note(seconds_text(each_way) + " each way");
  in.set(&Path::delay, each_way, kBoth, channels);
}

void reset_again_and_again(Injector& in) {
  const Duration period = in.draw_ms(500, 2000);
  in.note("every " + seconds_text(period));
  in.every(period, &Injector::reset_connections);
}

constexpr FaultKind kKinds[] = {
    {"dead", kNode, kNamed, [](Injector& in) { in.machine().kill(false); }},
    {"dead-silent", kNode, kNamed, die_silently},
    {"crash-loop", kNode, kNamed | kRestarts, crash_again_and_again},
    {"frozen", kNode, kNamed, [](Injector& in) { in.machine().pause(kForEver); }},
    {"starved", kNode, kNamed, starve},
    {"flapping", kNode, kNamed | kRestarts, flap},
    {"slow-cpu", kNode, kMild, [](Injector& in) { in.machine().set_slowness(20); }},

    {"slow-disk", kNode, kNamed | kNeedsLoad, [](Injector& in) { in.machine().set_disk_slowness(1000); }},
    {"hung-disk", kNode, kNamed | kNeedsLoad, [](Injector& in) { in.machine().hang_disk(kForEver); }},
    {"full-disk", kNode, kNamed | kNeedsLoad, fill_disk},
    {"write-errors", kNode, kNamed | kNeedsLoad | kRestarts, [](Injector& in) { fail_disk(in, {.write_error = 1}); }},
    {"sync-errors", kNode, kNamed | kNeedsLoad | kRestarts, [](Injector& in) { fail_disk(in, {.sync_error = 1}); }},
    {"read-errors", kNode, kMild | kNeedsLoad | kRestarts, fail_reads},

    {"wrong-clock", kNode, kNamed | kOfClock, set_clock_wrong},
    {"frozen-clock", kNode, kNamed | kOfClock, [](Injector& in) { in.machine().clock().freeze_wall(true); }},
    {"drifting-clock", kNode, kOfClock,
     [](Injector& in) { in.machine().clock().set_drift(in.random().chance(0.5) ? 500 : -500); }},
    {"strobing-clock", kNode, kOfClock, strobe_clock},

    {"isolated", kNode, kNamed, [](Injector& in) { in.shut(kSilent, kBoth); }},
    {"deaf", kNode, kNamed, [](Injector& in) { in.shut(kSilent, kIn); }},
    {"deaf-refusing", kNode, kNamed, [](Injector& in) { in.shut(kRefusing, kIn); }},
    {"unheard", kNode, kNamed, [](Injector& in) { in.shut(kSilent, kOut); }},
    {"wrong-secret", kNode, kNamed, change_secret},
    {"cut", kLink, kNamed, [](Injector& in) { in.shut(kSilent, kBoth); }},
    {"one-way", kLink, kNamed, [](Injector& in) { in.shut(kSilent, kOut); }},
    {"node-channel", kNode, kNamed, block_one_channel},
    {"link-channel", kLink, kNamed, block_one_channel},
    {"mtu", kEither, kNamed, [](Injector& in) { in.set(&Path::black_hole, true); }},
    {"stalled", kEither, kNamed, [](Injector& in) { in.set(&Path::stalled, true, kBoth, kDataChannels); }},
    {"narrow", kEither, kNamed | kNeedsLoad | kNeedsBytes, [](Injector& in) { in.set(&Path::narrow, true); }},
    {"lossy", kNode, kNamed, [](Injector& in) { in.set(&Path::loss, 0.2); }},
    {"delay", kEither, kNamed, [](Injector& in) { delay(in, 100, 300, kChannels); }},
    {"data-delay", kEither, kNamed, [](Injector& in) { delay(in, 400, 900, kDataChannels); }},

    {"mild-delay", kEither, kMild, [](Injector& in) { delay(in, 1, 5, kChannels); }},
    {"drops", kEither, kMild, [](Injector& in) { in.set(&Path::drop, 0.02); }},
    {"duplicates", kEither, 0, [](Injector& in) { in.set(&Path::duplicate, 0.3); }},
    {"reordering", kEither, kMild, [](Injector& in) { in.set(&Path::reorder, 0.1); }},
    {"corruption", kEither, kMild | kBreaks, [](Injector& in) { in.set(&Path::damage, 0.003); }},
    {"resets", kEither, kMild | kBreaks, reset_again_and_again},

    {"stalled-compactions", kNode, kNamed | kMild | kNeedsLoad | kNeedsBytes, stall_compactions},
};
}  // namespace

std::span<const FaultKind> all_fault_kinds() { return kKinds; }

Faults::Faults(Random& random, size_t nodes, std::string_view pinned, const Aim& aim) {
  std::vector<size_t> untouched(nodes);
  std::iota(untouched.begin(), untouched.end(), 0);
  const auto take_node = [&] {
    std::swap(untouched[random.below(untouched.size())], untouched.back());
    const size_t node = untouched.back();
    untouched.pop_back();
    return node;
  };
  while (faults_.size() < nodes / 2) {
    Fault& fault = faults_.emplace_back();
    fault.kind = &kKinds[random.below(std::size(kKinds))];
    if (!pinned.empty()) {
      const size_t comma = pinned.find(',');
      fault.kind = std::ranges::find(kKinds, pinned.substr(0, comma), &FaultKind::name);
      if (comma != std::string_view::npos) pinned.remove_prefix(comma + 1);
    }
    fault.node = take_node();
    if (fault.kind->scope == kLink ||
        (fault.kind->scope == kEither && aim.choose(dimensions::kScope, random.below(2)) == 1))
      fault.other_end = take_node();
  }
}

void Faults::begin(Cluster& cluster) {
  for (Fault& fault : faults_) {
    fault.text =
        fmt::format("{} {} {}", fault.kind->name, fault.other_end ? "from" : "on", cluster.name_of(fault.node));
    if (fault.other_end) fault.text += " to " + cluster.name_of(*fault.other_end);
    Injector injector(cluster, fault);
    fault.kind->begin(injector);
    cluster.world().trace("fault begins: " + fault.text);
  }
}

void Faults::kill_ill_nodes(Cluster& cluster) {
  for (Fault& fault : faults_) {
    if (fault.other_end) continue;
    fault.over = true;
    cluster.machine(fault.node).kill(false);
  }
}

bool Faults::any(FaultKind::Trait trait) const {
  return std::ranges::any_of(faults_, [&](const Fault& fault) { return fault.has(trait); });
}

bool Faults::is_healthy(size_t node) const {
  return std::ranges::none_of(faults_, [&](const Fault& fault) { return fault.node == node && !fault.other_end; });
}

bool Faults::touches(size_t node) const {
  return std::ranges::any_of(faults_, [&](const Fault& fault) { return fault.touches(node); });
}

std::string Faults::text() const {
  std::string text;
  for (const Fault& fault : faults_) text += (text.empty() ? "" : " and ") + fault.text;
  return text.empty() ? "no fault" : text;
}

}  // namespace cairn::sim::stays
