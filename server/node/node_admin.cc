#include "server/node/node_admin.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "base/wait_group.h"
#include "server/call/outcome.h"
#include "server/cluster/planner/grants.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/state/primary_zone.h"
#include "server/cluster/state/retention_rules.h"
#include "server/node/data_plane/data_plane_facts.h"
#include "server/node/duties/planner_driver.h"
#include "server/node/node.h"
#include "server/ranges/retained_copies.h"
#include "server/replica/replica.h"
#include "storage/compaction/options.h"
#include "storage/compaction/strategy.h"
#include "storage/io/paced_deleter.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
// How long to wait for a committed change of the system range to be applied on this node.
constexpr Duration kSeenHere = 3 * kSecond;
constexpr Duration kRulesAwaited = 3 * kSecond;

std::vector<uint64_t> other_members_except(const Directory& directory, NodeId own, std::span<const NodeId> left_out) {
  std::vector<uint64_t> members;
  for (const auto& [node, record] : directory.nodes()) {
    if (node != own && record.membership != Membership::kGone && !std::ranges::contains(left_out, node))
      members.push_back(node.value);
  }
  return members;
}
}  // namespace

const std::string& NodeAdmin::data_dir() const { return state_.options.data_dir; }
Instant NodeAdmin::now() const { return loop_.now(); }
uint64_t NodeAdmin::wall_ms() const { return env_.clock->wall_ms(); }
const Identity& NodeAdmin::identity() const { return state_.identity; }
const Directory& NodeAdmin::directory() const { return state_.directory; }
const ReadinessCheck& NodeAdmin::readiness() const { return node_.readiness(); }
bool NodeAdmin::cluster_ready(std::string* why) const { return node_.cluster_ready(why); }
const HealthSummary& NodeAdmin::health() const { return health_.summary(); }

std::vector<PeerView> NodeAdmin::peers() const {
  std::vector<PeerView> peers = node_.peers();
  if (std::ranges::all_of(peers, &PeerView::reachable)) return peers;
  const PlannerFacts facts = planner_.build_planner_input();
  for (PeerView& peer : peers) peer.is_dead = facts.is_dead(peer.record.id);
  return peers;
}

PeerReportFacts NodeAdmin::report_of(NodeId node) const {
  const NodeFacts* facts = health_.last_reported_stats(node);
  return {state_.has_room(node, now()),
          health_.clock_offset_ms(node),
          facts != nullptr ? std::optional(*facts) : std::nullopt,
          health_.tls_status_of(node),
          health_.longest_report_interval(),
          health_.config_of(node)};
}

std::map<NodeId, ConfigFacts> reported_configs(const NodeAdmin& node) {
  std::map<NodeId, ConfigFacts> all;
  for (const auto& [id, record] : node.directory().nodes()) {
    std::optional<ConfigFacts> facts = node.report_of(id).config;
    if (facts && record.membership != Membership::kLost) all.emplace(id, std::move(*facts));
  }
  return all;
}

const RangeFacts* NodeAdmin::range_facts(RangeId range) const {
  const auto found = reports_.facts().find(range);
  return found == reports_.facts().end() ? nullptr : &found->second;
}

KeyspaceFacts NodeAdmin::keyspace(KeyspaceId id) const {
  const Sharding sharding =
      is_default(id) && directory().whole() ? Sharding::kWhole : directory().keyspace(id).sharding;
  const bool merges = sharding != Sharding::kWhole && !consensus::is_convergent(id);
  return {.consensus = to_string(consensus::protocol_of(id)),
          .sharding = sharding,
          .replication_factor = directory().cluster() ? directory().replication_factor(id) : 0,
          .ranges = directory().range_map().spans(id).size(),
          .strategy = state_.compaction_strategy(id),
          .compression = state_.compression(id),
          .rebalancing = directory().rebalancing(id),
          .window_ms = compaction_time_windows_of(id, directory().keyspace(id)).window_ms,
          .chosen = directory().keyspace(id),
          .ranges_min = merges ? directory().ranges_min(id) : 0,
          .used_bytes = data_plane_.size_limits().size_of(id)};
}

