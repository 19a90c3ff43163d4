// The directory of a cluster on loopback: a configuration for each node, made anew or found again.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/result.h"

namespace cairn::server {

inline constexpr unsigned kDemoPort = 6379;
// The offsets of the peer and admin ports from the first client port. A node's cluster port is 3000 above its client
// port.
inline constexpr unsigned kDemoPeerPorts = 1000, kDemoAdminPorts = 2000;
// The offset of the lab's web page from the first client port. The ports after it are those on which the nodes listen
// for their fault-injecting proxies.
inline constexpr unsigned kDemoLabPorts = 4000;
inline constexpr unsigned kLabNodesMax = 9;

struct DemoOptions {
  std::optional<unsigned> nodes;        // default 3
  std::optional<unsigned> port;         // default kDemoPort
  std::optional<std::string> sharding;  // default hash
  std::vector<std::string> sites;       // The nodes take these sites in turn.
  std::string dir = "cairn-demo";
  bool ephemeral = false;
  bool tls = false;
  bool lab = false;                                           // Peer connections go through fault-injecting proxies.
  std::vector<std::pair<std::string, std::string>> settings;  // These go into every node's configuration file.
};

struct DemoNode {
  std::string file, log, data_dir, site;
  std::string client, peer, admin;  // HOST:PORT
  std::string behind_relay;    // In a lab the node listens for peers here, because its relay takes the address `peer`.
  bool tls = false;            // The address `client` needs TLS.
  uint64_t memory_budget = 0;  // The node's share of the default memory budget. 0: its configuration names a budget.
  bool has_password = false;
};

std::string on_loopback(unsigned port);
// Returns the first port that such a demo would take and on which another process listens.
std::optional<unsigned> first_demo_port_in_use(unsigned first, unsigned nodes, bool lab);

class DemoClusterDirectory {
 public:
  explicit DemoClusterDirectory(DemoOptions options)
      : options_(std::move(options)), dir_(std::filesystem::absolute(options_.dir)) {}
  ~DemoClusterDirectory();  // Removes the directory if it is ephemeral.
  DemoClusterDirectory(const DemoClusterDirectory&) = delete;
  DemoClusterDirectory& operator=(const DemoClusterDirectory&) = delete;

  Result<void> prepare();  // Fails with kInUse if a port is taken, and with kInvalidArgument for wrong options.
  // Makes the configuration of one more node of a lab, in the site that has the fewest nodes.
  Result<DemoNode> create_config_for_new_node();

  const DemoOptions& options() const { return options_; }
  const std::filesystem::path& dir() const { return dir_; }
  bool resumed() const { return resumed_; }
  unsigned port() const { return port_; }
  const std::vector<DemoNode>& nodes() const { return nodes_; }
  const std::string& token() const { return token_; }      // admin.token
  const std::string& hosts() const { return hosts_; }      // admin.hosts
  const std::string& ca_file() const { return ca_file_; }  // Empty if clients need no TLS.

 private:
  std::filesystem::path node_config_path(unsigned i) const;
  Result<void> load_existing_cluster_settings();
  Result<void> check_options_and_free_ports() const;
  Result<void> write_node_config(unsigned i) const;
  Result<void> load_node_config(unsigned i);

  DemoOptions options_;
  std::filesystem::path dir_;
  bool temporary_ = false, resumed_ = false;
  unsigned count_ = 3, port_ = kDemoPort;
  std::string sharding_ = "hash", token_, hosts_, ca_file_;
  std::vector<DemoNode> nodes_;
};

}  // namespace cairn::server
