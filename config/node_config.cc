#include "config/node_config.h"

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <functional>

#include "base/edit_distance.h"
#include "config/disk_budget.h"
#include "config/memory_budget.h"
#include "config/node_name.h"
#include "config/sources.h"
#include "config/text.h"

namespace cairn::config {
namespace {

using Origin = std::function<std::string(std::string_view key)>;

// Returns "`a`", "`a` and `b`", or "`a`, `b` and `c`".
std::string listed_keys(const std::vector<std::string>& keys) {
  std::string text;
  for (size_t i = 0; i < keys.size(); ++i)
    text += (i == 0 ? "`" : i + 1 == keys.size() ? " and `" : ", `") + keys[i] + "`";
  return text;
}

// The key and the address of each port that is not off or derived.
std::vector<std::pair<std::string, std::string>> bindings_of(const NodeConfig& config) {
  std::vector<std::pair<std::string, std::string>> bindings = {
      {"client.listen", config.client_listen},
      {"client.tls_listen", config.client_tls_listen},
      {"client.sentinel_listen", config.client_sentinel_listen},
      {"client.internal_listen", config.internal.listen},
      {"client.internal_cluster_listen", config.internal.cluster_listen},
      {"peer.listen", config.peer_listen},
      {"admin.listen", config.admin_listen},
      {"client.cluster_listen", config.client_cluster_listen}};
  std::erase_if(bindings, [](const auto& binding) { return binding.second == "off" || binding.second == "auto"; });
  return bindings;
}

// What can be reached from other machines needs secrets. The error names all that are missing and no others, so that
// the next try works.
Result<void> check_bindings(const NodeConfig& config, const Origin& origin) {
  if (config.insecure) return {};
  const auto bindings = bindings_of(config);
  const auto open = std::ranges::find_if(bindings, [](const auto& binding) { return !is_loopback(binding.second); });
  if (open == bindings.end()) return {};
  std::vector<std::string> missing;
  if (config.node.requirepass.empty()) missing.emplace_back("requirepass");
  if (config.peer_secret.empty()) missing.emplace_back("peer.secret");
  const auto [key, address] =
      missing.empty() ? std::pair<std::string, std::string>("admin.listen", config.admin_listen) : *open;
  if (!is_loopback(config.admin_listen) && config.admin_token.empty()) missing.emplace_back("admin.token");
  if (missing.empty()) return {};
  return invalid(origin(key), "`" + key + "` is " + address + ", beyond loopback: set " + listed_keys(missing) +
                                  ", or `insecure: true`");
}

std::string port_of(const std::string& address) { return address.substr(address.rfind(':')); }

Result<void> check_cluster_port(const NodeConfig& config, const Origin& origin) {
  const std::string& listen = config.client_cluster_listen;
  const auto wrong = [&](const std::string& what) {
    return invalid(origin("client.cluster_listen"), "`client.cluster_listen` is '" + visible(listen) + "'" + what);
  };
  if (listen != "auto" && listen != "off" && !is_address(listen)) return wrong("; allowed: auto, off or HOST:PORT");
  const std::string& advertise = config.client_cluster_advertise;
  if (!is_address(listen)) {
    if (advertise.empty()) return {};
    return wrong(", but `client.cluster_advertise` is set: name the HOST:PORT that it leads to");
  }
  const auto shares_port = [&](const std::string& other) {
    return other.contains(':') && port_of(other) == port_of(listen);
  };
  if (shares_port(config.client_listen) || shares_port(config.client_tls_listen) || shares_port(config.peer_listen) ||
      shares_port(config.admin_listen) || (advertise.empty() && shares_port(config.first_client_advertise())))
    return wrong(", where this node listens for others; it needs a port of its own");
  if (advertise.empty() || (advertise != config.first_client_advertise() && advertise != config.client_tls_advertise &&
                            !is_wildcard(advertise)))
    return {};
  return invalid(origin("client.cluster_advertise"),
                 is_wildcard(advertise)
                     ? "`client.cluster_advertise` is " + advertise + ", which no client can connect to"
                     : "`client.cluster_advertise` is the address of plain clients; it needs a port of its own");
}

Result<void> check_sentinel_port(const NodeConfig& config, const Origin& origin) {
  const std::string& listen = config.client_sentinel_listen;
  for (const std::string* other : {&config.client_listen, &config.client_tls_listen, &config.client_cluster_listen,
                                   &config.peer_listen, &config.admin_listen}) {
    if (!is_address(listen) || !is_address(*other) || port_of(*other) != port_of(listen)) continue;
    return invalid(
        origin("client.sentinel_listen"),
        "`client.sentinel_listen` is " + listen + ", where this node listens for others; it needs a port of its own");
  }
  return {};
}

Result<void> check_internal_ports(const NodeConfig& config, const Origin& origin) {
  const auto needs = [&](const std::string& key, const std::string& other) {
    return invalid(origin(key), "`" + key + "` is set, but not `" + other + "`");
  };
  const bool has_cluster_port = config.internal.cluster_listen != "off";
  if (!config.has_internal_ports()) {
    if (has_cluster_port) return needs("client.internal_cluster_listen", "client.internal_listen");
    if (!config.internal.advertise.empty()) return needs("client.internal_advertise", "client.internal_listen");
    return {};
  }
  if (!has_cluster_port) return needs("client.internal_listen", "client.internal_cluster_listen");
  if (is_wildcard(config.internal.advertise)) {
    return invalid(origin("client.internal_listen"),
                   "internal clients would be sent to " + config.internal.advertise +
                       "; set `client.internal_advertise` to where they reach this node");
  }
  const auto bindings = bindings_of(config);
  for (const auto& own : bindings) {
    const auto collides = [&](const auto& other) {
      return other.first != own.first && port_of(other.second) == port_of(own.second) &&
             (other.second == own.second || is_wildcard(other.second) || is_wildcard(own.second));
    };
    if (!own.first.starts_with("client.internal_")) continue;
    if (const auto other = std::ranges::find_if(bindings, collides); other != bindings.end()) {
      return invalid(origin(own.first), "`" + own.first + "` is " + own.second + ", the port of `" + other->first +
                                            "`; it needs a port of its own");
    }
  }
  return {};
}

Result<void> check_tls_port(const NodeConfig& config, const Origin& origin) {
  if (!config.has_tls_port()) {
    if (config.has_plain_port()) return {};
    return invalid(origin("client.listen"), "`client.listen` is off, so clients need `client.tls_listen`");
  }
  const std::string& listen = config.client_tls_listen;
  const auto collides = [&](const std::string& other) {
    return other.contains(':') && port_of(other) == port_of(listen) &&
           (other == listen || is_wildcard(other) || is_wildcard(listen));
  };
  if (!collides(config.client_listen) && !collides(config.peer_listen) && !collides(config.admin_listen)) return {};
  return invalid(origin("client.tls_listen"), "`client.tls_listen` is " + listen +
                                                  ", where this node listens for others; it needs a port of its own" +
                                                  (collides(config.client_listen) ? ", or `client.listen: off`" : ""));
}

// The other nodes dial this address, so it has to be one.
void advertise_peer(NodeConfig& config, const std::string& own_host) {
  if (config.peer_advertise.empty()) config.peer_advertise = config.peer_listen;
  if (own_host.empty() || !is_wildcard(config.peer_advertise)) return;
  if (own_host == LoadRequest::kUnknownHost) {
    return doubt(config, invalid("peer.advertise",
                                 "this process may not list the addresses of its machine (a sandbox must allow "
                                 "AF_NETLINK), so other nodes would call " +
                                     config.peer_advertise + "; set `peer.advertise`"));
  }
  config.peer_advertise = own_host + port_of(config.peer_advertise);
  config.origins["peer.advertise"] = kOwnAddress;
}

// Clients are sent here, and people look here. Whoever says where other nodes reach this one means the same host.
void advertise(std::string& address, const std::string& listen, const std::string& peer_said) {
  if (!address.empty() || listen == "off") return;
  const bool follows = is_wildcard(listen) && !peer_said.empty() && !is_wildcard(peer_said);
  address = follows ? peer_said.substr(0, peer_said.rfind(':')) + port_of(listen) : listen;
}

// A node has run with this configuration, or one much like it. Also true for who may not look: a person who asks for
// the state of a node that serves.
bool has_node(const std::string& data_dir) {
  std::error_code error;
  return std::filesystem::exists(std::filesystem::path(data_dir) / "IDENTITY", error) || error;
}

}  // namespace

bool is_wildcard(std::string_view address) {
  const std::string_view host = address.substr(0, address.rfind(':'));
  return host == "0.0.0.0" || host == "0" || host == "[::]" || host == "[::0]" || host == "[0:0:0:0:0:0:0:0]";
}

std::string nearest(std::string_view name, const std::vector<std::string>& names, size_t& distance) {
  constexpr size_t kLongest = 100;  // no key is so long; more of `name` would only cost time
  std::string best;
  distance = ~size_t{0};
  for (const std::string& candidate : names) {
    const size_t between = edit_distance(name.substr(0, kLongest), candidate);
    if (between >= distance) continue;
    distance = between;
    best = candidate;
  }
  return best;
}

void doubt(NodeConfig& config, const Error& error) { config.warnings.push_back(error.message); }

Error invalid(std::string_view where, std::string_view what) {
  return Error{ErrorCode::kInvalidArgument, std::string(where) + ": " + std::string(what)};
}

Error unknown_key(std::string_view where, std::string_view name) {
  std::vector<std::string> names;
  for (const KeySpec& key : key_specs()) names.emplace_back(key.name);
  // The name of a group with a slip is nearer to the keys of that group than to any short key.
  const auto is_of_other_group = [&](const std::string& key) {
    constexpr size_t kSlips = 2;
    return !key.contains('.') || name.size() <= 2 * kSlips || name.size() > key.size() ||
           edit_distance(name, key.substr(0, key.find('.'))) > kSlips;
  };
  if (!std::ranges::all_of(names, is_of_other_group)) std::erase_if(names, is_of_other_group);
  size_t ignored = 0;
  constexpr size_t kShown = 100;
  return invalid(where, "unknown key `" + visible(name.substr(0, kShown)) + "`; the nearest known key is `" +
                            nearest(name, names, ignored) + "`");
}

bool is_group(std::string_view name) {
  const std::string prefix = std::string(name) + ".";
  return std::ranges::any_of(key_specs(), [&](const KeySpec& key) { return key.name.starts_with(prefix); });
}

const KeySpec* find_key(std::string_view name) {
  const auto keys = key_specs();
  const auto found = std::find_if(keys.begin(), keys.end(), [&](const KeySpec& k) { return k.name == name; });
  return found == keys.end() ? nullptr : &*found;
}

Result<void> validate(const NodeConfig& config) {
  if (config.data_dir.empty()) return Error{ErrorCode::kInvalidArgument, "`data_dir` is required"};
  const auto origin = [&](std::string_view key) {
    const auto found = config.origins.find(std::string(key));
    return found == config.origins.end() ? std::string(kDefault) : found->second;
  };
  constexpr size_t kTokenMin = 16;
  if (!config.admin_token.empty() && config.admin_token.size() < kTokenMin) {
    return invalid(origin("admin.token"), "`admin.token` is too short; allowed: 16 characters or more");
  }
  // Placement follows only the stored value, so that it does not depend on which node leads.
  if (const std::string from = origin("cluster.primary_zone");
      !config.primary_zone.empty() && from != kStored && from != kRuntime) {
    return invalid(from,
                   "`cluster.primary_zone` is only stored in the cluster: remove it here, and run `cairnd config set "
                   "cluster.primary_zone=ZONE` once the nodes run");
  }
  const std::pair<std::string_view, bool> alone[] = {
      {"requirepass", config.node.requirepass.empty() && !config.sessions.second_password.empty()},
      {"peer.secret", config.peer_secret.empty() && !config.peer_secret_second.empty()}};
  for (const auto& [key, missing] : alone) {
    const std::string second = std::string(key) + "_second";
    if (missing) return invalid(origin(second), "`" + second + "` is set, but not `" + std::string(key) + "`");
  }
  if (config.node.store.io.rate_min > config.node.store.io.rate_max) {
    // Named by where it was set: the other one may be the default.
    const bool by_max = origin("storage.io_bytes_per_second_min") == kDefault;
    const char* key = by_max ? "storage.io_bytes_per_second_max" : "storage.io_bytes_per_second_min";
    return invalid(origin(key), "`storage.io_bytes_per_second_min` is above `storage.io_bytes_per_second_max`");
  }
  if (const auto budget = memory_budget_bytes(config.node.memory_budget, {}); !budget) {
    return invalid(origin("memory.budget"),
                   "`memory.budget` is '" + visible(config.node.memory_budget) + "'; " + budget.error().message);
  }
  if (const auto budget = disk_budget_bytes(config.node.disk_budget, 0); !budget) {
    return invalid(origin("disk.budget"),
                   "`disk.budget` is '" + visible(config.node.disk_budget) + "'; " + budget.error().message);
  }
  if (const auto stores = parse_stores(config.backup.stores); !stores)
    return invalid(origin("backup.stores"), "`backup.stores`: " + stores.error().message);
  constexpr size_t kMachineNameMax = 255;
  if (config.node.machine.size() > kMachineNameMax)
    return invalid(origin("cluster.machine"), "`cluster.machine` is too long; allowed: a name of at most 255 bytes");
  constexpr size_t kSentinelNamesMax = 1024;
  if (config.sessions.sentinel_names.size() > kSentinelNamesMax) {
    return invalid(origin("cluster.sentinel_names"),
                   "`cluster.sentinel_names` is too long; allowed: names, at most 1024 bytes");
  }
  // A value that was stored through another node may contradict this node's file. That must not block all its changes.
  const std::string mode_from = origin("client.mode"), redirect_from = origin("cluster.redirect");
  const bool came_from_elsewhere =
      (mode_from == kStored || redirect_from == kStored) && mode_from != kRuntime && redirect_from != kRuntime;
  if (config.sessions.mode == ClientMode::kStandalone && config.node.redirect == RedirectMode::kAlways &&
      !came_from_elsewhere) {
    return invalid(origin("client.mode"),
                   "`client.mode` is standalone, which never redirects clients, but `cluster.redirect` is always");
  }
  if (const std::string_view problem = node_name_problem(config.node_name);
      !config.node_name.empty() && !problem.empty()) {
    return invalid(origin("node.name"), "`node.name` is '" + visible(config.node_name.substr(0, kNodeNameBytesMax)) +
                                            "'; " + std::string(problem));
  }
  CAIRN_TRY_VOID(check_tls_port(config, origin));
  CAIRN_TRY_VOID(check_cluster_port(config, origin));
  CAIRN_TRY_VOID(check_sentinel_port(config, origin));
  CAIRN_TRY_VOID(check_internal_ports(config, origin));
  return check_bindings(config, origin);
}

bool NodeConfig::is_stated(std::string_view key) const {
  const auto origin = origins.find(std::string(key));
  return origin != origins.end() && origin->second != kDefault;
}

Result<NodeConfig> load(const LoadRequest& request) {
  NodeConfig config;
  for (const KeySpec& key : key_specs()) config.origins[std::string(key.name)] = kDefault;
  if (!request.file.empty()) CAIRN_TRY_VOID(read_file(config, request.file));
  const bool nothing = std::all_of(config.origins.begin(), config.origins.end(),
                                   [](const auto& origin) { return origin.second == kDefault; });
  CAIRN_TRY_VOID(read_environment(config, request.environment));
  CAIRN_TRY_VOID(read_flags(config, request.flags));
  if (config.data_dir.empty() && !request.file.empty()) {
    return invalid(request.file, nothing ? "the file sets no key; `data_dir` is required" : "`data_dir` is required");
  }
  namespace fs = std::filesystem;
  std::error_code removed;  // A command that only asks a node also works in a directory that no longer exists.
  const fs::path base = request.file.empty() ? fs::current_path(removed) : fs::absolute(request.file).parent_path();
  const auto absolute = [&](std::string& path) {
    if (!path.empty() && fs::path(path).is_relative()) path = (base / path).lexically_normal().string();
  };
  absolute(config.data_dir);
  absolute(config.log_file);
  absolute(config.audit_file);
  absolute(config.tls.dir);
  for (std::string* path : {&config.backup.credentials_file, &config.backup.ca_file, &config.backup.key_file})
    absolute(*path);
  for (TlsFiles* files : {&config.tls.all, &config.tls.client, &config.tls.peer, &config.tls.admin}) {
    for (std::string* path : {&files->cert, &files->key, &files->ca}) absolute(*path);
  }
  if (!config.has_tls_port()) config.client_tls_advertise.clear();
  advertise(config.client_tls_advertise, config.client_tls_listen,
            config.client_advertise.empty() ? config.peer_advertise : config.client_advertise);
  advertise(config.client_advertise, config.client_listen, config.peer_advertise);
  advertise(config.internal.advertise, config.internal.listen, config.peer_advertise);
  advertise(config.admin_advertise, config.admin_listen, config.peer_advertise);
  advertise_peer(config, request.own_host);
  if (!config.warnings.empty() && !has_node(config.data_dir)) {
    return Error{ErrorCode::kInvalidArgument, config.warnings.front()};
  }
  if (const auto valid = validate(config); !valid) return valid.error();
  divide_memory_budget(config, request.memory);
  divide_disk_budget(config, request.volume_bytes ? request.volume_bytes(config.data_dir) : 0);
  return config;
}

}  // namespace cairn::config
