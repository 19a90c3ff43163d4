#include "server/session/parts/sentinel_view.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

namespace cairn::server {
namespace {

void announce_change(const SentinelNode& before, SentinelNode::State now, const SentinelNode& master,
                     std::string_view name, std::vector<SentinelEvents::Message>& messages) {
  const auto as_replica = [&] {
    return fmt::format("slave {0}:{1} {0} {1} @ {2} {3} {4}", before.host, before.port, name, master.host, master.port);
  };
  if (now > before.state && before.id != master.id) {
    messages.push_back({"+sdown", as_replica()});
    messages.push_back(
        {"+switch-master", fmt::format("{} {} {} {} {}", name, before.host, before.port, master.host, master.port)});
  } else if (now < before.state && now == SentinelNode::State::kUp) {
    messages.push_back({"-sdown", as_replica()});
  }
}

}  // namespace

const SentinelNode* SentinelView::master() const {
  const auto best = std::ranges::min_element(
      nodes, {}, [this](const SentinelNode& node) { return std::tuple(node.state, node.id < self, node.id); });
  return best != nodes.end() && best->serves() ? &*best : nullptr;
}

std::vector<std::string_view> sentinel_names(std::string_view configured) {
  constexpr std::string_view kSeparators = ", \t\r\n";
  std::vector<std::string_view> names;
  for (size_t begin = configured.find_first_not_of(kSeparators); begin != std::string_view::npos;) {
    const size_t end = configured.find_first_of(kSeparators, begin);
    const std::string_view name = configured.substr(begin, end - begin);
    if (std::ranges::find(names, name) == names.end()) names.push_back(name);
    begin = configured.find_first_not_of(kSeparators, end);
  }
  if (names.empty()) names.emplace_back("mymaster");
  return names;
}

std::vector<SentinelEvents::Message> SentinelEvents::follow(const SentinelView& view,
                                                            const std::vector<std::string_view>& names) {
  const SentinelNode* master = view.master();
  if (master == nullptr) return {};
  // A node that is being cut off loses its peers one by one. If it announced the loss of a peer that others still
  // hear, it would call clients to itself just before it fails.
  std::map<NodeId, SentinelNode> present;
  for (const SentinelNode& node : view.nodes) {
    if (node.state != SentinelNode::State::kUnseen) {
      present.emplace(node.id, node);
    } else if (const auto known = announced_.find(node.id); known != announced_.end()) {
      present.insert(*known);
    }
  }
  std::vector<Message> messages;
  for (const auto& [id, before] : announced_) {
    const auto found = present.find(id);
    const SentinelNode::State now = found != present.end() ? found->second.state : SentinelNode::State::kDown;
    for (const std::string_view name : names) announce_change(before, now, *master, name, messages);
  }
  announced_ = std::move(present);
  return messages;
}

}  // namespace cairn::server
