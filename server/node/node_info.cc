// Is this node ready, whom does it reach, and what does it tell Redis clients in CLUSTER and INFO?
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/wire/address.h"
#include "server/cluster/zones/two_zones.h"
#include "server/commands/scripting/function_libraries.h"
#include "server/lua/vm/engine.h"
#include "server/node/footprint.h"
#include "server/node/node.h"
#include "server/replica/replica.h"
#include "server/session/answers/info_reply.h"
#include "server/session/session.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
// The clients of this node, and the keys that they asked for.
struct ClientTotals {
  uint64_t connected = 0, blocked = 0, waiters = 0, input_max = 0, output_max = 0;
  uint64_t closed_query_buffer = 0, closed_output_buffer = 0, closed_idle = 0, closed_login = 0;
  uint64_t tracked = 0, tracked_keys = 0, scripts = 0, long_scripts = 0, channels = 0, patterns = 0, shard_channels = 0;
  uint64_t subscribers = 0, watchers = 0;
  uint64_t hits = 0, misses = 0, expired = 0, evicted = 0;

  explicit ClientTotals(DataPlane& data_plane) {
    const SessionHub& hub = data_plane.router().hub();
    connected = hub.sessions().size();
    blocked = hub.blocked();
    for (const auto& [range, replica] : data_plane.ranges().all()) {
      waiters += replica->backlog().waiters;
      long_scripts += replica->backlog().long_scripts;
    }
    tracked = hub.listeners.tracking.connections();
    tracked_keys = hub.listeners.tracking.keys();
    scripts = hub.scripts.size();
    channels = hub.listeners.subscriptions().names(Topic::kChannel).size();
    patterns = hub.listeners.subscriptions().names(Topic::kPattern).size();
    shard_channels = hub.listeners.subscriptions().names(Topic::kShardChannel).size();
    for (const auto& [id, session] : hub.sessions()) {
      input_max = std::max<uint64_t>(input_max, session->input_bytes());
      output_max = std::max<uint64_t>(output_max, session->pending_bytes());
      subscribers += session->client().subscribed ? 1 : 0;
      watchers += session->client().transaction.watched().empty() ? 0 : 1;
    }
    closed_query_buffer = hub.limits.query_buffer.get();
    closed_output_buffer = hub.limits.output_buffer.get();
    closed_idle = hub.limits.idle.get();
    closed_login = hub.limits.login.get();
    evicted = data_plane.counters().evicted.get();
    for (const KeyLookupMetrics* lookups :
         {&data_plane.counters().replica.lookups, &data_plane.range_router().follower_reads().metrics().lookups}) {
      hits += lookups->hits.get();
      misses += lookups->misses.get();
      expired += lookups->expired.get();
    }
  }
};

// Monitors of Redis expect these fields. They measure forks, AOF rewrites, defragmentation, lazy freeing, MIGRATE and
// the replication of Redis, none of which Cairn has. -1 is the time of something that has never run.
struct ConstantInfoField {
  std::string_view section, name, value;
};
constexpr auto kConstantInfoFields = std::to_array<ConstantInfoField>({
    {"memory", "active_defrag_running", "0"},
    {"memory", "lazyfree_pending_objects", "0"},
    {"memory", "lazyfreed_objects", "0"},
    {"memory", "mem_aof_buffer", "0"},
    {"memory", "mem_clients_slaves", "0"},
    {"memory", "mem_not_counted_for_evict", "0"},
    {"memory", "mem_replication_backlog", "0"},
    {"memory", "mem_total_replication_buffers", "0"},
    {"persistence", "current_cow_size", "0"},
    {"persistence", "current_cow_peak", "0"},
    {"persistence", "rdb_last_cow_size", "0"},
    {"persistence", "aof_last_cow_size", "0"},
    {"persistence", "aof_rewrites", "0"},
    {"persistence", "aof_last_rewrite_time_sec", "-1"},
    {"persistence", "aof_current_rewrite_time_sec", "-1"},
    {"persistence", "module_fork_in_progress", "0"},
    {"persistence", "module_fork_last_cow_size", "0"},
    {"stats", "latest_fork_usec", "0"},
    {"stats", "total_forks", "0"},
    {"stats", "sync_full", "0"},
    {"stats", "sync_partial_ok", "0"},
    {"stats", "sync_partial_err", "0"},
    {"stats", "total_net_repl_input_bytes", "0"},
    {"stats", "total_net_repl_output_bytes", "0"},
    {"stats", "migrate_cached_sockets", "0"},
    {"stats", "slave_expires_tracked_keys", "0"},
    {"stats", "active_defrag_hits", "0"},
    {"stats", "active_defrag_misses", "0"},
    {"stats", "active_defrag_key_hits", "0"},
    {"stats", "active_defrag_key_misses", "0"},
    {"cpu", "used_cpu_sys_children", "0.000000"},
    {"cpu", "used_cpu_user_children", "0.000000"},
});