KeyspaceFacts NodeAdmin::system_keyspace() const {
  const Replica* system = data_plane_.system_replica();
  return {.consensus = to_string(consensus::Protocol::kRaft),
          .sharding = Sharding::kWhole,
          .replication_factor = system != nullptr ? system->core().configuration().voters.size() : 0,
          .ranges = 1,
          .strategy = state_.options.store.strategy,
          .compression = state_.options.store.compression,
          .chosen = {}};
}

// ---- data ----

std::vector<RangeId> NodeAdmin::local_ranges() const {
  std::vector<RangeId> ranges;
  for (const auto& [range, replica] : data_plane_.replicas()) ranges.push_back(range);
  return ranges;
}

std::optional<RangeStatus> NodeAdmin::replica(RangeId range) const {
  const Replica* found = data_plane_.ranges().find(range);
  return found != nullptr ? std::optional(found->status()) : std::nullopt;
}

TabletFacts NodeAdmin::tablet(RangeId range) const {
  storage::Tablet& tablet = data_plane_.replicas().at(range)->tablet();
  TabletFacts facts{tablet.stats(), tablet.shape(), tablet.tables(), {}};
  const auto strategy =
      storage::make_strategy(facts.stats.strategy, state_.options.store.compaction, facts.stats.windows);
  facts.next = strategy->pick({facts.tables, {}, facts.stats.applied.time_ms});
  return facts;
}

std::vector<HealthReport::Replica> NodeAdmin::convergent_copies(RangeId range) const {
  return data_plane_.convergent().replica_health(range);
}

std::optional<uint64_t> NodeAdmin::digest(RangeId range) const {
  return data_plane_.convergent().local_merkle_root(range);
}

std::optional<ReplicaReport> NodeAdmin::local_replica_report(RangeId range) const {
  return data_plane_.reports().local_report(range);
}

void NodeAdmin::gather_replica_reports(RangeId range, std::function<void(RangeReport)> done) {
  data_plane_.reports().gather_range_reports(range, std::move(done));
}

DataPlaneFacts NodeAdmin::data_plane_facts() const {
  const SessionHub& hub = data_plane_.router().hub();
  storage::TabletStore& store = data_plane_.store();
  const storage::PacedDeleter& deleter = store.deleter();
  return {.own = data_plane_.counters(),
          .forwarding = data_plane_.range_router().forwarding().metrics(),
          .follower_reads = data_plane_.range_router().follower_reads().metrics(),
          .convergent = data_plane_.convergent().metrics(),
          .hint_bytes = data_plane_.convergent().hint_bytes(),
          .retained_copy_bytes = data_plane_.ranges().retained_copies().bytes(),
          .snapshots = data_plane_.snapshots().metrics(),
          .closed_clients = hub.limits,
          .keyspace_times = hub.keyspace_times,
          .paused_clients = hub.postponed(),
          .slow_commands = hub.slow_log.entries().size(),
          .log = data_plane_.log().metrics(),
          .store = store.metrics(),
          .gauges = store.gauges(),
          .amplification = store.amplification(),
          .deletions = {deleter.waiting(), deleter.removed().get(), deleter.removed_bytes().get(),
                        deleter.failures().get()}};
}

std::vector<SnapshotTransfer> NodeAdmin::snapshot_transfers() const { return data_plane_.snapshots().transfers(); }

Footprint NodeAdmin::footprint() const { return server::footprint(node_); }
uint64_t NodeAdmin::used_disk_bytes() const { return disk_footprint(node_).disk(); }
bool NodeAdmin::has_room() const { return data_plane_.admission().has_room(); }

bool NodeAdmin::has_memory() const { return data_plane_.store().has_memory(); }

// ---- requests ----

DiskFacts NodeAdmin::disk_facts() const { return node_.disk().disk_usage_summary(); }

