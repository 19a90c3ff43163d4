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

constexpr size_t kInfoFieldsExpected = 64;  // The largest section has about so many fields.
using InfoNumbers = std::initializer_list<std::pair<std::string_view, uint64_t>>;

void add_info_numbers(InfoFields& fields, InfoNumbers numbers) {
  for (const auto& [name, number] : numbers) fields.emplace_back(name, std::to_string(number));
}

void add_client_info(const Node& node, InfoFields& fields) {
  const SessionHub& hub = node.data_plane().router().hub();
  uint64_t waiters = 0, long_scripts = 0;
  for (const auto& [range, replica] : node.replicas()) {
    const Replica::Backlog backlog = replica->backlog();
    waiters += backlog.waiters;
    long_scripts += backlog.long_scripts;
  }
  add_info_numbers(fields, {{"connected_clients", hub.sessions().size()},
                            {"cluster_connections", node.peers().size() - 1},
                            {"client_recent_max_input_buffer", hub.census.input_bytes_max},
                            {"client_recent_max_output_buffer", hub.census.output_bytes_max},
                            {"blocked_clients", hub.census.count(ClientCensus::kBlocked)},
                            {"tracking_clients", hub.listeners.tracking.connections()},
                            {"pubsub_clients", hub.census.count(ClientCensus::kSubscribed)},
                            {"watching_clients", hub.census.count(ClientCensus::kWatching)},
                            {"clients_in_timeout_table", 0},
                            {"long_scripts", long_scripts},
                            {"waiters_at_leaders", waiters}});
}

void add_memory_info(const Node& node, InfoFields& fields) {
  const SessionHub& hub = node.data_plane().router().hub();
  const Footprint used = footprint(node);
  add_info_numbers(fields, {{"mem_clients_normal", used.memory(MemoryConsumer::kConnections)},
                            {"number_of_cached_scripts", hub.scripts.size()}});
  if (hub.shared != nullptr) {
    add_info_numbers(fields, {{"number_of_functions", hub.shared->libraries().functions()},
                              {"number_of_libraries", hub.shared->libraries().all().size()}});
  }
  fields.emplace_back("used_memory_lua", std::to_string(lua::memory_bytes_of_thread()));
  fields.emplace_back("used_memory_lua_human", human_bytes(lua::memory_bytes_of_thread()));
  add_info_numbers(fields, {{"mem_memtables", used.memory(MemoryConsumer::kMemtables)},
                            {"mem_block_cache", used.memory(MemoryConsumer::kBlockCache)},
                            {"mem_log_entries", used.memory(MemoryConsumer::kLogEntries)},
                            {"mem_block_cache_max", used.block_cache_max},
                            {"mem_budget", used.budget}});
}

void add_persistence_info(const Node& node, const NodeState& state, InfoFields& fields) {
  const BackupCatalog backups = BackupCatalog::of(node.directory());
  const bool saves = backups.job && backups.job->order.kind == BackupOrder::Kind::kCreate;
  const bool saved = std::ranges::all_of(
      backups.stores, [](const auto& store) { return store.second.failure.empty() && !store.second.all_ranges_ms; });
  fields.insert(fields.end(), {{"loading", "0"},
                               {"async_loading", "0"},
                               {"rdb_changes_since_last_save", "0"},
                               {"rdb_bgsave_in_progress", saves ? "1" : "0"},
                               {"rdb_last_save_time", std::to_string(backups.good_ms() / 1000)},
                               {"rdb_last_bgsave_status", saved ? "ok" : "err"},
                               {"aof_enabled", "1"},
                               {"aof_rewrite_in_progress", "0"},
                               {"aof_rewrite_scheduled", "0"},
                               {"aof_last_bgrewrite_status", "ok"},
                               {"aof_last_write_status", node.has_room() ? "ok" : "err"}});
  const Footprint used = disk_footprint(node);
  add_info_numbers(fields, {{"disk_used", used.disk()},
                            {"disk_tables", used.tables + used.unfinished},
                            {"disk_log", used.log},
                            {"disk_log_live", used.log_live},
                            {"disk_reserve", used.reserve},
                            {"disk_held", used.held},
                            {"disk_room", used.room},
                            {"disk_budget", used.disk_budget}});
  fields.emplace_back("compaction_strategy", storage::to_string(state.compaction_strategy()));
  fields.emplace_back("compression", storage::to_string(state.compression()));
}

void add_stats_info(const Node& node, const TransactionFacts& across, InfoFields& fields) {
  DataPlane& data_plane = node.data_plane();
  const SessionHub& hub = data_plane.router().hub();
  const KeyLookupMetrics& led = data_plane.counters().replica.lookups;
  const KeyLookupMetrics& followed = data_plane.range_router().follower_reads().metrics().lookups;
  const auto names_of = [&hub](Topic topic) { return hub.listeners.subscriptions().names(topic).size(); };
  add_info_numbers(fields, {{"client_query_buffer_limit_disconnections", hub.limits.query_buffer.get()},
                            {"client_output_buffer_limit_disconnections", hub.limits.output_buffer.get()},
                            {"client_idle_disconnections", hub.limits.idle.get()},
                            {"client_login_disconnections", hub.limits.login.get()},
                            {"expired_keys", led.expired.get() + followed.expired.get()},
                            {"evicted_keys", data_plane.counters().evicted.get()},
                            {"keyspace_hits", led.hits.get() + followed.hits.get()},
                            {"keyspace_misses", led.misses.get() + followed.misses.get()},
                            {"pubsub_channels", names_of(Topic::kChannel)},
                            {"pubsub_patterns", names_of(Topic::kPattern)},
                            {"pubsubshard_channels", names_of(Topic::kShardChannel)},
                            {"tracking_total_keys", hub.listeners.tracking.keys()},
                            {"acl_access_denied_auth", hub.users.failed_logins.get()},
                            {"transactions_committed", across.committed},
                            {"transactions_read", across.read},
                            {"transactions_failed", across.failed},
                            {"transaction_commits", across.commits},
                            {"transaction_retries", across.retries},
                            {"transaction_intents_settled", across.settled},
                            {"transaction_lock_waits", across.lock_waits},
                            {"transaction_intents", across.intents},
                            {"transaction_decisions", across.decisions}});
}

