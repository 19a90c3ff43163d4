#include "test/sim/stays/demands.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::sim::stays {
namespace {

// A percentile of the latencies may be `factor` times the usual one, and `slack` more, which pays for a relay.
struct SpeedLimit {
  size_t percent;
  uint64_t factor;
  Duration slack;
};
constexpr SpeedLimit kSpeedLimits[] = {{50, 2, 2 * kMillisecond}, {95, 3, 10 * kMillisecond}};
constexpr size_t kLogLinesMax = 10;
// Refusals belong together if no more than kRefusalGapMax lies between them.
constexpr Duration kCauseNamedAfter = 5 * kSecond, kRefusalGapMax = kSecond;

Duration percentile(const std::vector<Duration>& sorted, size_t percent) {
  return sorted[sorted.size() * percent / 100];
}

bool blames(const server::HealthMessage& message, NodeId node) { return std::ranges::count(message.nodes, node) != 0; }

}  // namespace

void Demands::miss(std::string_view demand, std::string evidence) { missed_.emplace(demand, std::move(evidence)); }

Demands::Samples Demands::samples_in(Window window) const {
  Samples found;
  for (const Sample& sample : watch_.samples()) {
    if (window.has(sample.at)) found.push_back(&sample);
  }
  return found;
}

Demands::Samples Demands::samples_of(size_t node, Window window) const {
  Samples found = samples_in(window);
  std::erase_if(found, [node](const Sample* sample) { return sample->node != node; });
  return found;
}

std::vector<size_t> Demands::healthy_nodes() const {
  std::vector<size_t> nodes;
  for (size_t node = 0; node < cluster_.size(); ++node) {
    if (faults_.is_healthy(node)) nodes.push_back(node);
  }
  return nodes;
}

std::string Demands::where(const Sample& sample) const {
  return fmt::format("at {} {}", seconds_text(sample.at), cluster_.name_of(sample.node));
}

// ---- Clients are served. ----

// The system range and convergent ranges keep no receipts (docs/design/replication.md#writes-in-doubt). So nobody can
// tell what became of their writes when a connection breaks.
bool Demands::counts_as_failure(const Exchange& exchange) const {
  const bool has_receipt = exchange.work != Exchange::Work::kSystem && !is_convergent(cluster_.shape().protocol);
  if (!has_receipt && faults_.any(FaultKind::kBreaks) && exchange.failure.contains("-INDETERMINATE")) return false;
  return exchange.failed();
}

void Demands::no_errors(Window window) {
  std::vector<const Exchange*> failed;
  size_t count = 0;
  for (const Exchange& exchange : load_.exchanges()) {
    if (!window.has(exchange.sent) || !faults_.is_healthy(exchange.node)) continue;
    ++count;
    if (counts_as_failure(exchange)) failed.push_back(&exchange);
  }
  if (count == 0) miss("errors", "the clients of healthy nodes could send no request");
  if (failed.empty()) return;
  miss("errors", fmt::format("{} of {} requests to healthy nodes failed, first on {}: {}", failed.size(), count,
                             cluster_.name_of(failed.front()->node), failed.front()->text()));
}

std::vector<Duration> Demands::latencies(size_t node, Window window) const {
  std::vector<Duration> found;
  for (const Exchange& exchange : load_.exchanges()) {
    if (exchange.node == node && exchange.work == Exchange::Work::kPlain && window.has(exchange.sent))
      found.push_back((exchange.ended != 0 ? exchange.ended : cluster_.world().now()) - exchange.sent);
  }
  std::ranges::sort(found);
  return found;
}

std::string Demands::slowness(Window window, Window usual) const {
  for (const size_t node : healthy_nodes()) {
    const std::vector<Duration> ill = latencies(node, window), well = latencies(node, usual);
    if (ill.empty() || well.empty()) continue;
    for (const SpeedLimit& limit : kSpeedLimits) {
      const Duration is = percentile(ill, limit.percent), was = percentile(well, limit.percent);
      if (is <= limit.factor * was + limit.slack) continue;
      return fmt::format("p{} of {} requests to {} is {:.1f} ms, beside {:.1f} ms from {} to {}", limit.percent,
                         ill.size(), cluster_.name_of(node), static_cast<double>(is) / kMillisecond,
                         static_cast<double>(was) / kMillisecond, seconds_text(usual.from), seconds_text(usual.to));
    }
  }
  return "";
}

// ---- Status is true. ----

void Demands::always_ok(Window window) {
  for (const Sample* sample : samples_in(window)) {
    if (sample->status.empty()) continue;
    return miss("false alarm", fmt::format("{} says {} without a fault: {}", where(*sample), sample->status_text(),
                                           sample->status.front().text));
  }
}

// Behind full links, replicas do lag and commits do stall. Status may report these effects.
void Demands::blames_nobody(Window window) {
  for (const Sample* sample : samples_in(window)) {
    for (const auto* messages : {&sample->status, &sample->notes}) {
      for (const server::HealthMessage& message : *messages) {
        if (message.nodes.empty() || message.name == "replica_lags" || message.name == "replica_halted") continue;
        return miss("false blame", fmt::format("{} says {}: {}", where(*sample), message.name, message.text));
      }
    }
  }
}