bool missing(std::string* why, std::string text) {
  if (why != nullptr) *why = std::move(text);
  return false;
}
}  // namespace

bool Node::ready(std::string* why) const {
  std::string obstacle = readiness_.obstacle();
  return obstacle.empty() || missing(why, std::move(obstacle));
}

bool Node::cluster_ready(std::string* why) const {
  if (std::string text = readiness_.obstacle_to_any_range(); !text.empty()) return missing(why, std::move(text));
  const auto configuration = data_plane_.system_replica()->core().status().configuration;
  const auto staying =
      std::ranges::count_if(state_.directory.nodes(), [](const auto& node) { return !node.second.leaves(); });
  const size_t enough = TwoZones(state_.directory).quotas().applies() ? 3 : 5;
  const size_t wanted =
      std::min<size_t>({state_.directory.cluster()->initial_nodes, static_cast<size_t>(staying), enough});
  if (configuration.joint() || configuration.voters.size() < wanted) {
    return missing(why, fmt::format("the system range has {} of {} voters", configuration.voters.size(), wanted));
  }
  return true;
}

std::vector<PeerView> Node::peers() const {
  std::vector<PeerView> peers;
  for (const auto& [id, record] : state_.directory.nodes()) {
    const Incarnation life = id == state_.identity.node ? state_.identity.incarnation : state_.peer(id).incarnation;
    peers.push_back({record, state_.reaches(id), life});
  }
  return peers;
}

