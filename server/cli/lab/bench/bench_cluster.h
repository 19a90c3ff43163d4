// The cluster of one part of a benchmark: on free ports of loopback, in a temporary directory, in three sites.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/cli/lab/bench/bench_facts.h"
#include "server/cli/lab/bench/bench_plan.h"
#include "server/cli/lab/rig/lab_cluster.h"

namespace cairn::server {

// The timeout of every wait in a benchmark. It is generous, because the machine may be busy.
inline constexpr Duration kBenchPatience = 60 * kSecond;

struct BenchLayout {
  unsigned nodes = 3;  // A fourth node is in the site of the first.
  bool cuts = false;   // The benchmark will cut network links between nodes.
  uint32_t delay_ms = 0;
  std::span<const BenchKeyspace> keyspaces;
};

// The destructor kills the nodes and removes the directory. After SIGINT or SIGTERM every call soon fails.
class BenchCluster {
 public:
  Result<void> start(const BenchLayout& layout);
  // Repairs all cut network links, and waits until every node reports all ranges as healthy and settled.
  Result<void> heal_links_and_wait();
  // Waits until `condition` holds. `what`, such as "the first write", names the awaited event in the error.
  Result<void> wait_for(const std::function<bool()>& condition, std::string_view what, Duration limit = kBenchPatience);

  LabCluster& rig() { return *rig_; }
  // Returns the number that SELECT takes for the keyspace.
  unsigned database_number_of(std::string_view keyspace) const;
  // A range that `node` owns, and leads if it has a leader. Each of its replicas is in another site.
  Result<BenchRange> find_multi_site_range_owned_by(std::string_view keyspace, const RigNode& node) const;
  Result<std::string> fetch_metrics_of_all_nodes();  // Returns the metrics pages of all nodes together.

 private:
  Result<void> start_nodes();
  Result<void> create_keyspace(const BenchKeyspace& keyspace);
  bool all_ranges_are_stable();
  Result<void> poll_until(const std::function<bool()>& condition, std::string_view what);
  Error timeout_error(std::string_view what) const;

  BenchLayout layout_;
  std::unique_ptr<DemoClusterDirectory> files_;
  std::unique_ptr<LabCluster> rig_;
  std::vector<BenchRange> ranges_;  // The ranges as heal_links_and_wait() has found them.
  std::string last_answer_;
};

}  // namespace cairn::server
