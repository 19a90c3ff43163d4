#include "server/commands/messages/subscriber_counts.h"

#include <algorithm>

#include "server/commands/rows/glob.h"

namespace cairn::server {

template <class Visit>
void SubscriberCounts::visit_receivers(Notice::Kind kind, std::string_view channel, Visit visit) const {
  const bool sharded = kind == Notice::Kind::kShardMessage;
  const Names& channels = names(sharded ? Topic::kShardChannel : Topic::kChannel);
  if (const auto found = channels.find(channel); found != channels.end()) std::ranges::for_each(found->second, visit);
  if (sharded) return;
  for (const auto& [pattern, counts] : names(Topic::kPattern)) {
    if (glob_matches(pattern, channel)) std::ranges::for_each(counts, visit);
  }
}

uint64_t SubscriberCounts::count_receivers(Notice::Kind kind, std::string_view channel) const {
  const std::lock_guard lock(mutex_);
  uint64_t sum = 0;
  visit_receivers(kind, channel, [&](const auto& count) { sum += count.second; });
  return sum;
}

void SubscriberCounts::find_nodes_with_receivers(Notice::Kind kind, std::string_view channel,
                                                 std::vector<NodeId>& nodes) const {
  nodes.clear();
  visit_receivers(kind, channel, [&](const auto& count) {
    const auto at = std::ranges::lower_bound(nodes, count.first);
    if (at == nodes.end() || *at != count.first) nodes.insert(at, count.first);
  });
}

uint64_t SubscriberCounts::count_subscribers(Topic topic, std::string_view name, NodeId node) const {
  const auto found = names(topic).find(name);
  if (found == names(topic).end()) return 0;
  uint64_t sum = 0;
  for (const auto& [at, listeners] : found->second) sum += node.value == 0 || at == node ? listeners : 0;
  return sum;
}

void SubscriberCounts::set_subscriber_count(NodeId node, Topic topic, std::string_view name, uint64_t listeners) {
  const std::lock_guard lock(mutex_);
  Names& all = names_[static_cast<size_t>(topic)];
  const auto entry = all.try_emplace(std::string(name)).first;
  entry->second[node] = listeners;
  if (listeners == 0) entry->second.erase(node);
  if (entry->second.empty()) all.erase(entry);
  update_active_topics_mask();
}

void SubscriberCounts::remove_node(NodeId node) {
  const std::lock_guard lock(mutex_);
  for (Names& all : names_) {
    for (auto at = all.begin(); at != all.end();) {
      at->second.erase(node);
      at = at->second.empty() ? all.erase(at) : std::next(at);
    }
  }
  update_active_topics_mask();
}

void SubscriberCounts::update_active_topics_mask() {
  uint32_t topics = 0;
  for (size_t i = 0; i < kTopics; ++i) topics |= names_[i].empty() ? 0 : bit(static_cast<Topic>(i));
  topics_ = topics;
}

}  // namespace cairn::server
