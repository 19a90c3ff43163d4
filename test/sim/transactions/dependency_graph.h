// Which transaction must come before which, and the cycles that make every order impossible. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

namespace cairn::sim::transactions {

enum class Dependency : uint8_t {
  kWriteWrite,  // the later one has appended behind it
  kWriteRead,   // the later one has read its element
  kReadWrite,   // it has not read the element of the later one
  kPipeline,    // its connection has sent the later one behind it
  kRealTime,    // it was answered before the later one was sent
};
std::string_view name_of(Dependency dependency);

class DependencyGraph {
 public:
  struct Edge {
    size_t node = 0;
    Dependency dependency = Dependency::kRealTime;
    std::string_view key = {};
  };
  using Cycle = std::vector<Edge>;  // each transaction with its dependency to the next one

  // The transactions are the nodes from 0 on.
  explicit DependencyGraph(size_t transactions) : transactions_(transactions), edges_(transactions) {}
  // A node that is no transaction. It joins m transactions to n others by m + n edges, and no cycle shows it.
  size_t add_junction();
  void add(size_t from, size_t to, Dependency dependency, std::string_view key = {});  // ignores from == to
  // A short cycle of each strongly connected component, up to `limit`. Takes linear time.
  std::vector<Cycle> cycles(size_t limit) const;

 private:
  std::vector<size_t> components() const;  // for each node, one node of its component
  Cycle shortest_cycle(size_t start, const std::vector<size_t>& component) const;

  size_t transactions_;
  std::vector<std::vector<Edge>> edges_;  // by the node that they leave
};

}  // namespace cairn::sim::transactions
