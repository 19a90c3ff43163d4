#include "server/daemon/configured_options.h"

#include <unistd.h>

#include <algorithm>
#include <climits>

#include "config/node_name.h"
#include "server/net/endpoints.h"
#include "server/net/own_addresses.h"
#include "server/observe/process_facts.h"
#include "server/runtime/cpu_pace.h"

namespace cairn::server {
namespace {

std::string name_of_node(const config::NodeConfig& config) {
  if (!config.node_name.empty()) return config.node_name;
  std::array<char, HOST_NAME_MAX + 2> host{};  // The last byte stays 0.
  return config::default_node_name(::gethostname(host.data(), host.size() - 1) == 0 ? host.data() : "");
}

InternalAddresses internal_addresses(const config::NodeConfig& config) {
  if (!config.has_internal_ports()) return {};
  const std::string &client = config.internal.advertise, &cluster = config.internal.cluster_listen;
  return {client, client.substr(0, client.rfind(':')) + cluster.substr(cluster.rfind(':'))};
}

}  // namespace

ClusterPort cluster_port(const config::NodeConfig& config) {
  const std::string& address = config.first_client_advertise();
  return {config, is_own_host(address.substr(0, address.rfind(':')))};
}

std::array<std::pair<PortKind, std::string>, 3> late_ports(const config::NodeConfig& config) {
  return {{{PortKind::kSentinel, config.client_sentinel_listen},
           {PortKind::kInternal, config.internal.listen},
           {PortKind::kInternalCluster, config.internal.cluster_listen}}};
}

bool is_bound_before_listening(const config::NodeConfig& config, const std::string& address) {
  return std::ranges::any_of(late_ports(config), [&](const auto& port) { return port.second == address; });
}

Result<std::string> offered_cluster_address(const config::NodeConfig& config) {
  boost::asio::io_context context;
  return cluster_port(config).offer([&](const std::string& address) -> Result<void> {
    if (address == config.peer_listen || address == config.admin_listen || address == config.client_tls_listen ||
        is_bound_before_listening(config, address))
      return Error{ErrorCode::kInUse, address};
    boost::asio::ip::tcp::acceptor acceptor(context);
    return bind_to(acceptor, address);
  });
}

config::NodeSettings node_settings(const config::NodeConfig& config) {
  config::NodeSettings settings = config.node;
  settings.failures.follower_staleness = config.followers.reads == "bounded" ? config.followers.staleness : 0;
  if (config.sessions.mode == config::ClientMode::kStandalone && settings.redirect == config::RedirectMode::kAlways)
    settings.redirect = config::RedirectMode::kAuto;  // One of them is stored, and the other is this node's own.
  return settings;
}

NodeOptions node_options(const config::NodeConfig& config, const StartFlags& flags, std::string cluster_address) {
  NodeOptions options;
  options.cluster_address = std::move(cluster_address);
  static_cast<config::NodeSettings&>(options) = node_settings(config);
  options.open_tables_at_start = descriptors_for_tables(config.connections.clients_max);
  options.data_dir = config.data_dir;
  for (uint64_t* bytes : {&options.log.first_segment_bytes, &options.log.segment_bytes})
    *bytes = std::min(*bytes, config.node.log_segment_bytes_max);
  options.log.batch_bytes_max = std::min(options.log.batch_bytes_max, config.node.log_segment_bytes_max / 2);
  options.asks_for_users = true;
  options.addresses = {config.peer_advertise, config.has_plain_port() ? config.client_advertise : "",
                       config.admin_advertise, config.client_tls_advertise};
  options.name = name_of_node(config);
  options.internal = internal_addresses(config);
  options.bootstrap = flags.bootstrap || flags.standalone;
  options.standalone = flags.standalone;
  options.initial_nodes = flags.initial_nodes;
  options.ranges_named = config.is_stated("cluster.ranges");
  options.join = flags.join;
  return options;
}

double processors_of(const config::NodeConfig& config) {
  return config.runtime.processors != 0 ? static_cast<double>(config.runtime.processors) : usable_processors();
}

ClientServer::Options client_options(const config::NodeConfig& config) {
  ClientServer::Options options;
  static_cast<config::ConnectionSettings&>(options) = config.connections;
  options.clients_max = std::min(config.connections.clients_max, descriptors_for_clients());
  options.limits.parser.command_bytes_max = config.limits.command_bytes;
  options.limits.parser.value_bytes_max = config.limits.value_max;
  options.socket_threads = config.runtime.socket_threads;
  return options;
}

std::string client_ports_text(const config::NodeConfig& config) {
  if (!config.has_tls_port()) return config.client_listen;
  return (config.has_plain_port() ? config.client_listen + " and " : "") + config.client_tls_listen + " with TLS";
}

GuardOptions guard_options(const config::NodeConfig& config, const NodeSecrets& secrets) {
  GuardOptions options{config.admin_token, config::items_of(config.admin_hosts), secrets.admin_token(),
                       config.admin_token.empty() ? secrets.admin_token_file() : ""};
  for (const std::string& address : {config.admin_advertise, config.admin_listen}) {
    options.hosts.push_back(host_of(address));
  }
  if (config.has_internal_ports()) options.hosts.push_back(host_of(config.internal.advertise));
  return options;
}

}  // namespace cairn::server
