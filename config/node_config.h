// Configuration of one node: flag over environment over file over default, validated once at start.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/types.h"
#include "config/backup_stores.h"
#include "config/settings/clients.h"
#include "config/settings/node.h"
#include "config/settings/tls.h"

namespace cairn::config {

// Origins of a value that was changed in a running node, and of an address that nobody has set.
inline constexpr std::string_view kRuntime = "runtime", kOwnAddress = "an address of this machine";
inline constexpr std::string_view kStored = "cluster";  // The origin of a value that the system range stores.

// The keys `runtime.*`: how the process uses threads and processors.
struct RuntimeSettings {
  Duration spin = 50 * kMicrosecond;
  uint64_t background_threads = 2;
  uint64_t background_headroom = 12;  // percent
  bool polled_reads = true;
  uint64_t processors = 0;  // With 0 the node finds the number itself.
  uint64_t socket_threads = 0;
};

// The keys `client.internal_*`: a second pair of ports, for clients that reach the nodes at other addresses than those
// of client.advertise. Either both ports are off, or neither is.
struct InternalPortSettings {
  std::string listen = "off";
  std::string cluster_listen = "off";
  std::string advertise;
};

// The keys `cluster.follower_*`.
struct FollowerReadSettings {
  std::string reads = "linearizable";
  Duration staleness = kSecond;
};

// The keys `limits.*`.
struct LimitSettings {
  uint64_t command_bytes = kDefaultCommandBytesMax;
  uint64_t value_max = kDefaultValueBytesMax;
};

struct NodeConfig {
  NodeSettings node;
  ConnectionSettings connections;
  SharedSettings sessions;
  TlsSettings tls;
  BackupSettings backup;
  InternalPortSettings internal;

  std::string data_dir;
  std::string node_name;                         // Empty: the node takes default_node_name() of its host name.
  std::string client_listen = "127.0.0.1:6379";  // or "off"
  std::string client_advertise;                  // empty: as listen
  std::string client_cluster_listen = "auto";    // or "off", or an address
  std::string client_cluster_advertise;
  std::string client_sentinel_listen = "off";  // or an address
  std::string client_tls_listen = "off";       // or an address
  std::string client_tls_advertise;
  std::string peer_listen = "127.0.0.1:7379";
  std::string peer_advertise;
  std::string peer_secret;
  std::string peer_secret_second;
  std::string admin_listen = "127.0.0.1:8379";
  std::string admin_advertise;
  std::string admin_token;
  std::string admin_hosts;
  bool insecure = false;
  FollowerReadSettings followers;
  std::string primary_zone;        // It is only shown. Placement reads the stored value.
  uint64_t fixed_cache_bytes = 0;  // 0: the block cache gets what the memory budget leaves.
  std::string log_level = "info";
  std::string log_file;    // empty: standard error
  std::string audit_file;  // empty: there is no audit log
  std::string log_writer = "uring";
  LimitSettings limits;
  RuntimeSettings runtime;

  // Key -> where the value came from: "default", "FILE:LINE", "environment CAIRN_...", "flag --...",
  // "cluster", "runtime".
  std::map<std::string, std::string> origins;
  // "WHERE: WHAT" of what is probably not meant, for people.
  std::vector<std::string> warnings;

  bool is_stated(std::string_view key) const;  // Somebody has set it, if only to its default.
  bool has_plain_port() const { return client_listen != "off"; }
  bool has_tls_port() const { return client_tls_listen != "off"; }
  bool has_internal_ports() const { return internal.listen != "off"; }
  // Of the plain port, or of the one for TLS if that is the only one.
  const std::string& first_client_listen() const { return has_plain_port() ? client_listen : client_tls_listen; }
  const std::string& first_client_advertise() const {
    return has_plain_port() ? client_advertise : client_tls_advertise;
  }
};

enum class KeyKind : uint8_t { kText, kSecret, kAddress, kBool, kCount, kBytes, kDuration, kChoice };

// Whose setting a key is, and how it changes.
enum class KeyScope : uint8_t {
  kNodeAtStart,  // It describes one machine, or holds a secret. A change needs a restart.
  kNodeByFile,   // The same, but SIGHUP changes it too.
  kNodeLive,     // The same, but a request may change it too, until the node restarts or reloads.
  kCluster,      // A request stores it for all nodes. Until then, each node's own value applies.
};

// One key: the source of loading, validation, `config check` and the documents.
struct KeySpec {
  std::string_view name;
  KeyKind kind;
  std::string_view range;                  // for people: "[1, 16384]", "hash | whole"
  std::string_view help;                   // what it is and when to change it
  void (*text)(NodeConfig&, std::string);  // kText, kSecret, kAddress, kChoice
  void (*number)(NodeConfig&, uint64_t);   // kBool (0, 1), kCount, kBytes, kDuration (ns)
  // What is set now; of the two, the one whose counterpart above is not null.
  std::string (*text_of)(const NodeConfig&);
  uint64_t (*number_of)(const NodeConfig&);
  uint64_t low = 0, high = ~uint64_t{0};  // of number
  KeyScope scope = KeyScope::kNodeAtStart;
  bool several = false;  // of kText: items_of() it; a file may have a list