void Demands::true_status(Window window) {
  not_ok_beside_failures(window);
  for (const Sample* sample : samples_in(window)) blames_no_healthy_node(*sample);
  for (const Fault& fault : faults_.all()) {
    if (!fault.has(FaultKind::kNamed)) continue;
    // Nobody can know that a link is narrow if it has never had a load, as between two followers.
    if (fault.has(FaultKind::kNeedsBytes) && fault.other_end &&
        !cluster_.wires().had_backlog(cluster_.machine(fault.node).address(),
                                      cluster_.machine(*fault.other_end).address()))
      continue;
    for (const size_t observer : healthy_nodes()) names(fault, observer, window);
  }
}

std::vector<Window> Demands::times_of_refusals(size_t node) const {
  std::vector<Window> times;
  for (const Exchange& exchange : load_.exchanges()) {
    if (exchange.node != node || !counts_as_failure(exchange)) continue;
    if (times.empty() || exchange.sent > times.back().to + kRefusalGapMax) times.push_back({exchange.sent, 0});
    times.back().to = std::max(times.back().to, exchange.ended);
  }
  return times;
}

// `commands_fail` only repeats what the clients know already, so it does not count.
bool Demands::names_causes_of_refusals() {
  const auto is_cause = [](const server::HealthMessage& message) { return message.name != "commands_fail"; };
  bool has_lasted = false;
  for (size_t node = 0; node < cluster_.size(); ++node) {
    for (const Window refused : times_of_refusals(node)) {
      for (const Sample* sample : samples_in({refused.from + kCauseNamedAfter, refused.to})) {
        has_lasted = true;
        // A node that keeps restarting or stalling is judged by `names`, because it looks healthy at times.
        const bool must_know = sample->node == node || faults_.is_healthy(sample->node);
        if (!must_know || std::ranges::any_of(sample->status, is_cause)) continue;
        if (!faults_.is_healthy(node) && faults_.any(FaultKind::kRestarts)) continue;
        miss("no cause", fmt::format("{} says {}, while the clients of {} are refused from {} to {}", where(*sample),
                                     sample->status_text(), cluster_.name_of(node), seconds_text(refused.from),
                                     seconds_text(refused.to)));
      }
    }
  }
  return has_lasted;
}

void Demands::says(std::string_view message_name, Window window) {
  for (const Sample* sample : samples_in(window)) {
    if (std::ranges::count(sample->status, message_name, &server::HealthMessage::name) == 0)
      miss("not named", fmt::format("{} says {}, and not {}", where(*sample), sample->status_text(), message_name));
  }
}

void Demands::not_ok_beside_failures(Window window) {
  for (const Exchange& exchange : load_.exchanges()) {
    if (!counts_as_failure(exchange) || !window.has(exchange.sent)) continue;
    for (const Sample* sample : samples_in({exchange.ended, exchange.ended + Watch::kPeriod})) {
      if (!faults_.is_healthy(sample->node) || !sample->status.empty()) continue;
      return miss("ok beside failures", fmt::format("{} says ok, but on {} {}", where(*sample),
                                                    cluster_.name_of(exchange.node), exchange.text()));
    }
  }
}

void Demands::names(const Fault& fault, size_t observer, Window window) {
  const auto tells_fault = [&](const server::HealthMessage& message) {
    return blames(message, cluster_.id_of(fault.node)) ||
           (fault.other_end && blames(message, cluster_.id_of(*fault.other_end)));
  };
  Samples silent = samples_of(observer, window);
  const size_t looks = silent.size();
  // A narrow link may be wide enough once its ends lead nothing. Then only a note is left to say.
  std::erase_if(silent, [&](const Sample* sample) {
    return std::ranges::any_of(sample->status, tells_fault) ||
           (fault.has(FaultKind::kNeedsBytes) && std::ranges::any_of(sample->notes, tells_fault));
  });
  if (silent.empty() || (fault.has(FaultKind::kRestarts) && silent.size() < looks)) return;
  miss("not named", fmt::format("{} of {} looks miss the fault {}; {} says: {}", silent.size(), looks, fault.kind->name,
                                where(*silent.front()), silent.front()->status_text()));
}

void Demands::blames_no_healthy_node(const Sample& sample) {
  const bool is_alone = !faults_.is_healthy(sample.node) && std::ranges::none_of(healthy_nodes(), [&](size_t node) {
    return std::ranges::count(sample.reached, cluster_.id_of(node)) != 0;
  });
  for (const server::HealthMessage& message : sample.status) {
    // A node that has just started has not yet heard all others.
    const bool starts = !faults_.is_healthy(sample.node) && faults_.any(FaultKind::kRestarts);
    if ((is_alone || starts) && message.name == "node_unreachable") continue;
    bool is_false = message.name == "clock_differs" && !faults_.any(FaultKind::kOfClock);
    for (size_t node = 0; node < cluster_.size(); ++node)
      is_false = is_false || (!faults_.touches(node) && blames(message, cluster_.id_of(node)));
    if (is_false) miss("false blame", fmt::format("{} says {}: {}", where(sample), sample.status_text(), message.text));
  }
}

