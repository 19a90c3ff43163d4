// The configuration keys, one row each: name, kind, what is allowed, what for, where it is kept, bounds.
#include <algorithm>

#include "config/node_config.h"

namespace cairn::config {
namespace {

using enum KeyScope;
constexpr bool kSeveral = true;

using C = NodeConfig;
#define TEXT(member) \
  [](C& c, std::string v) { c.member = std::move(v); }, nullptr, [](const C& c) { return c.member; }, nullptr
#define NUMBER(member) \
  nullptr, [](C& c, uint64_t v) { c.member = v; }, nullptr, [](const C& c) { return static_cast<uint64_t>(c.member); }
// The text is one of the key's choices before it is parsed.
#define CHOICE(member, parse, name)                                                                                  \
  [](C& c, std::string v) { c.member = parse(v); }, nullptr, [](const C& c) { return std::string(name(c.member)); }, \
      nullptr
// An enum whose values are in the order of `names`.
#define NAMED(member, names)                                                                 \
  [](C& c, std::string v) {                                                                  \
    c.member = static_cast<decltype(c.member)>(std::ranges::find(names, v) - names.begin()); \
  },                                                                                         \
      nullptr, [](const C& c) { return std::string(names[static_cast<size_t>(c.member)]); }, nullptr
#define PATH(member) TEXT(member), 0, 0, kNodeByFile

constexpr std::array<std::string_view, 3> kAdminTlsNames = {"off", "accept", "require"};
constexpr std::array<std::string_view, 3> kTlsAuthNames = {"no", "optional", "required"};
constexpr std::array<std::string_view, 2> kTlsUserNames = {"off", "cn"};
constexpr std::array<std::string_view, 2> kClientModeNames = {"auto", "standalone"};
constexpr std::array<std::string_view, 2> kSentinelMasterNames = {"shared", "self"};

constexpr std::string_view kRedirectNames[] = {"auto", "always", "never"};  // in the order of RedirectMode
RedirectMode parse_redirect(std::string_view name) {
  return static_cast<RedirectMode>(std::ranges::find(kRedirectNames, name) - kRedirectNames);
}
std::string_view redirect_name(RedirectMode mode) { return kRedirectNames[static_cast<size_t>(mode)]; }
bool parse_whole(std::string_view sharding) { return sharding == "whole"; }
std::string_view sharding_name(bool whole) { return whole ? "whole" : "hash"; }

bool parse_parts(std::string_view way) { return way == "parts"; }
std::string_view cross_range_name(bool parts) { return parts ? "parts" : "atomic"; }

constexpr Duration kSlowlogOff = 24 * 3600 * kSecond;
void set_slowlog_time(C& c, Duration time) { c.sessions.slowlog_slower_than = time == kSlowlogOff ? kNever : time; }
Duration slowlog_time(const C& c) { return std::min<Duration>(c.sessions.slowlog_slower_than, kSlowlogOff); }

// Only the sizes that decide what is merged are scaled. The tables of stcs, ics and twcs keep their sizes.
void set_compaction_scale(C& c, uint64_t scale) {
  const storage::CompactionOptions usual;
  storage::CompactionOptions& scaled = c.node.store.compaction;
  scaled.lcs.table_bytes_max = usual.lcs.table_bytes_max / scale;
  scaled.lcs.base_bytes = usual.lcs.base_bytes / scale;
  scaled.stcs.min_run_bytes = usual.stcs.min_run_bytes / scale;
  scaled.ics.min_run_bytes = usual.ics.min_run_bytes / scale;
}
uint64_t compaction_scale(const C& c) {
  return storage::LeveledOptions().base_bytes / c.node.store.compaction.lcs.base_bytes;
}

constexpr KeySpec kKeys[] = {
    {"acl.max_staleness", KeyKind::kDuration, "[0, 1000h]",
     "how long a node admits its last known users while the system range is unreachable; 0: no limit",
     NUMBER(sessions.users_staleness_max), 0, 1000 * 3600 * kSecond, kCluster},
    {"admin.advertise", KeyKind::kAddress, "HOST:PORT",
     "admin address other nodes and people use; default: admin.listen", TEXT(admin_advertise)},
    {"admin.hosts", KeyKind::kText, "names",
     "names by which the admin API is reached, in addition to localhost, addresses and the hosts of admin.advertise "
     "and client.internal_advertise",
     TEXT(admin_hosts), 0, 0, kNodeAtStart, kSeveral},
    {"admin.listen", KeyKind::kAddress, "HOST:PORT", "where the admin HTTP API listens", TEXT(admin_listen)},
    {"admin.tls", KeyKind::kChoice, "off | accept | require",
     "HTTPS on the admin port; accept: in addition to HTTP; require: only /livez and /readyz answer HTTP too",
     NAMED(tls.admin_mode, kAdminTlsNames), 0, 0, kNodeLive},
    {"admin.tls_ca_file", KeyKind::kText, "a file", "overrides tls.ca_file for the admin API", PATH(tls.admin.ca)},
    {"admin.tls_cert_file", KeyKind::kText, "a file", "overrides tls.cert_file for the admin API",
     PATH(tls.admin.cert)},
    {"admin.tls_key_file", KeyKind::kText, "a file", "overrides tls.key_file for the admin API", PATH(tls.admin.key)},
    {"admin.tls_user", KeyKind::kChoice, "off | cn",
     "cn: a client certificate logs in to the admin API as the user in its common name; off: only passwords and tokens "
     "do",
     NAMED(tls.admin_user_is_cn, kTlsUserNames), 0, 0, kNodeLive},
    {"admin.token", KeyKind::kSecret, "16 characters or more",
     "bearer token of an admin; with it, all of the admin API but /, /livez and /readyz needs a login",
     TEXT(admin_token)},
    {"audit.file", KeyKind::kText, "a file",
     "file that receives a JSON line for each login, denial and change; SIGHUP reopens it", TEXT(audit_file)},
    {"backup.bytes_per_second", KeyKind::kBytes, "[0, 64GiB]",
     "highest rate at which this node writes to a backup store; 0: no limit", NUMBER(backup.bytes_per_second), 0,
     64ull << 30, kCluster},
    {"backup.ca_file", KeyKind::kText, "a file", "CA certificates to trust for S3, besides the system's",
     PATH(backup.ca_file)},
    {"backup.credentials_file", KeyKind::kText, "a file", "file with the access keys and regions for S3",
     PATH(backup.credentials_file)},
    {"backup.expire_after", KeyKind::kDuration, "[0, 87600h]",
     "age at which a lifecycle rule deletes objects from the stores; 0: only the rules that S3 reports",
     NUMBER(backup.expire_after), 0, 87600ull * 3600 * kSecond, kCluster},
    {"backup.key_file", KeyKind::kText, "a file", "file with the key that encrypts backups, as 64 hexadecimal digits",
     PATH(backup.key_file)},
    {"backup.stores", KeyKind::kText, "NAME=PLACE ...",
     "where backups are kept: a directory that all nodes share, or the URL of an S3 bucket", TEXT(backup.stores), 0, 0,
     kNodeByFile, kSeveral},
    {"client.advertise", KeyKind::kAddress, "HOST:PORT", "where clients reach this node; default: client.listen",
     TEXT(client_advertise)},
    {"client.close_if_indeterminate", KeyKind::kBool, "true | false",
     "closes the connection instead of replying INDETERMINATE, as a failing Redis server would",
     NUMBER(sessions.close_if_indeterminate), 0, 1, kCluster},
    {"client.cluster_advertise", KeyKind::kAddress, "HOST:PORT",
     "where cluster clients reach the cluster port; default: that port at the host of client.advertise",
     TEXT(client_cluster_advertise)},
    {"client.cluster_listen", KeyKind::kText, "auto, off or HOST:PORT",
     "the cluster port, which the slot map names; auto: 3000 above client.listen, in a new cluster without NAT",
     TEXT(client_cluster_listen)},
    {"client.idle_timeout", KeyKind::kDuration, "[0, 1000h]",
     "idle time after which a client is disconnected; 0: never", NUMBER(connections.idle_timeout), 0,
     1000 * 3600 * kSecond, kCluster},
    {"client.internal_advertise", KeyKind::kAddress, "HOST:PORT",
     "where internal clients reach this node; default: client.internal_listen", TEXT(internal.advertise)},
    {"client.internal_cluster_listen", KeyKind::kAddress, "off or HOST:PORT",
     "the cluster port for internal clients, who reach it at the host of client.internal_advertise",
     TEXT(internal.cluster_listen)},
    {"client.internal_listen", KeyKind::kAddress, "off or HOST:PORT",
     "a second client port, whose clients are sent to the internal addresses of the nodes, as in a container network",
     TEXT(internal.listen)},
    {"client.listen", KeyKind::kAddress, "off or HOST:PORT", "where Redis clients connect without TLS",
     TEXT(client_listen)},
    {"client.login_timeout", KeyKind::kDuration, "[0, 1h]",
     "time in which a client must authenticate, with requirepass; 0: no limit", NUMBER(connections.login_timeout), 0,
     3600 * kSecond, kCluster},
    {"client.max", KeyKind::kCount, "[1, 1000000]", "client connections; more are refused with an error",
     NUMBER(connections.clients_max), 1, 1'000'000, kCluster},
    {"client.mode", KeyKind::kChoice, "auto | standalone",
     "standalone: the client port looks like a single Redis, and cluster clients connect to the cluster port",
     NAMED(sessions.mode, kClientModeNames), 0, 0, kCluster},
    {"client.output_hard_bytes", KeyKind::kBytes, "[0, 64GiB]",
     "a client with more unsent replies is disconnected; 0: no limit", NUMBER(connections.output_hard), 0, 64ull << 30,
     kCluster},
    {"client.output_soft_bytes", KeyKind::kBytes, "[0, 64GiB]",
     "like client.output_hard_bytes, if exceeded for client.output_soft_time while the client read less than this",
     NUMBER(connections.output_soft), 0, 64ull << 30, kCluster},
    {"client.output_soft_time", KeyKind::kDuration, "[1s, 1h]", "see client.output_soft_bytes",
     NUMBER(connections.output_soft_time), kSecond, 3600 * kSecond, kCluster},
    {"client.pubsub_hard_bytes", KeyKind::kBytes, "[0, 64GiB]",
     "a subscriber or monitor with more unsent messages is disconnected; 0: no limit",
     NUMBER(sessions.listener_output_hard), 0, 64ull << 30, kCluster},
    {"client.pubsub_soft_bytes", KeyKind::kBytes, "[0, 64GiB]",
     "like client.output_soft_bytes, for subscribers and monitors", NUMBER(sessions.listener_output_soft), 0,
     64ull << 30, kCluster},
    {"client.pubsub_soft_time", KeyKind::kDuration, "[1s, 1h]", "see client.pubsub_soft_bytes",
     NUMBER(sessions.listener_output_soft_time), kSecond, 3600 * kSecond, kCluster},
    {"client.query_buffer_bytes", KeyKind::kBytes, "[1MiB, 4GiB]",
     "a client whose incomplete command exceeds this size is disconnected", NUMBER(sessions.query_buffer_max), 1u << 20,
     4ull << 30, kCluster},
    {"client.sentinel_listen", KeyKind::kAddress, "off or HOST:PORT",
     "a port that answers only as a sentinel; must have the same offset from the client port on every node",
     TEXT(client_sentinel_listen)},
    {"client.tcp_keepalive", KeyKind::kDuration, "[0, 24h]",
     "idle time after which a client's host is probed, for connections made from then on; 0: never",
     NUMBER(connections.keepalive), 0, 24 * 3600 * kSecond, kCluster},
    {"client.tls_advertise", KeyKind::kAddress, "HOST:PORT",
     "where clients reach the TLS port, by a name that the certificate has; default: client.tls_listen",
     TEXT(client_tls_advertise)},
    {"client.tls_auth", KeyKind::kChoice, "no | optional | required",
     "whether clients present a certificate signed by a CA in tls.ca_file", NAMED(tls.client_auth, kTlsAuthNames), 0, 0,
     kNodeLive},
    {"client.tls_ca_file", KeyKind::kText, "a file", "overrides tls.ca_file for clients", PATH(tls.client.ca)},
    {"client.tls_cert_file", KeyKind::kText, "a file", "overrides tls.cert_file for clients", PATH(tls.client.cert)},
    {"client.tls_key_file", KeyKind::kText, "a file", "overrides tls.key_file for clients", PATH(tls.client.key)},
    {"client.tls_listen", KeyKind::kAddress, "off or HOST:PORT", "where Redis clients connect with TLS",
     TEXT(client_tls_listen)},
    {"client.tls_user", KeyKind::kChoice, "off | cn",
     "cn: a client's certificate logs it in as the user in its common name",
     NAMED(tls.client_user_is_cn, kTlsUserNames), 0, 0, kNodeLive},
    {"cluster.balance", KeyKind::kBool, "true | false",
     "splits, merges and rebalances ranges automatically; lost replicas are always replaced", NUMBER(node.balance), 0,
     1, kCluster},
    {"cluster.cross_range", KeyKind::kChoice, "atomic | parts",
     "keys of several slots in one command; parts: MGET and DEL are not atomic, and other commands get CROSSSLOT",
     CHOICE(sessions.cross_range_parts, parse_parts, cross_range_name), 0, 0, kCluster},
    {"cluster.follow_clients", KeyKind::kBool, "true | false",
     "moves leaders to the node or zone of most clients, and gathers them if many commands span ranges",
     NUMBER(node.follow_clients), 0, 1, kCluster},
    {"cluster.follow_clients_time", KeyKind::kDuration, "[4s, 24h]",
     "how long most commands must come through one node or zone before the leader follows",
     NUMBER(node.follow_clients_time), 4 * kSecond, 24 * 3600 * kSecond, kCluster},
    {"cluster.follower_reads", KeyKind::kChoice, "linearizable | bounded",
     "what followers answer to connections that sent READONLY; bounded: at most cluster.follower_staleness old",
     TEXT(followers.reads), 0, 0, kCluster},
    {"cluster.follower_staleness", KeyKind::kDuration, "[1ms, 1h]",
     "with bounded: how long a follower serves reads after it last heard from its leader", NUMBER(followers.staleness),
     kMillisecond, 3600 * kSecond, kCluster},
    {"cluster.lease_reads", KeyKind::kBool, "true | false",
     "lets a leader answer reads without a quorum; this saves a round trip, but a paused machine can return stale "
     "values",
     NUMBER(node.failures.lease_reads), 0, 1, kCluster},
    {"cluster.machine", KeyKind::kText, "a name of at most 255 bytes",
     "machine that this node shares with others; the replicas of a range go to different ones", TEXT(node.machine)},
    {"cluster.moves_per_node", KeyKind::kCount, "[1, 64]",
     "replicas of one keyspace's ranges that the planner moves to and from a node at once", NUMBER(node.moves.per_node),
     1, 64, kCluster},
    {"cluster.primary_zone", KeyKind::kText, "ZONE,...",
     "zone that leads the ranges, and with two zones holds their majorities; further ones lead while it cannot; only "
     "`cairnd config set` sets it, and no file",
     TEXT(primary_zone), 0, 0, kCluster},
    {"cluster.probation_time", KeyKind::kDuration, "[1s, 10m]",
     "how long a node leads no range after slow or broken links or repeated absences; each relapse doubles it",
     NUMBER(node.failures.probation_time), kSecond, 600 * kSecond, kCluster},
    {"cluster.ranges", KeyKind::kCount, "[1, 16384]",
     "initial number of ranges in the default keyspace, and its minimum if this key is set; used once, when the "
     "cluster is created",
     NUMBER(node.ranges), 1, 16384},
    {"cluster.rebalancing", KeyKind::kChoice, "fixed | dynamic | proportional",
     "how the ranges of the default keyspace follow data and nodes; used once, when the cluster is created",
     CHOICE(node.rebalancing, *sharding::parse_rebalancing, sharding::to_string)},
    {"cluster.redirect", KeyKind::kChoice, "auto | always | never",
     "which clients get MOVED; auto: those of the cluster port, and those that asked for the slot map",
     CHOICE(node.redirect, parse_redirect, redirect_name), 0, 0, kCluster},
    {"cluster.replace_after", KeyKind::kDuration, "[1s, 8760h]",
     "how long a node may be unreachable before its replicas are rebuilt on other nodes", NUMBER(node.replace_after),
     kSecond, 8760 * 3600 * kSecond, kCluster},
    {"cluster.replication_factor", KeyKind::kCount, "[1, 7]",
     "replicas of a range, limited by the number of nodes; used once, when the cluster is created",
     NUMBER(node.replication_factor), 1, 7},
    {"cluster.sentinel_master", KeyKind::kChoice, "shared | self",
     "shared: all nodes name the same master to Sentinel clients; self: a healthy node names itself",
     NAMED(sessions.sentinel_master, kSentinelMasterNames), 0, 0, kCluster},
    {"cluster.sentinel_names", KeyKind::kText, "names, at most 1024 bytes",
     "master names for Sentinel clients; if empty, mymaster works but SENTINEL MASTERS fails",
     TEXT(sessions.sentinel_names), 0, 0, kCluster, kSeveral},
    {"cluster.settle_time", KeyKind::kDuration, "[0, 8760h]",
     "time after a placement decision during which a small range is not merged and an operator's change is not undone",
     NUMBER(node.settle_time), 0, 8760 * 3600 * kSecond, kCluster},
    {"cluster.sharding", KeyKind::kChoice, "hash | whole",
     "whole: one range that never splits, as a standalone server; used once, when the cluster is created",
     CHOICE(node.whole, parse_whole, sharding_name)},
    {"cluster.snapshot_bytes_per_second", KeyKind::kBytes, "[0, 64GiB]",
     "highest rate at which a node sends range snapshots; 0: no limit", NUMBER(node.snapshot_bytes_per_second), 0,
     64ull << 30, kCluster},
    {"cluster.snapshots_at_once", KeyKind::kCount, "[1, 64]", "range snapshots that a node sends at once",
     NUMBER(node.moves.snapshots_at_once), 1, 64, kCluster},
    {"cluster.split_bytes", KeyKind::kBytes, "[1MiB, 1TiB]",
     "size above which a range splits, with the policy dynamic; eight times that while commands cross slots",
     NUMBER(node.split_bytes), 1u << 20, 1ull << 40, kCluster},
    {"cluster.split_load", KeyKind::kCount, "[10, 100000000]",
     "commands per second above which a range splits, with the policy dynamic", NUMBER(node.split_load), 10,
     100'000'000, kCluster},
    {"cluster.split_load_time", KeyKind::kDuration, "[1s, 24h]", "how long a range must be above cluster.split_load",
     NUMBER(node.split_load_time), kSecond, 24 * 3600 * kSecond, kCluster},
    {"cluster.upgrade_delay", KeyKind::kDuration, "[0, 8760h]",
     "how long all nodes run a new version before the cluster uses its new formats", NUMBER(node.upgrade_delay), 0,
     8760 * 3600 * kSecond, kCluster},
    {"cluster.wait_for_leader", KeyKind::kDuration, "[0, 1h]",
     "how long a command that was certainly not applied waits for a leader", NUMBER(node.wait_for_leader), 0,
     3600 * kSecond, kCluster},
    {"cluster.wait_for_outcome", KeyKind::kDuration, "[0, 2m]",
     "how long a write that may have been applied waits for its outcome", NUMBER(node.failures.wait_for_outcome), 0,
     120 * kSecond, kCluster},
    {"cluster.zone", KeyKind::kText, "a name",
     "rack or data center of this node; the replicas of a range go to different ones", TEXT(node.zone)},
    {"data_dir", KeyKind::kText, "a directory", "where this node keeps its data; required", TEXT(data_dir)},
    {"disk.budget", KeyKind::kText, "auto, 1% to 100%, or [64MiB, 1024TiB]",
     "disk space of all files in data_dir; auto: the whole file system", TEXT(node.disk_budget)},
    {"insecure", KeyKind::kBool, "true | false", "allows a binding beyond loopback without requirepass and peer.secret",
     NUMBER(insecure), 0, 1},
    {"latency.threshold", KeyKind::kDuration, "[0, 1h]",
     "duration at which the latency monitor records a command (LATENCY LATEST); 0: off",
     NUMBER(sessions.latency_threshold), 0, 3600 * kSecond, kCluster},
    {"latency.tracking", KeyKind::kBool, "true | false",
     "keeps command latency histograms (LATENCY HISTOGRAM, INFO latencystats)", NUMBER(sessions.latency_tracking), 0, 1,
     kCluster},
    {"limits.command_bytes", KeyKind::kBytes, "[64KiB, 64MiB]",
     "largest command; a larger one is answered with an error", NUMBER(limits.command_bytes), 64u << 10, 64u << 20,
     kCluster},
    {"limits.value_max", KeyKind::kBytes, "[64KiB, 32MiB]",
     "largest argument of a command, so largest value; a larger one is answered with an error",
     NUMBER(limits.value_max), 64u << 10, 32u << 20, kCluster},
    {"log.file", KeyKind::kText, "a file", "where log lines go; default: standard error", TEXT(log_file)},
    {"log.level", KeyKind::kChoice, "debug | info | warn | error", "least severe log line that is written",
     TEXT(log_level), 0, 0, kCluster},
    {"log.writer", KeyKind::kChoice, "uring | inline | thread",
     "who writes the log to disk: the kernel (io_uring; inline where that is forbidden), the range loop itself, or a "
     "thread",
     TEXT(log_writer)},
    {"memory.budget", KeyKind::kText, "auto, 1% to 100%, or [64MiB, 64TiB]",
     "memory of the whole process; auto: a quarter of the machine, or three quarters of a control group's limit",
     TEXT(node.memory_budget)},
    {"node.name", KeyKind::kText, "at most 100 letters, digits, dots, hyphens and underscores",
     "shown next to the node's number, and accepted in its place; default: the host name", TEXT(node_name)},
    {"peer.advertise", KeyKind::kAddress, "HOST:PORT", "peer address other nodes use; default: peer.listen",
     TEXT(peer_advertise)},
    {"peer.listen", KeyKind::kAddress, "HOST:PORT", "where other nodes connect", TEXT(peer_listen)},
    {"peer.secret", KeyKind::kSecret, "text",
     "shared by all nodes; connections without it are refused; default: generated, and required once clients need a "
     "password",
     TEXT(peer_secret), 0, 0, kNodeLive},
    {"peer.secret_second", KeyKind::kSecret, "text", "a second value that is accepted while peer.secret is rotated",
     TEXT(peer_secret_second), 0, 0, kNodeLive},
    {"peer.tls", KeyKind::kChoice, "off | accept | dial | require",
     "TLS between nodes; a running cluster takes these steps one after the other", NAMED(tls.peer_step, kPeerTlsNames),
     0, 0, kNodeLive},
    {"peer.tls_ca_file", KeyKind::kText, "a file", "overrides tls.ca_file for other nodes", PATH(tls.peer.ca)},
    {"peer.tls_cert_file", KeyKind::kText, "a file", "overrides tls.cert_file for other nodes", PATH(tls.peer.cert)},
    {"peer.tls_key_file", KeyKind::kText, "a file", "overrides tls.key_file for other nodes", PATH(tls.peer.key)},
    {"peer.tls_names", KeyKind::kText, "names",
     "subject alternative names that identify a node certificate, in addition to cairn-node", TEXT(tls.peer_names), 0,
     0, kNodeByFile, kSeveral},
    {"requirepass", KeyKind::kSecret, "text",
     "password of Redis clients (AUTH), until a request sets one for the cluster", TEXT(node.requirepass), 0, 0,
     kNodeLive},
    {"requirepass_second", KeyKind::kSecret, "text", "a second value that is accepted while requirepass is rotated",
     TEXT(sessions.second_password), 0, 0, kNodeLive},
    {"runtime.background_headroom_percent", KeyKind::kCount, "[0, 90]",
     "share of the CPUs that compactions leave idle while commands are served", NUMBER(runtime.background_headroom), 0,
     90},
    {"runtime.background_threads", KeyKind::kCount, "[1, 64]", "threads for flushes, compactions and row fetches",
     NUMBER(runtime.background_threads), 1, 64},
    {"runtime.polled_reads", KeyKind::kBool, "true | false",
     "lets an idle CPU poll for blocks while lookups often read the page cache", NUMBER(runtime.polled_reads), 0, 1},
    {"runtime.processors", KeyKind::kCount, "[0, 4096]",
     "number of CPUs that this node assumes it has on a shared machine; 0: all available", NUMBER(runtime.processors),
     0, 4096},
    {"runtime.socket_threads", KeyKind::kCount, "[0, 64]",
     "threads that read, write and encrypt for clients; 0: the range loop does that", NUMBER(runtime.socket_threads), 0,
     64},
    {"runtime.spin", KeyKind::kDuration, "[0, 1ms]", "how long an idle event loop looks for work before it blocks",
     NUMBER(runtime.spin), 0, kMillisecond, kNodeLive},
    {"slowlog.max_len", KeyKind::kCount, "[0, 100000]", "commands that the slow log keeps (SLOWLOG GET)",
     NUMBER(sessions.slowlog_max_len), 0, 100'000, kCluster},
    {"slowlog.slower_than", KeyKind::kDuration, "[0, 24h]",
     "duration at which a command enters the slow log, excluding the wait for its commit; 24h: off", nullptr,
     set_slowlog_time, nullptr, slowlog_time, 0, kSlowlogOff, kCluster},
    {"storage.block_cache_bytes", KeyKind::kBytes, "[0, 1TiB]",
     "memory for blocks read from SSTables; 0: what memory.budget leaves", NUMBER(fixed_cache_bytes), 0, 1ull << 40},
    {"storage.compaction_scale", KeyKind::kCount, "[1, 4096]",
     "for demonstrations: the strategies merge as they would with this many times the data; lcs gets smaller tables",
     nullptr, set_compaction_scale, nullptr, compaction_scale, 1, 4096},
    {"storage.compaction_strategy", KeyKind::kChoice, "stcs | lcs | twcs | ics",
     "how sorted runs are merged: size-tiered, leveled, by time windows, incremental",
     CHOICE(node.store.strategy, *storage::parse_strategy_kind, storage::to_string), 0, 0, kCluster},
    {"storage.compression", KeyKind::kChoice, "none | lz4 | zstd",
     "SSTable compression; zstd: applies to the oldest run of each range, with LZ4 above it",
     CHOICE(node.store.compression, *storage::parse_compression, storage::to_string), 0, 0, kCluster},
    {"storage.delete_bytes_per_second", KeyKind::kBytes, "[0, 64GiB]",
     "rate at which obsolete SSTables are deleted while the disk has space; 0: no limit",
     NUMBER(node.store.delete_bytes_per_second), 0, 64ull << 30, kCluster},
    {"storage.hot_row_bytes", KeyKind::kBytes, "[0, 1TiB]",
     "memory for single rows that are read often; 0: none are kept. Lower with a small memory.budget",
     NUMBER(node.store.hot_row_bytes), 0, 1ull << 40},
    {"storage.io_bytes_per_second_max", KeyKind::kBytes, "[1MiB, 64GiB]",
     "highest rate of compactions while commands wait for the device", NUMBER(node.store.io.rate_max), 1u << 20,
     64ull << 30},
    {"storage.io_bytes_per_second_min", KeyKind::kBytes, "[1MiB, 64GiB]",
     "rate below which compactions are never slowed; at most storage.io_bytes_per_second_max",
     NUMBER(node.store.io.rate_min), 1u << 20, 64ull << 30},
    {"storage.io_read_target", KeyKind::kDuration, "[10us, 10s]",
     "target time of a read from the device; slower reads slow compactions down", NUMBER(node.store.io.target),
     10 * kMicrosecond, 10 * kSecond},
    {"storage.log_budget_bytes", KeyKind::kBytes, "[32MiB, 1TiB]",
     "log size above which tablets that keep old segments are flushed. Lower with a small memory.budget or disk",
     NUMBER(node.log_budget_bytes), 32u << 20, 1ull << 40},
    {"storage.memtable_budget_bytes", KeyKind::kBytes, "[1MiB, 1TiB]",
     "memory for the memtables of all ranges together. Lower with a small memory.budget or disk",
     NUMBER(node.store.memtable_budget_bytes), 1u << 20, 1ull << 40},
    {"storage.memtable_bytes", KeyKind::kBytes, "[64KiB, 4GiB]",
     "size at which a range's memtable is flushed. Lower with a small memory.budget or disk",
     NUMBER(node.store.memtable_bytes), 64u << 10, 4ull << 30},
    {"storage.reserve_bytes", KeyKind::kBytes, "[0, 1TiB]",
     "largest size of the file RESERVE, which reserves space for recovering from a full disk; 0: there is no such file",
     NUMBER(node.reserve_bytes), 0, 1ull << 40},
    {"storage.scrub_bytes_per_second", KeyKind::kBytes, "[64KiB, 64GiB]", "highest rate at which a scrub reads",
     NUMBER(node.store.scrub_bytes_per_second), 64u << 10, 64ull << 30, kCluster},
    {"storage.scrub_interval", KeyKind::kDuration, "[0, 8760h]",
     "time between two scrubs of all SSTables, restarts included; 0: only on request", NUMBER(node.scrub_interval), 0,
     8760 * 3600 * kSecond, kCluster},
    {"tls.ca_file", KeyKind::kText, "a file", "CA certificates that this node trusts, as PEM", PATH(tls.all.ca)},
    {"tls.cert_file", KeyKind::kText, "a file", "this node's certificate and then the intermediate ones, as PEM",
     PATH(tls.all.cert)},
    {"tls.dir", KeyKind::kText, "a directory",
     "directory with ca.crt, node.crt and node.key, as created by `cairnd cert`; used for the files that no other key "
     "names",
     PATH(tls.dir)},
    {"tls.key_file", KeyKind::kText, "a file", "the private key of tls.cert_file, as PEM without a passphrase",
     PATH(tls.all.key)},
};
#undef PATH
#undef NAMED
#undef CHOICE
#undef TEXT
#undef NUMBER

}  // namespace

std::span<const KeySpec> key_specs() { return kKeys; }

std::string creation_only_text(std::string_view name) {
  static constexpr std::pair<std::string_view, std::string_view> kRemedies[] = {
      {"cluster.ranges",
       "`cairnd keyspace set default --ranges-min N` sets the fewest ranges of a cluster that exists"},
      {"cluster.rebalancing", "`cairnd keyspace set default --rebalancing KIND` changes a cluster that exists"},
      {"cluster.replication_factor",
       "`cairnd keyspace set default --replication-factor N` changes a cluster that exists"},
      {"cluster.sharding",
       "A keyspace keeps its sharding. `cairnd keyspace create NAME --sharding KIND` makes another one, and `cairnd "
       "keyspace set default --ranges-min 1` lets the ranges of hash merge to one"}};
  for (const auto& [key, remedy] : kRemedies) {
    if (key == name) return "`" + std::string(key) + "` counts only when a cluster is created. " + std::string(remedy);
  }
  return {};
}

}  // namespace cairn::config
