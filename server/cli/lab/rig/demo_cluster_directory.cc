#include "server/cli/lab/rig/demo_cluster_directory.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <sys/socket.h>
#include <unistd.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <cstring>
#include <ctime>
#include <fstream>
#include <utility>

#include "config/memory_budget.h"
#include "server/cli/lab/rig/demo_logins.h"
#include "server/cli/parts/service_environment.h"
#include "server/daemon/process_fields.h"
#include "server/tls/certs_folder.h"
#include "server/tls/node_tls.h"

namespace cairn::server {
namespace {

namespace fs = std::filesystem;

Error demo_usage_error(std::string text) { return {ErrorCode::kInvalidArgument, std::move(text)}; }

unsigned port_of(const std::string& address) {
  return static_cast<unsigned>(std::strtoul(address.c_str() + address.rfind(':') + 1, nullptr, 10));
}

void set_yaml_dotted_key(YAML::Node root, const std::string& key, const std::string& value) {
  const size_t dot = key.find('.');
  if (dot == std::string::npos) {
    root[key] = value;
    return;
  }
  const std::string group = key.substr(0, dot);
  if (!root[group] || !root[group].IsMap()) root[group] = YAML::Node(YAML::NodeType::Map);
  set_yaml_dotted_key(root[group], key.substr(dot + 1), value);
}

// Whether a node could listen on the port.
bool is_loopback_port_free(unsigned port) {
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return true;  // If the port is taken, the node reports that when it starts.
  const int on = 1;
  ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  const bool taken = (::bind(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 || ::listen(fd, 1) != 0) &&
                     errno == EADDRINUSE;
  ::close(fd);
  return !taken;
}

// The lab's commands take a number for a node, so no site may look like one.
bool is_site_name(std::string_view name) {
  constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
  return !name.empty() && name.size() <= 32 && kLetters.contains(name.front()) &&
         name.find_first_not_of(std::string(kLetters) + "0123456789-_") == std::string_view::npos;
}

// A node's configuration has the secrets that the demo got as flags.
void create_private_directory(const fs::path& path, std::error_code& error) {
  fs::create_directories(path, error);
  if (!error) fs::permissions(path, fs::perms::owner_all, error);
}

}  // namespace

std::string on_loopback(unsigned port) { return fmt::format("127.0.0.1:{}", port); }

std::optional<unsigned> first_demo_port_in_use(unsigned first, unsigned nodes, bool lab) {
  const std::pair<unsigned, unsigned> blocks[] = {
      {0, nodes}, {kDemoPeerPorts, nodes}, {kDemoAdminPorts, nodes}, {kDemoLabPorts, lab ? nodes + 1 : 0}};
  for (const auto& [distance, count] : blocks) {
    for (unsigned port = first + distance; port < first + distance + count; ++port) {
      if (!is_loopback_port_free(port)) return port;
    }
  }
  return std::nullopt;
}

DemoClusterDirectory::~DemoClusterDirectory() {
  std::error_code ignored;
  if (temporary_) fs::remove_all(dir_, ignored);
}

fs::path DemoClusterDirectory::node_config_path(unsigned i) const {
  return dir_ / fmt::format("node{}", i) / "cairn.yaml";
}

Result<void> DemoClusterDirectory::load_existing_cluster_settings() {
  const auto first = config::load({node_config_path(1).string(), {}, {}});
  if (!first) return demo_usage_error(first.error().message);
  count_ = 1;
  while (fs::exists(node_config_path(count_ + 1))) ++count_;
  port_ = port_of(first->first_client_listen());
  sharding_ = first->node.whole ? "whole" : "hash";
  const auto same = [&](const char* what, const auto& asked, const auto& is) -> Result<void> {
    if (!asked || *asked == is) return {};
    return demo_usage_error(fmt::format("{} holds a demo with --{} {}, not {}", dir_.string(), what, is, *asked));
  };
  CAIRN_TRY_VOID(same("nodes", options_.nodes, count_));
  CAIRN_TRY_VOID(same("port", options_.port, port_));
  return same("sharding", options_.sharding, sharding_);
}

Result<void> DemoClusterDirectory::check_options_and_free_ports() const {
  if (count_ < 1 || count_ > 100) return demo_usage_error("--nodes must be in [1, 100]");
  if (options_.lab && count_ > kLabNodesMax)
    return demo_usage_error(fmt::format("a lab has at most {} nodes", kLabNodesMax));
  if (port_ < 1 || uint64_t{port_} + (options_.lab ? kDemoLabPorts : kDemoAdminPorts) + count_ > 65535)
    return demo_usage_error("--port must leave room for the peer and admin ports");
  if (sharding_ != "hash" && sharding_ != "whole") return demo_usage_error("--sharding must be hash or whole");
  if (!std::ranges::all_of(options_.sites, is_site_name)) {
    return demo_usage_error(
        "--sites takes names like east,west: each a letter, and up to 31 further letters, digits, - and _");
  }
  const auto sets_scale = [](const auto& setting) { return setting.first == "storage.compaction_scale"; };
  if (options_.lab && std::ranges::any_of(options_.settings, sets_scale))
    return demo_usage_error("a lab sets storage.compaction_scale itself, for its experiments: leave it out, or --lab");
  const std::optional<unsigned> taken = first_demo_port_in_use(port_, count_, options_.lab);
  if (!taken) return {};
  const char* advice = resumed_ ? "end it, or start another demo with --dir and --port" : "end it, or choose --port";
  return Error{ErrorCode::kInUse, fmt::format("another process listens on {}: {}", on_loopback(*taken), advice)};
}

Result<void> DemoClusterDirectory::prepare() {
  resumed_ = !options_.ephemeral && fs::exists(node_config_path(1));
  if (resumed_) {
    CAIRN_TRY_VOID(load_existing_cluster_settings());
  } else {
    count_ = options_.nodes.value_or(count_);
    port_ = options_.port.value_or(port_);
    sharding_ = options_.sharding.value_or(sharding_);
    if (options_.lab && options_.sites.empty()) options_.sites = {"east", "west", "north"};
  }
  CAIRN_TRY_VOID(check_options_and_free_ports());
  if (options_.ephemeral) {
    std::error_code error;
    std::string pattern = (fs::temp_directory_path(error) / "cairn-demo-XXXXXX").string();
    if (error || ::mkdtemp(pattern.data()) == nullptr)
      return demo_usage_error("no temporary directory: " + (error ? error.message() : std::strerror(errno)));
    dir_ = pattern;
    temporary_ = true;
  }
  if (options_.tls) {
    const CertsFolder certs{dir_ / "certs", dir_ / "ca.key", std::time(nullptr)};
    CAIRN_TRY_VOID(certs.create_missing_certificates({}, CertsFolder::kAuthorityLifetime));
  }
  const bool changes = !resumed_ || options_.tls || !options_.settings.empty() || !options_.sites.empty();
  for (unsigned i = 1; i <= count_ && changes; ++i) CAIRN_TRY_VOID(write_node_config(i));
  for (unsigned i = 1; i <= count_; ++i) CAIRN_TRY_VOID(load_node_config(i));
  return {};
}

Result<void> DemoClusterDirectory::write_node_config(unsigned i) const {
  const std::string path = node_config_path(i).string();
  std::error_code error;
  create_private_directory(node_config_path(i).parent_path(), error);
  if (error) return demo_usage_error(node_config_path(i).parent_path().string() + ": " + error.message());
  YAML::Node root(YAML::NodeType::Map);
  if (resumed_) {
    try {
      root = YAML::LoadFile(path);
    } catch (const YAML::Exception& e) {
      return demo_usage_error(path + ": " + e.what());
    }
  } else {
    set_yaml_dotted_key(root, "data_dir", "data");
    set_yaml_dotted_key(root, "client.listen", on_loopback(port_ + i - 1));
    set_yaml_dotted_key(root, "peer.listen", on_loopback(port_ + kDemoPeerPorts + i - 1));
    set_yaml_dotted_key(root, "admin.listen", on_loopback(port_ + kDemoAdminPorts + i - 1));
    set_yaml_dotted_key(root, "cluster.sharding", sharding_);
    // The lab shows what happens to many ranges, so it names their number, and they do not merge.
    if (options_.lab) set_yaml_dotted_key(root, "cluster.ranges", std::to_string(config::NodeSettings().ranges));
    set_yaml_dotted_key(root, "log.file", "log");
  }
  if (!std::as_const(root)["node"] && !std::as_const(root)["node.name"])
    set_yaml_dotted_key(root, "node.name", fmt::format("node{}", i));
  if (options_.tls) {
    set_yaml_dotted_key(root, "tls.dir", "../certs");
    set_yaml_dotted_key(root, "client.listen", "off");
    set_yaml_dotted_key(root, "client.tls_listen", on_loopback(port_ + i - 1));
    set_yaml_dotted_key(root, "peer.tls", options_.lab ? "accept" : "require");
    set_yaml_dotted_key(root, "admin.tls", "accept");
  }
  if (!options_.sites.empty())
    set_yaml_dotted_key(root, "cluster.zone", options_.sites[(i - 1) % options_.sites.size()]);
  for (const auto& [key, value] : options_.settings) set_yaml_dotted_key(root, key, value);
  std::ofstream out(path);
  out << root << "\n";
  out.close();
  if (!out) return demo_usage_error(path + ": cannot be written");
  if (const auto checked = config::load({path, {}, {}}); !checked) {
    if (!resumed_) fs::remove(path, error);
    return demo_usage_error(checked.error().message);
  }
  return {};
}

Result<DemoNode> DemoClusterDirectory::create_config_for_new_node() {
  if (count_ >= kLabNodesMax)
    return Error{ErrorCode::kUnavailable, fmt::format("a lab has at most {} nodes", kLabNodesMax)};
  const unsigned port = port_ + count_, number = count_ + 1;
  for (const unsigned needed : {port, port + kDemoPeerPorts, port + kDemoAdminPorts, port + kDemoLabPorts + 1}) {
    if (needed > UINT16_MAX || !is_loopback_port_free(needed))
      return Error{ErrorCode::kInUse, fmt::format("a further node needs {}, which is not free", on_loopback(needed))};
  }
  const auto nodes_in_site = [this](const DemoNode& node) {
    return std::ranges::count(nodes_, node.site, &DemoNode::site);
  };
  const std::string site = std::ranges::min_element(nodes_, {}, nodes_in_site)->site;
  std::error_code error;
  create_private_directory(node_config_path(number).parent_path(), error);
  if (error) return demo_usage_error(node_config_path(number).parent_path().string() + ": " + error.message());
  Result<void> made = demo_usage_error(node_config_path(number).string() + ": cannot be written");
  try {
    const YAML::Node root = YAML::LoadFile(node_config_path(1).string());
    set_yaml_dotted_key(root, "data_dir", "data");
    set_yaml_dotted_key(root, "log.file", "log");
    set_yaml_dotted_key(root, "node.name", fmt::format("node{}", number));
    set_yaml_dotted_key(root, nodes_.front().tls ? "client.tls_listen" : "client.listen", on_loopback(port));
    set_yaml_dotted_key(root, "peer.listen", on_loopback(port + kDemoPeerPorts));
    set_yaml_dotted_key(root, "admin.listen", on_loopback(port + kDemoAdminPorts));
    if (!site.empty()) set_yaml_dotted_key(root, "cluster.zone", site);
    if (const std::string secret = demo_peer_secret(*this); !secret.empty())
      set_yaml_dotted_key(root, "peer.secret", secret);
    if (std::ofstream(node_config_path(number)) << root << "\n" << std::flush) made = load_node_config(number);
  } catch (const YAML::Exception& e) {
    made = demo_usage_error(node_config_path(1).string() + ": " + e.what());
  }
  if (!made) {
    fs::remove(node_config_path(number), error);
    return made.error();
  }
  count_ = number;
  return nodes_.back();
}

// The nodes inherit this process's environment, so its settings apply to all of them.
Result<void> DemoClusterDirectory::load_node_config(unsigned i) {
  const auto loaded = config::load({node_config_path(i).string(), {}, process_environment()});
  if (!loaded) return demo_usage_error(loaded.error().message);
  if (options_.lab && loaded->tls.peer_step >= config::PeerTls::kDial)
    return demo_usage_error("a lab reads who dials whom, so its nodes must dial plain: add --peer.tls=accept");
  if (!loaded->has_plain_port()) ca_file_ = tls_files_of(loaded->tls, TlsUse::kClient).ca;
  for (const char* own : {"data_dir", "client.listen", "client.tls_listen", "peer.listen", "admin.listen",
                          "peer.advertise", "client.cluster_listen", "client.sentinel_listen"}) {
    const std::string& origin = loaded->origins.at(own);
    if (std::string_view(own) == "client.cluster_listen" && !config::is_address(loaded->client_cluster_listen))
      continue;
    if (count_ == 1 || !origin.starts_with("environment ")) continue;
    return demo_usage_error(fmt::format("{} is set, and every node needs a `{}` of its own: unset it", origin, own));
  }
  const uint64_t share = *config::memory_budget_bytes("auto", machine_memory()) / count_ >> 20 << 20;
  token_ = loaded->admin_token;
  hosts_ = loaded->admin_hosts;
  nodes_.push_back(
      {.file = node_config_path(i).string(),
       .log = (node_config_path(i).parent_path() / "log").string(),
       .data_dir = loaded->data_dir,
       .site = loaded->node.zone,
       .client = on_loopback(port_ + i - 1),
       .peer = on_loopback(port_ + kDemoPeerPorts + i - 1),
       .admin = on_loopback(port_ + kDemoAdminPorts + i - 1),
       .behind_relay = on_loopback(port_ + kDemoLabPorts + i),
       .tls = !loaded->has_plain_port(),
       .memory_budget = loaded->node.memory_budget != "auto" ? 0 : std::max(share, config::kMemoryBudgetMin),
       .has_password = !loaded->node.requirepass.empty()});
  return {};
}

}  // namespace cairn::server