// ---- Clients are sent only to nodes that serve. ----

// A node keeps failing if it never answers a monitor, or if small requests fail in each third of the window.
bool Demands::keeps_failing(size_t node, Window window) const {
  if (samples_of(node, window).empty()) return true;
  bool failed[3] = {};
  for (const Exchange& exchange : load_.exchanges()) {
    if (exchange.node == node && exchange.work == Exchange::Work::kPlain && counts_as_failure(exchange) &&
        window.has(exchange.ended))
      failed[(exchange.ended - window.from) * std::size(failed) / (window.to - window.from)] = true;
  }
  return std::ranges::all_of(failed, std::identity());
}

// A faulty master may be replaced. But once a healthy node is the master, no healthy node may name another one.
void Demands::one_master(Window window) {
  NodeId agreed;
  for (const Sample* sample : samples_in(window)) {
    if (sample->withholds_master) return miss("no master", fmt::format("{} names no master", where(*sample)));
    const auto is_named = [&](size_t node) { return cluster_.id_of(node) == sample->master; };
    if (!faults_.is_healthy(sample->node) || std::ranges::none_of(healthy_nodes(), is_named)) continue;
    if (agreed.value != 0 && agreed != sample->master)
      return miss("two masters",
                  fmt::format("{} names node {} after node {}", where(*sample), sample->master.value, agreed.value));
    agreed = sample->master;
  }
}

void Demands::true_readiness(Window window) {
  one_master(window);
  for (const Sample* sample : samples_in(window)) {
    if (faults_.is_healthy(sample->node) && !sample->not_ready.empty())
      miss("healthy but not ready", fmt::format("{} says: {}", where(*sample), sample->not_ready));
  }
  for (size_t node = 0; node < cluster_.size(); ++node) {
    // The failures of a healthy node are violations already, and no other node would serve its clients better.
    if (faults_.is_healthy(node) || !keeps_failing(node, window)) continue;
    for (const Sample* sample : samples_in(window)) {
      if (sample->node == node && sample->not_ready.empty())
        miss("ready but failing", fmt::format("{} is ready, though its clients keep failing", where(*sample)));
      if (sample->master != cluster_.id_of(node)) continue;
      miss("master but failing",
           fmt::format("{} names {} as master, whose clients keep failing", where(*sample), cluster_.name_of(node)));
    }
  }
}

// ---- The cluster comes to rest. ----

void Demands::rest(Window window) {
  for (const size_t node : healthy_nodes()) {
    const Samples samples = samples_of(node, window);
    for (size_t i = 1; i < samples.size(); ++i) keeps_ranges(*samples[i - 1], *samples[i]);
  }
  if (faults_.any(FaultKind::kRestarts)) return;
  for (size_t node = 0; node < cluster_.size(); ++node) logs_little(node, window);
}

void Demands::keeps_ranges(const Sample& before, const Sample& after) {
  for (const auto& [id, is] : after.ranges) {
    const auto found = before.ranges.find(id);
    if (found == before.ranges.end() || found->second.orders != is.orders) {
      miss("moves", fmt::format("{} has a new order for range {}", where(after), id.value));
    } else if (const Sample::Range& was = found->second; was.term != is.term || was.leader != is.leader) {
      miss("elections",
           fmt::format("{} sees range {} go from term {} under node {} to term {} under node {}", where(after),
                       id.value, was.term.value, was.leader.value, is.term.value, is.leader.value));
    }
  }
}

void Demands::logs_little(size_t node, Window window) {
  std::vector<const LogLine*> lines;
  for (const LogLine& line : watch_.log_lines()) {
    if (line.node == node && window.has(line.at)) lines.push_back(&line);
  }
  if (lines.size() <= kLogLinesMax) return;
  miss("log lines", fmt::format("{} logs {} lines, the last at {}: {}", cluster_.name_of(node), lines.size(),
                                seconds_text(lines.back()->at), lines.back()->text));
}

void Demands::logs_keep_their_length(Window window) {
  for (const size_t node : healthy_nodes()) {
    const Samples samples = samples_of(node, window);
    if (samples.empty()) continue;
    for (const auto& [id, is] : samples.back()->ranges) {
      const auto was = samples.front()->ranges.find(id);
      if (was == samples.front()->ranges.end() || was->second.last_index == is.last_index) continue;
      miss("idle writes",
           fmt::format("{} has {} entries in range {}, after {} at {}", where(*samples.back()), is.last_index.value,
                       id.value, was->second.last_index.value, seconds_text(samples.front()->at)));
    }
  }
}

}  // namespace cairn::sim::stays