  bool of_cluster() const { return scope == KeyScope::kCluster; }
  bool may_be_off() const { return kind == KeyKind::kAddress && range.starts_with("off"); }
};
std::span<const KeySpec> key_specs();            // sorted by name
const KeySpec* find_key(std::string_view name);  // null: unknown
// For a key that counts only when a cluster is created: a text that says so, and what to do in a cluster that exists.
// Empty for any other key.
std::string creation_only_text(std::string_view name);
inline bool is_text(KeyKind kind) {
  return kind == KeyKind::kText || kind == KeyKind::kSecret || kind == KeyKind::kAddress || kind == KeyKind::kChoice;
}

struct MachineMemory {
  uint64_t bytes = uint64_t{16} << 30;  // A caller that starts no node need not know it.
  uint64_t limit_bytes = UINT64_MAX;    // The limit of the process's control group.
};

struct LoadRequest {
  static constexpr std::string_view kUnknownHost = "?";

  std::string file;                                              // empty: none
  std::vector<std::pair<std::string, std::string>> flags;        // key, value
  std::vector<std::pair<std::string, std::string>> environment;  // NAME, value; only CAIRN_* are looked at
  // The host that other nodes are told if this one listens on all addresses; empty: unknown.
  std::string own_host = {};  // kUnknownHost: the kernel does not tell
  MachineMemory memory = {};
  // Returns the size of the file system that has, or will have, this directory. 0 or empty: it is not known.
  std::function<uint64_t(const std::string& dir)> volume_bytes = {};
};

// Errors (kInvalidArgument) name file and line, or flag, or variable, the key and, for an unknown one, the nearest key.
// What a value says and what its author sees may differ (typographic quotes). That is an error, too, until the data
// directory has a node: then it has run with the value, which stays as it is, and the result has a warning.
// Relative paths are resolved against the file's directory.
Result<NodeConfig> load(const LoadRequest& request);
// Rules over several keys: protected bindings, addresses. Part of load().
Result<void> validate(const NodeConfig& config);

// Sets one key. Errors as those of load(). `origin` is where the value comes from.
Result<void> set_key(NodeConfig& config, std::string_view name, const std::string& value, const std::string& origin);
// The value as a file would have it: "8MiB", "5s", "true". load() reads it back to the same.
std::string value_text(const NodeConfig& config, const KeySpec& key);
// The same for people: secrets are "(set)" or empty.
std::string shown_value(const NodeConfig& config, const KeySpec& key);
// Every key with its value and its origin, a line each; then the warnings.
std::string show(const NodeConfig& config);
// JSON Schema (2020-12) of the file, for editors. Ends with a line end.
std::string json_schema();
// `text`, a configuration file, with the values whose origin is kRuntime: they replace those of their lines, or are
// added to their group; comments, order and everything else stay. Reads lines, not YAML: what it returns for a file in
// flow style or with values of several lines may be wrong, so the caller loads it and compares.
std::string rewritten(const std::string& text, const NodeConfig& config);

// "HOST:PORT": a name, an IPv4 address or an IPv6 address in brackets; port 1..65535.
bool is_address(std::string_view text);
bool is_loopback(std::string_view address);
// The address means every one of its machine: nobody can be told to connect to that.
bool is_wildcard(std::string_view address);
// What a kChoice may be.
std::vector<std::string> choices_of(const KeySpec& key);
// The blank- or comma-separated items of a text.
std::vector<std::string> items_of(std::string_view text);

}  // namespace cairn::config
