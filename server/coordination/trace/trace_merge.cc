#include "server/coordination/trace/trace_merge.h"

#include <algorithm>
#include <optional>
#include <tuple>

namespace cairn::server {
namespace {

using TracedEvent = ReplicaReport::Event;
using MessageKey = std::tuple<NodeId, NodeId, uint64_t>;  // The sender, the receiver and the id of a message.
using MessageEnds = std::map<MessageKey, std::pair<const TracedEvent*, const TracedEvent*>>;  // Sending and arrival.

MessageKey message_key(NodeId node, const TracedEvent& event) {
  return event.to != 0 ? MessageKey(node, NodeId{event.to}, event.message)
                       : MessageKey(NodeId{event.from}, node, event.message);
}

MessageEnds pair_send_and_receive_events(const TraceParts& parts) {
  MessageEnds messages;
  for (const auto& [node, part] : parts) {
    for (const TracedEvent& event : part.report.events) {
      if (event.message == 0) continue;
      auto& [sending, arrival] = messages[message_key(node, event)];
      const TracedEvent*& end = event.to != 0 ? sending : arrival;
      if (end == nullptr) end = &event;
    }
  }
  return messages;
}

int64_t signed_time_difference(Instant from, Instant to) { return static_cast<int64_t>(to - from); }

// Returns for each node what has to be added to its clock to get that of `origin`.
std::map<NodeId, int64_t> estimate_node_clock_offsets(const TraceParts& parts, const MessageEnds& messages,
                                                      NodeId origin) {
  struct Bounds {
    int64_t low = 0, high = 0;
  };
  std::map<NodeId, Bounds> bounds{{origin, {}}};
  for (const auto& [node, part] : parts) {
    const ReplicaReport& report = part.report;
    bounds.try_emplace(node, signed_time_difference(report.clock, part.asked_at),
                       signed_time_difference(report.clock, report.heard_at));
  }
  // Each pass carries the bounds one message further, and no chain needs more than one message for each node.
  bool changed = true;
  for (size_t pass = 0; changed && pass < parts.size(); ++pass) {
    changed = false;
    for (const auto& [key, ends] : messages) {
      if (ends.first == nullptr || ends.second == nullptr) continue;
      const auto& [sender, receiver, id] = key;
      const int64_t span = signed_time_difference(ends.first->at, ends.second->at);
      Bounds &from = bounds.at(sender), &to = bounds.at(receiver);
      const bool lowers = sender != origin && to.high + span < from.high;
      const bool raises = receiver != origin && from.low - span > to.low;
      if (lowers) from.high = to.high + span;
      if (raises) to.low = from.low - span;
      changed = changed || lowers || raises;
    }
  }
  std::map<NodeId, int64_t> offsets;
  for (const auto& [node, bound] : bounds) offsets[node] = bound.low + (bound.high - bound.low) / 2;
  return offsets;
}

}  // namespace

std::set<NodeId> message_peers_in_trace(const TraceParts& parts) {
  std::set<NodeId> nodes;
  for (const auto& [node, part] : parts) {
    for (const TracedEvent& event : part.report.events) {
      if (event.message != 0) nodes.insert(NodeId{std::max(event.to, event.from)});
    }
  }
  return nodes;
}

bool is_trace_complete(const TraceParts& parts) {
  const auto is_whole = [&](const MessageEnds::value_type& message) {
    const auto& [sender, receiver, id] = message.first;
    const auto& [sending, arrival] = message.second;
    return (sending != nullptr || !parts.contains(sender)) && (arrival != nullptr || !parts.contains(receiver));
  };
  return std::ranges::none_of(parts, [](const auto& part) { return part.second.report.under_way; }) &&
         std::ranges::all_of(pair_send_and_receive_events(parts), is_whole);
}

// Clocks drift, so the offsets alone could still let a message arrive too early. Therefore the next step is always the
// earliest one among those whose cause has been taken.
std::vector<MergedStep> merge_steps_in_causal_order(const TraceParts& parts, NodeId origin) {
  const MessageEnds messages = pair_send_and_receive_events(parts);
  const std::map<NodeId, int64_t> offsets = estimate_node_clock_offsets(parts, messages, origin);
  const std::vector<TracedEvent>& own = parts.at(origin).report.events;
  const Instant began = own.empty() ? 0 : own.front().at;
  std::map<NodeId, size_t> taken;
  std::map<const TracedEvent*, size_t> numbers;
  std::vector<MergedStep> steps;
  for (;;) {
    std::optional<std::tuple<bool, int64_t, bool>> best_rank;
    MergedStep best;
    for (const auto& [node, part] : parts) {
      if (taken[node] == part.report.events.size()) continue;
      const TracedEvent& event = part.report.events[taken[node]];
      const TracedEvent* cause =
          event.message != 0 && event.to == 0 ? messages.at(message_key(node, event)).first : nullptr;
      const auto number = numbers.find(cause);
      const int64_t time = std::max<int64_t>(signed_time_difference(began, event.at) + offsets.at(node), 0);
      const std::tuple rank(cause != nullptr && number == numbers.end(), time, node != origin);
      if (best_rank && *best_rank <= rank) continue;
      best_rank = rank;
      best = {static_cast<Duration>(time), node, &event, number != numbers.end() ? number->second : 0};
    }
    if (!best_rank) return steps;
    if (!steps.empty()) best.time = std::max(best.time, steps.back().time);
    ++taken[best.node];
    steps.push_back(best);
    numbers[best.event] = steps.size();
  }
}

}  // namespace cairn::server
