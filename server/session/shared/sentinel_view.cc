#include "server/session/shared/sentinel_view.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

namespace cairn::server {
namespace {

std::string describe_replica(const SentinelNode& replica, const SentinelNode& master, std::string_view name) {
  return fmt::format("slave {0}:{1} {0} {1} @ {2} {3} {4}", replica.host, replica.port, name, master.host, master.port);
}

SentinelEvents::Message make_switch_master_event(const SentinelNode& from, const SentinelNode& to,
                                                 std::string_view name) {
  return {"+switch-master", fmt::format("{} {} {} {} {}", name, from.host, from.port, to.host, to.port)};
}

}  // namespace

const SentinelNode* SentinelView::find(NodeId id) const {
  const auto found = std::ranges::find(nodes, id, &SentinelNode::id);
  return found != nodes.end() ? &*found : nullptr;
}

const SentinelNode* SentinelView::best_master_candidate() const {
  const auto best = std::ranges::min_element(nodes, {}, [this](const SentinelNode& node) {
    return std::tuple(node.state, shared_master.value != 0 ? node.id != shared_master : node.id < self, node.id);
  });
  return best != nodes.end() && best->serves() ? &*best : nullptr;
}

const SentinelNode* SentinelView::advertised_master() const {
  if (shared_master.value == 0) return best_master_candidate();
  if (record == Record::kStale) return nullptr;
  const SentinelNode* shared = find(shared_master);
  return shared == nullptr || record == Record::kOverdue ? best_master_candidate() : shared;
}

// If this node does not serve, the others have replaced it by the rule of best_master_candidate().
const SentinelNode* SentinelView::likeliest_master() const {
  if (const SentinelNode* advertised = advertised_master()) return advertised;
  const SentinelNode* shared = find(shared_master);
  if (shared != nullptr && (shared->id != self || shared->serves())) return shared;
  const auto best = std::ranges::min_element(nodes, {}, [this](const SentinelNode& node) {
    return std::tuple(node.id == self, node.state, shared_master.value == 0 && node.id < self, node.id);
  });
  // A node that does not know the other members yet would name itself, and it fails all commands.
  return best != nodes.end() && best->id != self ? &*best : nullptr;
}

std::vector<std::string_view> parse_sentinel_master_names(std::string_view configured) {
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

std::vector<SentinelEvents::Message> SentinelEvents::update_view_and_collect_events(
    const SentinelView& view, const std::vector<std::string_view>& names) {
  const SentinelNode* master = view.advertised_master();
  if (master == nullptr || master->state == SentinelNode::State::kDown) return {};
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
  const bool is_shared = view.shared_master.value != 0;
  if (is_shared && !announced_.empty() &&
      std::tie(master_.host, master_.port) != std::tie(master->host, master->port)) {
    for (const std::string_view name : names) messages.push_back(make_switch_master_event(master_, *master, name));
  }
  for (const auto& [id, before] : announced_) {
    const auto found = present.find(id);
    const SentinelNode::State now = found != present.end() ? found->second.state : SentinelNode::State::kDown;
    for (const std::string_view name : names) {
      if (now > before.state && id != master->id) {
        messages.push_back({"+sdown", describe_replica(before, *master, name)});
        if (!is_shared) messages.push_back(make_switch_master_event(before, *master, name));
      } else if (now < before.state && now == SentinelNode::State::kUp) {
        messages.push_back({"-sdown", describe_replica(before, *master, name)});
      }
    }
  }
  master_ = *master;
  announced_ = std::move(present);
  return messages;
}

}  // namespace cairn::server
