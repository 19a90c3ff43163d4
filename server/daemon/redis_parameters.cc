#include "server/daemon/redis_parameters.h"

#include <algorithm>
#include <charconv>
#include <ranges>
#include <sstream>

#include "base/ascii.h"
#include "base/text.h"
#include "server/commands/command.h"
#include "server/commands/rows/size_limit.h"
#include "server/session/answers/info_reply.h"
#include "server/tls/node_tls.h"

namespace cairn::server {
namespace {

using Pairs = std::vector<std::pair<std::string, std::string>>;
using config::KeySpec;
using config::NodeConfig;

enum class Form : uint8_t { kNumber, kMemory, kSeconds, kMilliseconds, kMicroseconds, kYesNo, kPassword, kLogLevel };
struct RedisParameter {
  std::string_view name;
  std::string_view key;
  Form form;
};
constexpr RedisParameter kParameters[] = {
    {"client-query-buffer-limit", "client.query_buffer_bytes", Form::kMemory},
    {"latency-monitor-threshold", "latency.threshold", Form::kMilliseconds},
    {"latency-tracking", "latency.tracking", Form::kYesNo},
    {"loglevel", "log.level", Form::kLogLevel},
    {"maxclients", "client.max", Form::kNumber},
    {"requirepass", "requirepass", Form::kPassword},
    {"slowlog-log-slower-than", "slowlog.slower_than", Form::kMicroseconds},
    {"slowlog-max-len", "slowlog.max_len", Form::kNumber},
    {"tcp-keepalive", "client.tcp_keepalive", Form::kSeconds},
    {"timeout", "client.idle_timeout", Form::kSeconds},
};
constexpr std::string_view kOutputLimit = "client-output-buffer-limit";
constexpr std::pair<std::string_view, std::string_view> kLogLevels[] = {
    {"debug", "debug"}, {"verbose", "debug"}, {"notice", "info"}, {"warning", "warn"}};

// The classes of kOutputLimit, with what their keys begin with. No replica is a client, so theirs has no effect.
constexpr std::pair<std::string_view, std::string_view> kClientClasses[] = {
    {"NORMAL", "client.output_"}, {"PUBSUB", "client.pubsub_"}, {"REPLICA", ""}, {"SLAVE", ""}};

uint64_t unit(Form form) {
  if (form == Form::kSeconds) return kSecond;
  if (form == Form::kMilliseconds) return kMillisecond;
  return form == Form::kMicroseconds ? kMicrosecond : 1;
}
// Of slowlog.slower_than: nothing is logged, -1 in Redis.
constexpr bool kept_for_never(Form form) { return form == Form::kMicroseconds; }

Error bad_parameter(std::string text) { return Error{ErrorCode::kInvalidArgument, std::move(text)}; }

std::string value_of(const NodeConfig& config, const RedisParameter& parameter) {
  const KeySpec& key = *config::find_key(parameter.key);
  switch (parameter.form) {
    case Form::kPassword: return config::shown_value(config, key);
    case Form::kYesNo: return key.number_of(config) != 0 ? "yes" : "no";
    case Form::kLogLevel:
      for (auto level = std::rbegin(kLogLevels); level != std::rend(kLogLevels); ++level) {
        if (level->second == key.text_of(config))
          return std::string(level->first == "verbose" ? "debug" : level->first);
      }
      return "warning";  // Cairn's level "error", which Redis does not have
    default: {
      const uint64_t number = key.number_of(config);
      if (kept_for_never(parameter.form) && number == key.high) return "-1";
      return std::to_string(number / unit(parameter.form));
    }
  }
}

Result<std::string> number_for(const KeySpec& key, const RedisParameter& parameter, const std::string& value) {
  const uint64_t scale = unit(parameter.form);
  const auto between = [&](std::string_view low) {
    return bad_parameter("argument must be between " + std::string(low) + " and " + std::to_string(key.high / scale) +
                         " inclusive");
  };
  const std::string low = kept_for_never(parameter.form) ? "-1" : std::to_string(key.low / scale);
  uint64_t number = 0;
  if (parameter.form == Form::kMemory) {
    if (!parse_memory(value, number)) return bad_parameter("argument must be a memory value");
  } else {
    int64_t parsed = 0;
    if (!parse_whole_text(value, parsed)) {
      return bad_parameter("argument couldn't be parsed into an integer");
    }
    if (parsed == -1 && kept_for_never(parameter.form)) {
      number = key.high / scale;
    } else if (parsed < 0) {
      return between(low);
    } else {
      number = static_cast<uint64_t>(parsed);
    }
  }
  if (number > key.high / scale || number * scale < key.low) return between(low);
  return std::to_string(number) + (parameter.form == Form::kSeconds        ? "s"
                                   : parameter.form == Form::kMilliseconds ? "ms"
                                   : parameter.form == Form::kMicroseconds ? "us"
                                                                           : "");
}

// "CLASS HARD SOFT SECONDS", once or several times; the last one of a class counts.
Result<Pairs> output_limit(const std::string& value) {
  std::stringstream in(value);
  std::vector<std::string> words;
  for (std::string word; in >> word;) words.push_back(word);
  if (words.empty() || words.size() % 4 != 0) {
    return bad_parameter("Wrong number of arguments in buffer limit configuration.");
  }
  Pairs out;
  for (size_t i = 0; i < words.size(); i += 4) {
    const auto* of = std::ranges::find_if(
        kClientClasses, [&](const auto& named) { return equals_ignoring_case(words[i], named.first); });
    if (of == std::end(kClientClasses)) {
      return bad_parameter("Invalid client class specified in buffer limit configuration.");
    }
    uint64_t hard = 0, soft = 0, seconds = 0;
    const auto [end, error] = std::from_chars(words[i + 3].data(), words[i + 3].data() + words[i + 3].size(), seconds);
    if (!parse_memory(words[i + 1], hard) || !parse_memory(words[i + 2], soft) || error != std::errc{} ||
        *end != '\0') {
      return bad_parameter("Error in hard, soft or soft_seconds setting in buffer limit configuration.");
    }
    const std::string keys(of->second);
    if (keys.empty()) continue;
    out.emplace_back(keys + "hard_bytes", std::to_string(hard));
    out.emplace_back(keys + "soft_bytes", std::to_string(soft));
    out.emplace_back(keys + "soft_time", std::to_string(std::max<uint64_t>(seconds, 1)) + "s");
  }
  return out;
}

std::string limit_text(uint64_t hard, uint64_t soft, Duration soft_time) {
  return std::to_string(hard) + " " + std::to_string(soft) + " " + std::to_string(soft_time / kSecond);
}

// Redis' parameters that no key of Cairn stands for. CONFIG GET shows these values, whatever was set.
struct FixedGroup {
  std::string_view refusal;     // of any other value; empty: it is taken and has no effect
  std::string_view parameters;  // name=value, separated by commas
};
constexpr std::string_view kImmutable = "can't set immutable config";
constexpr FixedGroup kFixedGroups[] = {
    // They tune what Cairn does not have, or they allow less safety than it always gives.
    {"",
     "acllog-max-len=128,active-defrag-cycle-max=25,active-defrag-cycle-min=1,active-defrag-ignore-bytes=104857600,"
     "active-defrag-max-scan-fields=1000,active-defrag-threshold-lower=10,active-defrag-threshold-upper=100,"
     "active-expire-effort=1,activedefrag=no,activerehashing=yes,aof-disable-auto-gc=no,aof-load-truncated=yes,"
     "aof-rewrite-incremental-fsync=yes,aof-timestamp-enabled=no,aof-use-rdb-preamble=yes,appendfsync=always,"
     "appendonly=yes,auto-aof-rewrite-min-size=67108864,auto-aof-rewrite-percentage=100,crash-log-enabled=yes,"
     "crash-memcheck-enabled=yes,dynamic-hz=yes,hash-max-listpack-entries=512,hash-max-listpack-value=64,"
     "hash-max-ziplist-entries=512,hash-max-ziplist-value=64,hll-sparse-max-bytes=3000,hz=10,ignore-warnings=,"
     "jemalloc-bg-thread=yes,lazyfree-lazy-eviction=no,lazyfree-lazy-expire=no,lazyfree-lazy-server-del=no,"
     "lazyfree-lazy-user-del=no,lazyfree-lazy-user-flush=no,lfu-decay-time=1,lfu-log-factor=10,"
     "list-compress-depth=0,list-max-listpack-size=-2,list-max-ziplist-size=-2,maxmemory-eviction-tenacity=10,"
     "maxmemory-samples=5,no-appendfsync-on-rewrite=no,rdb-del-sync-files=no,rdb-save-incremental-fsync=yes,"
     "rdbcompression=yes,sanitize-dump-payload=yes,set-max-intset-entries=512,"
     "set-max-listpack-entries=128,set-max-listpack-value=64,max-new-connections-per-cycle=10,"
     "max-new-tls-connections-per-cycle=1,stop-writes-on-bgsave-error=yes,"
     "stream-node-max-bytes=4096,stream-node-max-entries=100,zset-max-listpack-entries=128,"
     "zset-max-listpack-value=64,zset-max-ziplist-entries=128,zset-max-ziplist-value=64"},
    // A connection answers these two for the keyspace that it has selected, once the node has loaded.
    {"it is a setting of each keyspace; see `cairnd keyspace set`", "maxmemory=0,maxmemory-policy=noeviction"},
    {"each connection has its own limits; see client-output-buffer-limit and client-query-buffer-limit",
     "maxmemory-clients=0"},
    {"Cairn writes no RDB file; every acknowledged write is on disk already", "save="},
    {"a long script is named in the log after 5 s and ended after 60 s; other clients never get BUSY because of it",
     "busy-reply-threshold=5000,lua-time-limit=5000"},
    {"SORT with ALPHA and scripts compare bytes", "locale-collate="},
    {"the log level decides what is logged; see loglevel", "hide-user-data-from-log=no"},
    {"a string has at most 32 MiB", "proto-max-bulk-len=33554432"},
    {"a new user has no channels; give it `&*`", "acl-pubsub-default=resetchannels"},
    {"INFO latencystats has these three percentiles; LATENCY HISTOGRAM tells more",
     "latency-tracking-info-percentiles=50 99 99.9"},
    {"a write always needs a majority of its range; WAIT asks for more replicas",
     "min-replicas-max-lag=10,min-replicas-to-write=0,min-slaves-max-lag=10,min-slaves-to-write=0"},
    {"Cairn replicates each range independently; no node is a master or replica of another",
     "masterauth=,masteruser=,propagation-error-behavior=ignore,repl-backlog-size=1048576,repl-backlog-ttl=3600,"
     "repl-disable-tcp-nodelay=no,repl-diskless-load=disabled,repl-diskless-sync=yes,repl-diskless-sync-delay=5,"
     "repl-diskless-sync-max-replicas=0,repl-ping-replica-period=10,repl-ping-slave-period=10,repl-timeout=60,"
     "replica-announce-ip=,replica-announce-port=0,replica-announced=yes,replica-ignore-disk-write-errors=no,"
     "replica-ignore-maxmemory=yes,replica-lazy-flush=no,replica-priority=100,replica-read-only=yes,"
     "replica-serve-stale-data=yes,replicaof=,slave-announce-ip=,slave-announce-port=0,slave-ignore-maxmemory=yes,"
     "slave-lazy-flush=no,slave-priority=100,slave-read-only=yes,slave-serve-stale-data=yes,slaveof="},
    {"client.advertise and peer.advertise name the addresses of a node; change the file and restart",
     "bind-source-addr=,cluster-announce-bus-port=0,cluster-announce-hostname=,cluster-announce-ip=,"
     "cluster-announce-human-nodename=,"
     "cluster-announce-port=0,cluster-announce-tls-port=0,cluster-preferred-endpoint-type=ip"},
    {"every range elects its own leader, and serves while a majority of its replicas runs",
     "cluster-allow-pubsubshard-when-down=no,cluster-allow-reads-when-down=no,cluster-allow-replica-migration=no,"
     "cluster-link-sendbuf-limit=0,cluster-migration-barrier=1,cluster-node-timeout=15000,"
     "cluster-replica-no-failover=no,cluster-replica-validity-factor=10,cluster-require-full-coverage=no,"
     "cluster-slave-no-failover=no,cluster-slave-validity-factor=10"},
    {"Cairn's own keys set TLS up: client.tls_listen, client.tls_auth, peer.tls and tls.*",
     "tls-auth-clients=yes,tls-ca-cert-dir=,tls-ca-cert-file=,tls-cert-file=,tls-ciphers=,tls-ciphersuites=,"
     "tls-client-cert-file=,tls-client-key-file=,tls-client-key-file-pass=,tls-cluster=no,tls-dh-params-file=,"
     "tls-key-file=,tls-key-file-pass=,tls-port=0,tls-prefer-server-ciphers=no,tls-protocols=,tls-replication=no,"
     "tls-session-cache-size=20480,tls-session-cache-timeout=300,tls-session-caching=yes"},
    {"SIGTERM hands leadership to other nodes and ends the process within 5 s",
     "shutdown-on-sigint=default,shutdown-on-sigterm=default,shutdown-timeout=5"},
    {"Cairn leaves this to the service manager that starts it",
     "oom-score-adj=no,oom-score-adj-values=0 200 800,proc-title-template="},
    {"the table of tracked keys has a fixed bound", "tracking-table-max-keys=1000000"},
    {kImmutable,
     "aof-rewrite-cpulist=,bgsave-cpulist=,bio-cpulist=,server-cpulist=,"
     "aclfile=,always-show-logo=no,aof_rewrite_cpulist=,appenddirname=,appendfilename=,bgsave_cpulist=,bio_cpulist=,"
     "cluster-config-file=,cluster-port=0,daemonize=no,databases=1,dbfilename=,disable-thp=no,"
     "enable-debug-command=no,enable-module-command=no,enable-protected-configs=no,io-threads=1,"
     "io-threads-do-reads=no,pidfile=,rdbchecksum=yes,server_cpulist=,set-proc-title=no,socket-mark-id=0,"
     "supervised=no,syslog-enabled=no,syslog-facility=local0,syslog-ident=,tcp-backlog=511,unixsocket=,"
     "unixsocketperm=0"},
};

// Calls `visit(name, value, refusal)`.
template <class Visit>
void for_each_fixed(Visit visit) {
  for (const FixedGroup& group : kFixedGroups) {
    for (const auto part : std::views::split(group.parameters, ',')) {
      const std::string_view pair(part.begin(), part.end());
      visit(pair.substr(0, pair.find('=')), pair.substr(pair.find('=') + 1), group.refusal);
    }
  }
}

// A value without effect is still of the kind of the one that is shown.
Result<Pairs> take_without_effect(std::string_view name, std::string_view shown, const std::string& value) {
  const auto is_number = [](std::string_view text) {
    uint64_t number = 0;
    return parse_memory(text.substr(text.starts_with('-') ? 1 : 0), number);
  };
  if (name == "appendfsync") {
    if (value == "always" || value == "everysec" || value == "no") return Pairs{};
    return bad_parameter("argument(s) must be one of the following: everysec, always, no");
  }
  if (name == "sanitize-dump-payload" && value == "clients") return Pairs{};
  if ((shown == "yes" || shown == "no") && value != "yes" && value != "no")
    return bad_parameter("argument must be 'yes' or 'no'");
  if (is_number(shown) && !is_number(value)) return bad_parameter("argument couldn't be parsed into an integer");
  return Pairs{};
}

Result<Pairs> set_fixed(std::string_view name, std::string_view shown, const std::string& value) {
  std::string_view refusal = kImmutable;
  for_each_fixed([&](std::string_view fixed, std::string_view, std::string_view why) {
    if (fixed == name) refusal = why;
  });
  const std::string word = ascii_lower(value);
  if (refusal.empty()) return take_without_effect(name, shown, word);
  uint64_t bytes = 0;
  if (value == shown || word == shown || (parse_memory(value, bytes) && std::to_string(bytes) == shown)) return Pairs{};
  return bad_parameter(std::string(refusal));
}

}  // namespace

std::map<std::string, std::string> redis_parameters(const NodeConfig& config) {
  std::map<std::string, std::string> out = default_config_parameters();
  for (const RedisParameter& parameter : kParameters) out[std::string(parameter.name)] = value_of(config, parameter);
  for_each_fixed(
      [&](std::string_view name, std::string_view value, std::string_view) { out[std::string(name)] = value; });
  const auto& normal = config.connections;
  const auto& pubsub = config.sessions;
  out[std::string(kOutputLimit)] =
      "normal " + limit_text(normal.output_hard, normal.output_soft, normal.output_soft_time) + " slave 0 0 0 pubsub " +
      limit_text(pubsub.listener_output_hard, pubsub.listener_output_soft, pubsub.listener_output_soft_time);
  const bool whole = config.node.whole;
  out["cluster-enabled"] = whole ? "no" : "yes";
  out["dir"] = config.data_dir;
  const auto port = [](const std::string& listen) {
    return listen == "off" ? "0" : listen.substr(listen.rfind(':') + 1);
  };
  out["port"] = port(config.client_listen);
  out["bind"] = config.first_client_listen().substr(0, config.first_client_listen().rfind(':'));
  out["tls-port"] = port(config.client_tls_listen);
  out["tls-cluster"] = out["tls-replication"] = config.tls.peer_step >= config::PeerTls::kDial ? "yes" : "no";
  if (config.has_tls_port()) {
    const config::TlsFiles files = tls_files_of(config.tls, TlsUse::kClient);
    const config::TlsAuth auth = config.tls.client_auth;
    out["tls-auth-clients"] = auth == config::TlsAuth::kNo         ? "no"
                              : auth == config::TlsAuth::kOptional ? "optional"
                                                                   : "yes";
    out["tls-cert-file"] = files.cert;
    out["tls-key-file"] = files.key;
    out["tls-ca-cert-file"] = files.ca;
  }
  out["protected-mode"] = config.insecure ? "no" : "yes";
  out["logfile"] = config.log_file;
  out["io-threads"] = std::to_string(1 + config.runtime.socket_threads);  // Redis counts its main thread too.
  return out;
}

Result<Pairs> changes_of(const NodeConfig& config, std::string_view name, const std::string& value) {
  if (name == kOutputLimit) return output_limit(value);
  for (const RedisParameter& parameter : kParameters) {
    if (parameter.name != name) continue;
    const std::string key(parameter.key);
    switch (parameter.form) {
      case Form::kPassword: return Pairs{{key, value}};
      case Form::kYesNo:
        if (!equals_ignoring_case(value, "YES") && !equals_ignoring_case(value, "NO")) {
          return bad_parameter("argument must be 'yes' or 'no'");
        }
        return Pairs{{key, equals_ignoring_case(value, "YES") ? "true" : "false"}};
      case Form::kLogLevel:
        for (const auto& [redis, ours] : kLogLevels) {
          if (redis == value) return Pairs{{key, std::string(ours)}};
        }
        return bad_parameter("argument(s) must be one of the following: debug, verbose, notice, warning");
      default: {
        auto number = number_for(*config::find_key(parameter.key), parameter, value);
        if (!number) return number.error();
        return Pairs{{key, std::move(*number)}};
      }
    }
  }
  const auto all = redis_parameters(config);
  const auto fixed = all.find(std::string(name));
  if (fixed == all.end()) return Error{ErrorCode::kNotFound, "no such parameter"};
  return set_fixed(name, fixed->second, value);
}

}  // namespace cairn::server