Topology Node::topology() const {
  Topology topology;
  topology.epoch = state_.directory.slot_map().version;
  topology.self = state_.identity.node;
  topology.ok = readiness_.obstacle_to_any_range().empty() && health_.summary().leaderless == 0;
  for (const auto& [id, record] : state_.directory.nodes()) {
    const auto owns = [id = id](const sharding::SlotOwner& slots) { return slots.owner == id; };
    const sharding::SlotMap& map = state_.directory.slot_map();
    // Tools would dial its successor.
    if (record.membership == Membership::kLost && std::ranges::none_of(map.owners, owns) &&
        std::ranges::count(map.lent, id, &sharding::LentSlot::borrower) == 0)
      continue;
    TopologyNode node;
    node.id = id;
    node.hex_id = node_name(state_.identity.cluster, id);
    std::tie(node.host, node.port) = split_address(record.map_address({}));
    std::tie(node.tls_host, node.tls_port) = split_address(record.map_address({.tls = true}));
    const InternalAddresses& internal = id == topology.self ? state_.options.internal : record.internal;
    std::tie(node.internal_host, node.internal_port) = split_address(internal.cluster);
    if (id == topology.self) {  // A port that it has opened may not be recorded yet.
      const NodeAddresses& own = state_.options.addresses;
      if (node.port == 0) std::tie(node.host, node.port) = split_address(own.client);
      if (node.tls_port == 0) std::tie(node.tls_host, node.tls_port) = split_address(own.tls);
    }
    node.plain_port = split_address(record.addresses.client).second;
    node.bus_port = split_address(record.addresses.peer).second;
    node.connected = state_.reaches(id);
    if (const auto since = reachable_since_ms_.find(id); since != reachable_since_ms_.end()) {
      node.connected_ms = since->second;
    }
    topology.nodes.push_back(std::move(node));
  }
  if (topology.nodes.empty()) {  // not a member yet: at least this node answers
    TopologyNode self;
    self.id = state_.identity.node;
    self.hex_id = node_name(state_.identity.cluster, state_.identity.node);
    std::tie(self.host, self.port) = split_address(state_.options.addresses.client);
    std::tie(self.tls_host, self.tls_port) = split_address(state_.options.addresses.tls);
    std::tie(self.internal_host, self.internal_port) = split_address(state_.options.internal.cluster);
    self.bus_port = split_address(state_.options.addresses.peer).second;
    topology.nodes.push_back(std::move(self));
  }
  std::map<uint32_t, std::pair<uint32_t, NodeId>> by_slot;
  for (const auto& span : state_.directory.range_map().spans({}))
    by_slot[span.first_slot] = {span.last_slot, state_.directory.owner(span.range)};
  for (const sharding::LentSlot& lent : state_.directory.slot_map().lent) {
    const auto behind = by_slot.upper_bound(lent.slot);
    if (behind == by_slot.begin() || !state_.directory.nodes().contains(lent.borrower)) continue;
    const auto [last, owner] = std::prev(behind)->second;
    if (last < lent.slot) continue;
    std::prev(behind)->second.first = lent.slot - 1;
    by_slot[lent.slot] = {lent.slot, lent.borrower};
    if (last > lent.slot) by_slot[lent.slot + 1] = {last, owner};
  }
  for (const auto& [first, rest] : by_slot) {
    const auto& [last, owner] = rest;
    const auto node = std::find_if(topology.nodes.begin(), topology.nodes.end(),
                                   [owner = owner](const TopologyNode& n) { return n.id == owner; });
    if (node == topology.nodes.end()) continue;
    topology.slots_assigned += last - first + 1;
    if (!node->slots.empty() && node->slots.back().second + 1u == first) {
      node->slots.back().second = static_cast<uint16_t>(last);
    } else {
      node->slots.emplace_back(static_cast<uint16_t>(first), static_cast<uint16_t>(last));
    }
  }
  return topology;
}