std::optional<TableIndexFacts> NodeAdmin::table_index_facts() const {
  const storage::StoreResources store = data_plane_.store().resources();
  if (store.all_index_bytes == 0) return std::nullopt;
  return TableIndexFacts{store.all_index_bytes, store.least_index_bytes, state_.options.store.index_bytes_max};
}

void NodeAdmin::find_busy_keys(std::function<void(BusyKeys)> done) {
  data_plane_.router().hub().peers->find_busy_keys(std::move(done));
}

void NodeAdmin::set_reported_node_facts(NodeFacts facts) { health_.set_own_facts(std::move(facts)); }
void NodeAdmin::set_reported_tls_facts(TlsFacts facts) { health_.set_and_broadcast_tls_status(facts); }

void NodeAdmin::confirmed_status(RangeId range, std::function<void(std::optional<RangeStatus>)> done) {
  data_plane_.range_router().send_command_to_leader(
      kRangeStatusCommand, range,
      [done = std::move(done)](std::string_view reply) { done(decode_bulk<RangeStatus>(reply)); });
}

void NodeAdmin::probe(std::function<void(std::string)> done) {
  const auto all = std::make_shared<WaitGroup>([done = std::move(done)](const auto& outcome) { done(outcome.error); });
  const auto arrived = [all](std::string_view reply) {
    reply == "+OK\r\n" ? all->end(true) : all->fail(std::string(reply));
  };
  const std::string value = std::to_string(identity().node.value);
  for (const auto& [range, descriptor] : directory().ranges()) {
    all->begin();
    data_plane_.range_router().send_command_to_leader(kProbeCommand, range, arrived, value);
  }
  all->end(true);
}

void NodeAdmin::store_default_keyspace_settings(const KeyspaceRecord& record, std::function<void(std::string)> done) {
  // `default` and the system range never have different zones, so new ones for `default` go into the stored setting.
  if (!record.leader_zones.empty() && record.leader_zones != directory().keyspace().leader_zones &&
      !stored_primary_zones(directory()).empty()) {
    const SettingChanges changes{
        {std::string(kPrimaryZoneKey), fmt::format("{}", fmt::join(record.leader_zones, ","))}};
    return data_plane_.system_rows().change(
        ClusterWideValues::Name::kSettings,
        [this, changes](std::string_view /*present*/) { return changed_settings_row(directory(), changes); },
        [this, record, done = std::move(done)](std::string_view reply) {
          if (reply != "+OK\r\n") return done(std::string(reply.substr(0, reply.find('\r'))));
          KeyspaceRecord rest = record;
          rest.leader_zones = directory().keyspace().leader_zones;
          store_default_keyspace_settings(rest, done);
        });
  }
  const std::string key = keyspace_row_key(), value = record.encode();
  const std::string_view argv[] = {kPutRowCommand.name, key, value};
  data_plane_.range_router().ask({&kPutRowCommand, argv, {}, 2, {}}, kSystemRange,
                                 [this, record, done = std::move(done)](std::string_view reply) mutable {
                                   if (reply != "+OK\r\n") return done(std::string(reply.substr(0, reply.find('\r'))));
                                   if (loop_.stopped()) return done("-INDETERMINATE the node is shutting down");
                                   // Answer only when the change is applied here, so that the caller's next request
                                   // sees it.
                                   loop_.poll_until(
                                       now() + kSeenHere, [this, record] { return directory().keyspace() == record; },
                                       [done = std::move(done)] { done(""); });
                                 });
}

