#include "test/sim/transactions/dependency_graph.h"

#include <algorithm>
#include <array>
#include <deque>
#include <unordered_map>
#include <utility>

namespace cairn::sim::transactions {
namespace {
constexpr size_t kNoNode = SIZE_MAX;
constexpr size_t kStartsTried = 8;  // for a shorter cycle
}  // namespace

std::string_view name_of(Dependency dependency) {
  constexpr std::array<std::string_view, 5> kNames{"write-write", "write-read", "read-write", "pipeline", "real time"};
  return kNames.at(static_cast<size_t>(dependency));
}

size_t DependencyGraph::add_junction() {
  edges_.emplace_back();
  return edges_.size() - 1;
}

void DependencyGraph::add(size_t from, size_t to, Dependency dependency, std::string_view key) {
  if (from != to) edges_[from].push_back({to, dependency, key});
}

// Tarjan's algorithm, with a stack of its own: a path can be as long as the history.
std::vector<size_t> DependencyGraph::components() const {
  std::vector<size_t> component(edges_.size(), kNoNode), number(edges_.size(), kNoNode), lowest(edges_.size()), open;
  std::vector<std::pair<size_t, size_t>> path;  // a node, and its next edge
  size_t numbered = 0;
  const auto enter = [&](size_t node) {
    number[node] = lowest[node] = numbered++;
    open.push_back(node);
    path.emplace_back(node, 0);
  };
  for (size_t root = 0; root < edges_.size(); ++root) {
    if (number[root] == kNoNode) enter(root);
    while (!path.empty()) {
      const size_t node = path.back().first;
      if (const size_t edge = path.back().second++; edge < edges_[node].size()) {
        const size_t next = edges_[node][edge].node;
        if (number[next] == kNoNode) {
          enter(next);
        } else if (component[next] == kNoNode) {
          lowest[node] = std::min(lowest[node], number[next]);
        }
        continue;
      }
      path.pop_back();
      if (!path.empty()) lowest[path.back().first] = std::min(lowest[path.back().first], lowest[node]);
      for (; lowest[node] == number[node] && component[node] == kNoNode; open.pop_back()) component[open.back()] = node;
    }
  }
  return component;
}

// Breadth first, and a step from a junction counts nothing. Empty: no cycle goes through `start`.
DependencyGraph::Cycle DependencyGraph::shortest_cycle(size_t start, const std::vector<size_t>& component) const {
  std::unordered_map<size_t, Edge> reached_from;
  for (std::deque<size_t> queue{start}; !queue.empty() && !reached_from.contains(start);) {
    const size_t node = queue.front();
    queue.pop_front();
    for (std::vector<size_t> here{node}; !here.empty();) {
      const size_t from = here.back();
      here.pop_back();
      for (const Edge& edge : edges_[from]) {
        if (component[edge.node] != component[start]) continue;
        if (!reached_from.try_emplace(edge.node, Edge{node, edge.dependency, edge.key}).second) continue;
        edge.node < transactions_ ? queue.push_back(edge.node) : here.push_back(edge.node);
      }
    }
  }
  if (!reached_from.contains(start)) return {};
  Cycle cycle{reached_from.at(start)};
  while (cycle.back().node != start) cycle.push_back(reached_from.at(cycle.back().node));
  std::ranges::reverse(cycle);
  return cycle;
}

std::vector<DependencyGraph::Cycle> DependencyGraph::cycles(size_t limit) const {
  const std::vector<size_t> component = components();
  std::vector<size_t> members(edges_.size());
  for (const size_t leader : component) ++members[leader];
  std::vector<Cycle> found;
  for (size_t start = 0; start < transactions_ && found.size() < limit; ++start) {
    if (std::exchange(members[component[start]], 0) < 2) continue;
    const Cycle first = shortest_cycle(start, component);
    Cycle best = first;
    for (size_t at = 1; at < std::min(first.size(), kStartsTried); ++at) {
      if (Cycle other = shortest_cycle(first[at].node, component); other.size() < best.size()) best = std::move(other);
    }
    found.push_back(std::move(best));
  }
  return found;
}

}  // namespace cairn::sim::transactions