void add_replication_info(const Node& node, InfoFields& fields) {
  uint64_t offset = 0;
  for (const auto& [id, replica] : node.replicas()) offset += replica->core().commit_index().value;
  fields.insert(fields.end(), {{"role", "master"},
                               {"connected_slaves", "0"},
                               {"master_failover_state", "no-failover"},
                               {"master_replid", node_name(node.identity().cluster, node.identity().node)},
                               {"master_repl_offset", std::to_string(offset)},
                               {"second_repl_offset", "-1"},
                               {"repl_backlog_active", "0"},
                               {"repl_backlog_size", "0"},
                               {"repl_backlog_first_byte_offset", "0"},
                               {"repl_backlog_histlen", "0"}});
}

// Counts the keys of the ranges that this node leads.
void add_keyspace_info(const Node& node, InfoFields& fields) {
  std::map<uint32_t, storage::RowSum> keys;  // The map's key is the number of the keyspace.
  for (const auto& [id, replica] : node.replicas()) {
    if (id != kSystemRange && replica->keyspace() != kCursorKeyspace &&
        replica->core().role() == consensus::Role::kLeader)
      keys[replica->shape().number] += replica->tablet().row_sum();
  }
  KeyCounts counts;
  for (const auto& [number, sum] : keys) {
    if (sum.rows > 0)
      counts[number] = {static_cast<uint64_t>(sum.rows), static_cast<uint64_t>(sum.expiring),
                        static_cast<uint64_t>(sum.partly_expiring)};
  }
  fields.append_range(keyspace_info_fields(counts, *node.data_plane().router().hub().keyspaces.database_zero));
}

void add_consensus_info(const Node& node, InfoFields& fields) {
  const Directory& directory = node.directory();
  size_t leading = 0;
  for (const auto& [id, replica] : node.replicas())
    leading += replica->core().role() == consensus::Role::kLeader ? 1 : 0;
  add_info_numbers(fields, {{"node_id", node.identity().node.value},
                            {"incarnation", node.identity().incarnation.value},
                            {"ranges", node.replicas().size()},
                            {"ranges_led", leading}});
  fields.emplace_back("durability", durability_name(directory.keyspace().replication));
  fields.emplace_back("keys_count_is", "exact");
  std::string whole;
  for (const auto& [id, record] : directory.keyspaces()) {
    if (id == kCursorKeyspace) continue;
    if (is_default(id) ? directory.whole() : record.sharding == Sharding::kWhole)
      whole += fmt::format("{}{}", whole.empty() ? "" : ",", record.number);
    fields.emplace_back(fmt::format("keyspace_{}", record.number),
                        fmt::format("name={},consensus={},durability={}", is_default(id) ? "default" : record.name,
                                    to_string(record.replication.protocol), durability_name(record.replication)));
  }
  fields.emplace_back("whole_keyspaces", std::move(whole));
  fields.emplace_back("cluster_level", std::to_string(directory.level()));
}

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

InfoSections Node::info_sections(Argv wanted) const {
  InfoSections sections;
  const auto add = [&](std::string_view section, const std::function<void(InfoFields&)>& add_own_fields) {
    if (!is_info_section_wanted(wanted, section)) return;
    InfoFields& fields = sections.emplace_back(section, InfoFields()).second;
    fields.reserve(kInfoFieldsExpected);
    // Some tools take the first name that begins like the one that they seek, so `used_memory` has to come first.
    const bool is_shell_first = section == "memory" || section == "stats";
    if (extend_info && is_shell_first) extend_info(section, fields);
    add_own_fields(fields);
    if (extend_info && !is_shell_first) extend_info(section, fields);
    for (const ConstantInfoField& constant : kConstantInfoFields) {
      if (constant.section == section) fields.emplace_back(constant.name, constant.value);
    }
  };
  add("server", [this](InfoFields& fields) {
    fields.insert(fields.end(),
                  {{"arch_bits", "64"},
                   {"multiplexing_api", "epoll"},
                   {"run_id", node_name(state_.identity.cluster, state_.identity.node)},
                   {"tcp_port", std::to_string(split_address(state_.options.addresses.any_client()).second)},
                   {"server_time_usec", std::to_string(env_.clock->wall_ms() * 1000)}});
  });
  add("clients", [this](InfoFields& fields) { add_client_info(*this, fields); });
  add("memory", [this](InfoFields& fields) { add_memory_info(*this, fields); });
  add("persistence", [this](InfoFields& fields) { add_persistence_info(*this, state_, fields); });
  add("stats", [this](InfoFields& fields) { add_stats_info(*this, admin_.transactions(), fields); });
  add("replication", [this](InfoFields& fields) { add_replication_info(*this, fields); });
  add("cpu", [](InfoFields& /*fields*/) {});
  add("keyspace", [this](InfoFields& fields) { add_keyspace_info(*this, fields); });
  add("consensus", [this](InfoFields& fields) { add_consensus_info(*this, fields); });
  return sections;
}

}  // namespace cairn::server