void NodeAdmin::submit_operator_request(const Request& request, bool dry_run, std::function<void(std::string)> done) {
  if (dry_run || !directory().is_loaded())
    return done(plan_result_to_resp_reply(plan_operator_request(request, planner_.build_planner_input())));
  // A repeated decommission reuses the job id of the cancelled one. So before the answer, all nodes must have dropped
  // the old result. After a renumbering, no node may serve the keyspace under its old number.
  const bool renumbers = request.kind == Request::Kind::kRenumberKeyspace;
  const bool awaits_all_nodes = renumbers || (request.kind == Request::Kind::kDecommission &&
                                              job_history_.find(decommission_job_id(request.node)));
  data_plane_.system_rows().submit_to_system_leader(request, [=, this, done = std::move(done)](std::string_view reply) {
    if (!awaits_all_nodes || !reply.starts_with('+')) return done(std::string(reply));
    data_plane_.system_rows().collect_confirmations(
        [=, this, granted = std::string(reply)](const std::vector<NodeId>& confirmed) {
          const std::vector<uint64_t> silent = other_members_except(directory(), state_.identity.node, confirmed);
          if (!renumbers || silent.empty()) return done(granted);
          done(fmt::format(
              "-INDETERMINATE the keyspace has its new number, but node {} has not confirmed it. Until such a node is "
              "reachable again, its clients may still reach the keyspace by the old one\r\n",
              fmt::join(silent, ", ")));
        });
  });
}

Result<DirectoryChange> NodeAdmin::plan_request_without_applying(const Request& request) const {
  return plan_operator_request(request, planner_.build_planner_input());
}

void NodeAdmin::find_key_with_prefix(KeyspaceId keyspace, const std::string& prefix, PrefixFound done) {
  server::find_key_with_prefix(data_plane_.router(), keyspace, prefix, std::move(done));
}

void NodeAdmin::await_prefix_rules(std::function<void()> done) {
  const auto settled = [this] {
    return std::ranges::all_of(directory().keyspaces(), [this](const auto& keyspace) {
      return std::ranges::all_of(keyspace.second.rules, &PrefixRule::active) &&
             are_rules_applied_to_all_ranges(directory(), keyspace.first);
    });
  };
  if (settled()) return done();
  loop_.poll_until(now() + kRulesAwaited, settled, [this, done = std::move(done)] {
    data_plane_.system_rows().await_visible_on_all_nodes([done](std::string_view) { done(); });
  });
}

void NodeAdmin::run_key_range_command(KeyspaceId keyspace, const std::vector<std::string>& words,
                                      std::function<void(Result<Elements>)> done) {
  const std::vector<std::string_view> argv(words.begin(), words.end());
  data_plane_.router().run_internal_key_scan({keyspace, 0}, argv, [done = std::move(done)](std::string_view reply) {
    if (reply.starts_with('-')) return done(error_in(reply));
    Elements elements(take_head(reply).children);
    for (auto& element : elements) {
      if (const ReplyHead head = take_head(reply); head.number >= 0) element = head.text;
    }
    done(std::move(elements));
  });
}

TimeSeriesCommandRunner& NodeAdmin::time_series_runner() { return data_plane_.router().series(); }
AdminCommandRunner& NodeAdmin::admin_commands() { return data_plane_.admin_commands(); }

bool NodeAdmin::has_password() const { return !state_.options.requirepass.empty(); }

uint32_t NodeAdmin::cluster_level() const { return state_.level(); }
const KeyspaceChoices& NodeAdmin::keyspace_choices() const { return data_plane_.router().hub().keyspaces; }

Users& NodeAdmin::users() const { return data_plane_.router().hub().users; }

void NodeAdmin::gather_acl_logs(std::function<void(RangeReport)> done) {
  data_plane_.reports().gather_acl_log_from_nodes(std::move(done));
}

Result<Losses> NodeAdmin::assess_loss_of_nodes(const std::set<NodeId>& lost, std::string_view zone) const {
  return recovery_.assess_loss_of_nodes(lost, zone, health_.ranges_with_damaged_replicas());
}

Result<void> NodeAdmin::declare_nodes_lost(const std::set<NodeId>& lost) {
  return recovery_.declare_nodes_permanently_lost(lost);
}

void NodeAdmin::flush(RangeId range) { data_plane_.replicas().at(range)->tablet().flush(); }

void NodeAdmin::compact(RangeId range, std::move_only_function<void(Result<void>)> done) {
  data_plane_.replicas().at(range)->tablet().compact(std::move(done));
}

}  // namespace cairn::server