InfoSections Node::info_sections() const {
  using Fields = std::vector<std::pair<std::string, std::string>>;
  std::map<std::string, Fields> extra;
  if (extend_info) extend_info(extra);
  for (const auto& [section, name, value] : kConstantInfoFields) extra[std::string(section)].emplace_back(name, value);
  const auto fields = [&](const std::string& section, Fields own) {
    Fields& more = extra[section];
    own.insert(own.end(), more.begin(), more.end());
    return std::pair<std::string, Fields>(section, std::move(own));
  };
  size_t leading = 0;
  for (const auto& [id, replica] : replicas()) leading += replica->core().role() == consensus::Role::kLeader ? 1 : 0;
  uint64_t offset = 0;
  for (const auto& [id, replica] : replicas()) offset += replica->core().commit_index().value;
  std::map<uint32_t, storage::RowSum> keys;  // of the ranges led here, by the number of their keyspace
  for (const auto& [id, replica] : replicas()) {
    if (id != kSystemRange && replica->keyspace() != kCursorKeyspace &&
        replica->core().role() == consensus::Role::kLeader)
      keys[replica->shape().number] += replica->tablet().row_sum();
  }
  const Footprint used = footprint(*this);
  const ClientTotals clients(data_plane());
  const auto port = split_address(state_.options.addresses.any_client()).second;
  InfoSections sections;
  sections.push_back(fields("server", {{"arch_bits", "64"},
                                       {"multiplexing_api", "epoll"},
                                       {"run_id", node_name(state_.identity.cluster, state_.identity.node)},
                                       {"tcp_port", std::to_string(port)},
                                       {"server_time_usec", std::to_string(env_.clock->wall_ms() * 1000)}}));
  sections.push_back(fields("clients", {{"connected_clients", std::to_string(clients.connected)},
                                        {"cluster_connections", std::to_string(peers().size() - 1)},
                                        {"client_recent_max_input_buffer", std::to_string(clients.input_max)},
                                        {"client_recent_max_output_buffer", std::to_string(clients.output_max)},
                                        {"blocked_clients", std::to_string(clients.blocked)},
                                        {"tracking_clients", std::to_string(clients.tracked)},
                                        {"pubsub_clients", std::to_string(clients.subscribers)},
                                        {"watching_clients", std::to_string(clients.watchers)},
                                        {"clients_in_timeout_table", "0"},
                                        {"long_scripts", std::to_string(clients.long_scripts)},
                                        {"waiters_at_leaders", std::to_string(clients.waiters)}}));
  sections.push_back(fields("memory", {}));
  auto& memory = sections.back().second;
  memory.emplace_back("mem_clients_normal", std::to_string(used.memory(MemoryConsumer::kConnections)));
  memory.emplace_back("number_of_cached_scripts", std::to_string(clients.scripts));
  SessionHub& hub = data_plane().router().hub();
  if (hub.shared != nullptr) {
    memory.emplace_back("number_of_functions", std::to_string(hub.shared->libraries().functions()));
    memory.emplace_back("number_of_libraries", std::to_string(hub.shared->libraries().all().size()));
  }
  memory.emplace_back("used_memory_lua", std::to_string(lua::memory_bytes_of_thread()));
  memory.emplace_back("used_memory_lua_human", human_bytes(lua::memory_bytes_of_thread()));
  memory.emplace_back("mem_memtables", std::to_string(used.memory(MemoryConsumer::kMemtables)));
  memory.emplace_back("mem_block_cache", std::to_string(used.memory(MemoryConsumer::kBlockCache)));
  memory.emplace_back("mem_log_entries", std::to_string(used.memory(MemoryConsumer::kLogEntries)));
  memory.emplace_back("mem_block_cache_max", std::to_string(used.block_cache_max));
  memory.emplace_back("mem_budget", std::to_string(used.budget));
  const BackupCatalog backups = BackupCatalog::of(state_.directory);
  const bool saves = backups.job && backups.job->order.kind == BackupOrder::Kind::kCreate;
  const bool saved = std::ranges::all_of(
      backups.stores, [](const auto& store) { return store.second.failure.empty() && !store.second.all_ranges_ms; });
  sections.push_back(fields("persistence", {{"loading", "0"},
                                            {"async_loading", "0"},
                                            {"rdb_changes_since_last_save", "0"},
                                            {"rdb_bgsave_in_progress", saves ? "1" : "0"},
                                            {"rdb_last_save_time", std::to_string(backups.good_ms() / 1000)},
                                            {"rdb_last_bgsave_status", saved ? "ok" : "err"},
                                            {"aof_enabled", "1"},
                                            {"aof_rewrite_in_progress", "0"},
                                            {"aof_rewrite_scheduled", "0"},
                                            {"aof_last_bgrewrite_status", "ok"},
                                            {"aof_last_write_status", has_room() ? "ok" : "err"}}));
  for (const auto& [name, bytes] :
       {std::pair("disk_used", used.disk()), std::pair("disk_tables", used.tables + used.unfinished),
        std::pair("disk_log", used.log), std::pair("disk_log_live", used.log_live),
        std::pair("disk_reserve", used.reserve), std::pair("disk_held", used.held), std::pair("disk_room", used.room),
        std::pair("disk_budget", used.disk_budget)}) {
    sections.back().second.emplace_back(name, std::to_string(bytes));
  }
  sections.back().second.emplace_back("compaction_strategy", storage::to_string(state_.compaction_strategy()));
  sections.back().second.emplace_back("compression", storage::to_string(state_.compression()));
  sections.push_back(fields("stats", {}));
  auto& counters = sections.back().second;
  counters.emplace_back("client_query_buffer_limit_disconnections", std::to_string(clients.closed_query_buffer));
  counters.emplace_back("client_output_buffer_limit_disconnections", std::to_string(clients.closed_output_buffer));
  counters.emplace_back("client_idle_disconnections", std::to_string(clients.closed_idle));
  counters.emplace_back("client_login_disconnections", std::to_string(clients.closed_login));
  counters.emplace_back("expired_keys", std::to_string(clients.expired));
  counters.emplace_back("evicted_keys", std::to_string(clients.evicted));
  counters.emplace_back("keyspace_hits", std::to_string(clients.hits));
  counters.emplace_back("keyspace_misses", std::to_string(clients.misses));
  counters.emplace_back("pubsub_channels", std::to_string(clients.channels));
  counters.emplace_back("pubsub_patterns", std::to_string(clients.patterns));
  counters.emplace_back("pubsubshard_channels", std::to_string(clients.shard_channels));
  counters.emplace_back("tracking_total_keys", std::to_string(clients.tracked_keys));
  counters.emplace_back("acl_access_denied_auth", std::to_string(hub.users.failed_logins.get()));
  const TransactionFacts across = admin_.transactions();
  for (const auto& [name, count] :
       {std::pair("transactions_committed", across.committed), std::pair("transactions_read", across.read),
        std::pair("transactions_failed", across.failed), std::pair("transaction_commits", across.commits),
        std::pair("transaction_retries", across.retries), std::pair("transaction_intents_settled", across.settled),
        std::pair("transaction_lock_waits", across.lock_waits), std::pair("transaction_intents", across.intents),
        std::pair("transaction_decisions", across.decisions)}) {
    counters.emplace_back(name, std::to_string(count));
  }
  sections.push_back(fields("replication", {{"role", "master"},
                                            {"connected_slaves", "0"},
                                            {"master_failover_state", "no-failover"},
                                            {"master_replid", node_name(state_.identity.cluster, state_.identity.node)},
                                            {"master_repl_offset", std::to_string(offset)},
                                            {"second_repl_offset", "-1"},
                                            {"repl_backlog_active", "0"},
                                            {"repl_backlog_size", "0"},
                                            {"repl_backlog_first_byte_offset", "0"},
                                            {"repl_backlog_histlen", "0"}}));
  sections.push_back(fields("cpu", {}));
  sections.push_back(fields("modules", {}));
  KeyCounts counts;
  for (const auto& [number, sum] : keys) {
    if (sum.rows > 0)
      counts[number] = {static_cast<uint64_t>(sum.rows), static_cast<uint64_t>(sum.expiring),
                        static_cast<uint64_t>(sum.partly_expiring)};
  }
  sections.push_back(fields("keyspace", keyspace_info_fields(counts, *hub.keyspaces.database_zero)));
  Fields consensus{{"node_id", std::to_string(state_.identity.node.value)},
                   {"incarnation", std::to_string(state_.identity.incarnation.value)},
                   {"ranges", std::to_string(replicas().size())},
                   {"ranges_led", std::to_string(leading)},
                   {"durability", std::string(durability_name(state_.directory.keyspace().replication))},
                   {"keys_count_is", "exact"}};
  std::string whole;
  for (const auto& [id, record] : state_.directory.keyspaces()) {
    if (id == kCursorKeyspace) continue;
    if (is_default(id) ? state_.directory.whole() : record.sharding == Sharding::kWhole)
      whole += fmt::format("{}{}", whole.empty() ? "" : ",", record.number);
    consensus.emplace_back(fmt::format("keyspace_{}", record.number),
                           fmt::format("name={},consensus={},durability={}", is_default(id) ? "default" : record.name,
                                       to_string(record.replication.protocol), durability_name(record.replication)));
  }
  consensus.emplace_back("whole_keyspaces", std::move(whole));
  consensus.emplace_back("cluster_level", std::to_string(state_.directory.level()));
  sections.push_back(fields("consensus", std::move(consensus)));
  return sections;
}

}  // namespace cairn::server
