// What /metrics shows. Labels are bounded: nodes, zones, keyspaces, command names, phases; ranges only while there are
// few.
#include <fmt/format.h>

#include <algorithm>
#include <filesystem>

#include "base/ascii.h"
#include "base/version.h"
#include "server/admin/admin_api.h"
#include "server/admin/keyspace_figures.h"
#include "server/admin/metrics_storage.h"
#include "server/call/internal_commands.h"
#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/planner/advice.h"
#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/planner/jobs.h"
#include "server/cluster/status/write_blocks.h"
#include "server/commands/rows/feed.h"
#include "server/net/client_server.h"
#include "server/net/peer_transport.h"
#include "server/node/data_plane/data_plane_facts.h"
#include "server/node/duties/readiness_check.h"
#include "server/node/node_admin.h"
#include "server/replica/range_status.h"
#include "server/runtime/event_loop.h"
#include "server/session/users/users.h"
#include "server/tls/node_tls.h"
#include "storage/compaction/options.h"

namespace cairn::server {
namespace {

constexpr size_t kRangesByName = 64;  // with more replicas than these on the node, no metric names a range

void add_node(MetricsText& page, const AdminSources& s) {
  const NodeAdmin& node = *s.node;
  page.gauge("cairn_build_info", "Version of this binary.", 1, fmt::format("version=\"{}\"", kVersion));
  page.gauge("cairn_uptime_seconds", "Time since this process started.", number(node.now() - s.started) * 1e-9);
  page.gauge("cairn_node_ready", "1 if /readyz answers 200.", node.readiness().obstacle().empty() ? 1 : 0);
  page.gauge("cairn_node_id", "Id of this node.", number(node.identity().node.value));
  page.gauge("cairn_node_incarnation", "Times this node has been started.", number(node.identity().incarnation.value));
  size_t reachable = 0;
  const auto peers = node.peers();
  for (const PeerView& peer : peers) reachable += peer.reachable ? 1 : 0;
  page.gauge("cairn_nodes", "Members of the cluster, by whether this node reaches them.", number(reachable),
             "state=\"reachable\"");
  page.gauge("cairn_nodes", "", number(peers.size() - reachable), "state=\"unreachable\"");
}

void add_zones(MetricsText& page, const NodeAdmin& node) {
  std::map<std::string, size_t> reachable;
  for (const PeerView& peer : node.peers()) reachable[peer.record.zone] += peer.reachable ? 1 : 0;
  for (const auto& [zone, count] : reachable) {
    page.gauge("cairn_zone_reachable_nodes", "Members of a zone or site that this node reaches.", number(count),
               label("zone", zone));
  }
}

void add_feeds(MetricsText& page, const NodeAdmin& node) {
  std::vector<HealthReport::Feed> feeds = node.health().feeds;
  for (const auto& [id, feed] : node.directory().feeds()) {
    if (Feed::decode(feed).is_on())
      HealthReport::Feed{is_default(id) ? "default" : node.directory().keyspace(id).name}.join(feeds);
  }
  for (const HealthReport::Feed& feed : feeds) {
    page.gauge("cairn_feed_lag_seconds", "Age of the oldest change that waits for the stream of a feed, in any range.",
               number(feed.lag_ms) / 1000, label("keyspace", feed.keyspace));
    page.gauge("cairn_feed_queue_bytes",
               "Size of the largest queue of a feed. Above 64 MiB it is dropped if the stream is broken.",
               number(feed.bytes), label("keyspace", feed.keyspace));
  }
}

void add_cluster(MetricsText& page, const NodeAdmin& node) {
  add_feeds(page, node);
  const HealthSummary& health = node.health();
  if (health.standby_lag) {
    page.gauge("cairn_standby_lag_seconds", "Age of the oldest write that the standby zone may lack, in any range.",
               number(*health.standby_lag) * 1e-9);
  }
  for (const auto& [state, count] :
       {std::pair("leaderless", health.leaderless), std::pair("refusing_writes", health.refusing),
        std::pair("short_of_copies", health.short_of_copies), std::pair("at_risk", health.at_risk)}) {
    page.gauge("cairn_cluster_ranges",
               "Ranges of the whole cluster that are unhealthy, as their leaders report them; at_risk: the loss of one "
               "node may end their writes.",
               number(count), fmt::format("state=\"{}\"", state));
  }
  for (const PeerView& peer : node.peers()) {
    const bool self = peer.record.id == node.identity().node;
    const auto ahead = self ? 0 : node.report_of(peer.record.id).clock_ahead_ms;
    if (!ahead) continue;
    page.gauge("cairn_clock_ahead_seconds", "How far the clock of another node is ahead of the one here.",
               static_cast<double>(*ahead) / 1000, fmt::format("node=\"{}\"", peer.record.id.value));
  }
}

// The names that the alert rules use are always there, so that a rule can ask for how much of the time one was present.
void add_status_messages(MetricsText& page, const NodeAdmin& node) {
  std::map<std::string, bool> present;
  for (const char* name : {"node_slow",
                           "link_slow",
                           "link_broken",
                           "node_cut_off",
                           "node_rejects",
                           "node_restarts",
                           "commands_fail",
                           "range_stuck",
                           "forwards_wait",
                           "connection_blocked",
                           "keyspace_full",
                           "backup_failing",
                           "backup_corrupt",
                           "backup_incomplete",
                           "backup_retention_failing",
                           "disk_low",
                           "feed_lags",
                           "feed_gap",
                           "standby_lags",
                           "primary_zone_unmet",
                           "import_blocks_writes",
                           "restore_blocks_writes",
                           "keyspace_partial",
                           "prefix_rule_pending",
                           "clients_paused",
                           "flushes_lag"})
    present[name] = false;
  for (const HealthMessage& message : node.health().messages) present[message.name] = true;
  for (const HealthMessage& message : node.advice().warnings) present[message.name] = true;
  for (const auto& [name, is_present] : present) {
    page.gauge("cairn_status_messages", "1 while the status of the cluster has a message of this name.",
               is_present ? 1 : 0, label("name", name));
  }
  const std::vector<WriteBlock> blocks = node.write_blocks();
  for (const auto& [id, record] : node.directory().keyspaces()) {
    if (id == kCursorKeyspace) continue;
    page.gauge("cairn_keyspace_writes_blocked", "1 while the keyspace refuses some or all writes.",
               write_block_of(blocks, id) != nullptr ? 1 : 0,
               label("keyspace", is_default(id) ? "default" : record.name));
  }
}

void add_backups(MetricsText& page, const NodeAdmin& node) {
  uint64_t overdue = 0, failing = 0;
  const BackupCatalog catalog = BackupCatalog::of(node.directory());
  for (const auto& [name, store] : catalog.stores) {
    overdue += store.overdue(node.wall_ms()) ? 1 : 0;
    failing += store.failure.empty() ? 0 : 1;
  }
  page.gauge("cairn_backup_last_good_timestamp_seconds",
             "Time of the newest backup with all ranges in any store; 0: there is none.",
             number(catalog.good_ms() / 1000));
  page.gauge("cairn_backup_stores_overdue",
             "Stores whose last good backup is older than twice the period of their schedule.", number(overdue));
  page.gauge("cairn_backup_stores_failing", "Stores whose last backup has failed or was cancelled.", number(failing));
}

void add_jobs(MetricsText& page, const NodeAdmin& node) {
  const std::vector<Job> jobs = node.jobs();
  for (const Job::State state : {Job::State::kRunning, Job::State::kBlocked, Job::State::kQueued}) {
    page.gauge("cairn_jobs", "Jobs of the cluster and snapshots of this node, by state.",
               static_cast<double>(std::ranges::count(jobs, state, &Job::state)), label("state", to_string(state)));
  }
  uint64_t progress = 0;
  for (const Job& job : jobs) progress += job.state == Job::State::kRunning ? job.done : 0;
  page.gauge(
      "cairn_jobs_progress",
      "Sum of the bytes, ranges and percents that the running jobs have done; it changes while one makes progress.",
      number(progress));
}

void add_clients(MetricsText& page, const AdminSources& s) {
  const auto& client = s.clients->metrics();
  page.gauge("cairn_resp_connections", "Client connections.", number(s.clients->connections()));
  page.counter("cairn_resp_accepted_connections_total", "Client connections accepted.", client.accepted);
  page.counter("cairn_resp_rejected_connections_total", "Client connections refused: client.max.", client.rejected);
  page.counter("cairn_resp_received_bytes_total", "Bytes from clients.", client.bytes_in);
  page.counter("cairn_resp_sent_bytes_total", "Bytes to clients.", client.bytes_out);
  const std::vector<SocketSet::ThreadLoad> threads = s.clients->sockets().thread_loads();
  for (size_t i = 0; i < threads.size(); ++i) {
    page.counter("cairn_socket_thread_busy_seconds_total", "CPU time of each socket thread.",
                 number(threads[i].busy) * 1e-9, fmt::format("thread=\"{}\"", i));
  }
  for (size_t i = 0; i < threads.size(); ++i) {
    page.gauge("cairn_socket_thread_connections", "Client connections of each socket thread.",
               number(threads[i].connections), fmt::format("thread=\"{}\"", i));
  }
}

void add_sessions(MetricsText& page, const DataPlaneFacts& facts) {
  const ClientLimitMetrics& closed = facts.closed_clients;
  for (const auto& [reason, count] :
       {std::pair("query_buffer", &closed.query_buffer), std::pair("output_buffer", &closed.output_buffer),
        std::pair("idle", &closed.idle), std::pair("login", &closed.login), std::pair("killed", &closed.killed)}) {
    page.counter("cairn_resp_closed_connections_total", "Client connections closed by this node, by reason.", *count,
                 fmt::format("reason=\"{}\"", reason));
  }
  page.gauge("cairn_resp_postponed_connections", "Client connections that wait for the end of a CLIENT PAUSE.",
             number(facts.paused_clients));
  page.gauge("cairn_resp_slow_commands", "Commands in the slow log.", number(facts.slow_commands));
  page.counter("cairn_resp_commands_total", "Commands that reached a range.", facts.own.commands);
  page.counter("cairn_resp_commands_local_total", "Commands that a replica on this node ran without forwarding.",
               facts.own.commands_local);
  const auto& forwarding = facts.forwarding;
  page.counter("cairn_resp_forwarded_total", "Commands sent to another node.", forwarding.forwarded);
  page.counter("cairn_resp_forward_refused_total", "Forwarded commands that came back: not the leader.",
               forwarding.refused);
  page.counter("cairn_resp_forward_expired_total", "Commands that found no leader in time.", forwarding.expired);
  page.counter("cairn_resp_inquiries_total", "Commands whose reply was lost with a leader, and was asked for.",
               forwarding.doubted);
  page.counter("cairn_resp_forward_lost_total", "Writes whose reply was lost, and whose outcome is unknown.",
               forwarding.lost);
  const IndeterminateMetrics& unknown = facts.own.indeterminate;
  for (const auto& [cause, count] :
       {std::pair("no_majority", &unknown.no_majority), std::pair("durability", &unknown.durability),
        std::pair("cannot_tell", &unknown.cannot_tell)}) {
    page.counter("cairn_resp_indeterminate_total", "Replies INDETERMINATE to the clients of this node.", *count,
                 label("cause", cause));
  }
  page.counter("cairn_feed_events_total", "Events that ranges led here have queued for feeds.",
               facts.own.replica.feed_events);
  page.counter("cairn_feed_gaps_total", "Queues of feeds that ranges led here have dropped at their limit.",
               facts.own.replica.feed_gaps);
  page.counter("cairn_index_queries_total", "Queries of the clients of this node.", facts.own.indexes.queries);
  page.counter("cairn_index_steps_total", "Steps that build an index or empty an outbox, in ranges led here.",
               facts.own.indexes.steps);
  page.counter("cairn_index_published_total", "Documents whose terms a backfill or an outbox has published.",
               facts.own.indexes.published);
  const auto& follower_reads = facts.follower_reads;
  page.counter("cairn_follower_reads_total", "Reads that a replica here answered while it followed.",
               follower_reads.served);
  page.counter("cairn_follower_reads_rounds_total", "Times that a leader was asked for followers' reads here.",
               follower_reads.rounds);
  page.counter("cairn_follower_reads_passed_on_total", "Reads that a follower here left to the leader after all.",
               follower_reads.passed_on);
}

void add_convergent(MetricsText& page, const DataPlaneFacts& facts) {
  const ConvergentMetrics& m = facts.convergent;
  page.counter("cairn_peer_frames_total", "Frames sent to other nodes for replication and for commands.",
               facts.own.frames);
  page.counter("cairn_convergent_commands_total",
               "Commands on keys of eventually consistent ranges that this node has coordinated.", m.reads,
               "kind=\"read\"");
  page.counter("cairn_convergent_commands_total", "", m.writes, "kind=\"write\"");
  page.counter("cairn_convergent_rounds_total", "Times that such a command has waited for other replicas.", m.rounds);
  page.counter("cairn_convergent_unavailable_total", "Such commands that found no quorum.", m.unavailable);
  page.counter("cairn_convergent_read_repairs_total", "Commands that found replicas to differ.", m.read_repairs);
  page.counter("cairn_convergent_speculative_reads_total", "Slow reads that asked more replicas.", m.speculative_reads);
  page.counter("cairn_convergent_restamps_total", "Writes that met a newer stamp and were sent again.", m.restamps);
  for (const auto& [event, count] :
       {std::pair("noted", &m.hints_noted), std::pair("dropped", &m.hints_dropped),
        std::pair("stored", &m.hints_stored), std::pair("delivered", &m.hints_delivered)}) {
    page.counter("cairn_convergent_hints_total", "Hints for replicas that have missed a write.", *count,
                 fmt::format("event=\"{}\"", event));
  }
  page.gauge("cairn_convergent_hint_bytes", "Hints that wait here.", number(facts.hint_bytes));
  page.counter("cairn_convergent_rows_repaired_total", "Rows that anti-entropy has changed here.", m.rows_repaired);
  page.counter("cairn_convergent_rows_purged_total", "Rows of deleted or expired keys removed here.", m.rows_purged);
}

void add_commands(MetricsText& page, const CommandStats& stats) {
  const auto table = command_table();
  for (size_t i = 0; i < table.size(); ++i) {
    const CommandStats::Entry& entry = stats.by_command[i];
    if (entry.calls.get() == 0 && entry.rejected.get() == 0) continue;
    const std::string labels = fmt::format("command=\"{}\"", ascii_lower(table[i].name));
    page.counter("cairn_resp_calls_total", "Commands of clients of this node, by name.", entry.calls, labels);
    page.counter("cairn_resp_rejected_calls_total",
                 "Commands refused for wrong arity or missing authentication, by name.", entry.rejected, labels);
    page.counter("cairn_resp_failed_calls_total", "Commands answered with an error, by name.", entry.failed, labels);
  }
  page.counter("cairn_resp_unknown_commands_total", "Commands that do not exist.", stats.unknown);
  for (size_t family = 0; family < CommandFamilies::count(); ++family) {
    const HistogramView view = stats.times[family].view();
    const bool usual = CommandFamilies::group(family) == "string";  // there from the start, for dashboards
    if (view.total() == 0 && !usual) continue;
    page.histogram("cairn_resp_command_duration_seconds",
                   "Time from the arrival of a command until the kernel has its reply, by family.", view,
                   fmt::format("family=\"{}\",access=\"{}\"", CommandFamilies::group(family),
                               CommandFamilies::writes(family) ? "write" : "read"));
  }
}

void add_log(MetricsText& page, const DataPlaneFacts& facts) {
  const auto& log = facts.log;
  page.counter("cairn_log_syncs_total", "Durable writes of the log.", log.syncs);
  page.counter("cairn_log_written_bytes_total", "Bytes written to the log.", log.bytes_written);
  page.counter("cairn_log_segments_created_total", "Log segments made.", log.segments_created);
  page.counter("cairn_log_segments_recycled_total", "Log segments used again.", log.segments_recycled);
  page.histogram("cairn_log_sync_duration_seconds", "Time of one durable write of the log.", log.sync_duration.view());
  page.counter("cairn_log_writes_acked_total", "Acknowledged commands with effects.", facts.own.replica.writes_acked);
}

void add_consensus(MetricsText& page, const DataPlaneFacts& facts) {
  const auto& replica = facts.own.replica;
  page.counter("cairn_consensus_proposals_total", "Entries proposed.", replica.entries_proposed);
  page.counter("cairn_consensus_applied_total", "Entries applied.", replica.entries_applied);
  page.counter("cairn_consensus_leader_changes_total", "Times a replica here became leader.", replica.leader_changes);
  page.counter("cairn_consensus_indeterminate_total", "Commands answered with INDETERMINATE.", replica.indeterminate);
  page.counter("cairn_consensus_reads_total", "Replies that needed a proof of leadership.", replica.reads_by_lease,
               "by=\"lease\"");
  page.counter("cairn_consensus_reads_total", "", replica.reads_by_index, "by=\"round\"");
  page.counter("cairn_consensus_reads_total", "", replica.reads_by_witness, "by=\"witness\"");
  page.histogram("cairn_consensus_commit_duration_seconds", "Time from the proposal of a log entry to its commit.",
                 replica.commit_duration.view());
  page.histogram("cairn_consensus_apply_duration_seconds",
                 "Time to apply newly committed entries and to release their replies.", replica.apply_duration.view());
  page.counter("cairn_evaluations_total", "Commands evaluated.", replica.evaluations);
  const auto lookups = [&](const char* name, const char* help, auto member) {
    page.counter(name, help, replica.lookups.*member, "by=\"leader\"");
    page.counter(name, "", facts.follower_reads.lookups.*member, "by=\"follower\"");
  };
  lookups("cairn_keyspace_hits_total", "Keys that reading commands have found.", &KeyLookupMetrics::hits);
  lookups("cairn_keyspace_misses_total", "Keys that reading commands have not found.", &KeyLookupMetrics::misses);
  page.counter("cairn_keys_expired_total", "Keys that had expired and were deleted.", replica.lookups.expired);
  page.counter("cairn_row_fetches_total", "Evaluations that had to wait for rows from disk.", replica.row_fetches);
  page.counter("cairn_chunk_bytes_total", "Bytes of long strings proposed in chunks.", replica.chunk_bytes);
  page.counter("cairn_writes_held_total", "Writes that had to wait because flushes, eviction or a feed lagged.",
               replica.writes_held);
  page.counter("cairn_writes_behind_total",
               "Writes that had to wait because too much was proposed and not committed yet.", replica.writes_behind);
  page.counter("cairn_messages_total", "Messages that this node has sent to their subscribers.", facts.own.messages);
  page.counter("cairn_messages_dropped_total", "Times that messages could not reach the leader of their channel.",
               facts.own.messages_dropped);
  page.counter("cairn_notice_gaps_total", "Times that messages or invalidations from another node may have been lost.",
               facts.own.notice_gaps);
  page.counter("cairn_handovers_total", "Leaderships handed to the advertised owner.", facts.own.handovers);
  const auto& snapshots = facts.snapshots;
  page.counter("cairn_replica_repairs_total", "Corrupt replicas repaired by a snapshot from their leader.",
               facts.own.repairs);
  page.counter("cairn_consensus_snapshots_total", "Snapshots by direction and result.", snapshots.sent,
               "direction=\"out\",result=\"ok\"");
  page.counter("cairn_consensus_snapshots_total", "", snapshots.failed, "direction=\"out\",result=\"failed\"");
  page.counter("cairn_consensus_snapshots_total", "", snapshots.received, "direction=\"in\",result=\"ok\"");
  page.counter("cairn_consensus_snapshot_bytes_total", "Bytes of snapshots.", snapshots.bytes_sent,
               "direction=\"out\"");
  page.counter("cairn_consensus_snapshot_bytes_total", "", snapshots.bytes_received, "direction=\"in\"");
  page.counter("cairn_consensus_snapshots_damaged_total", "Snapshots refused because their files were corrupt.",
               snapshots.damaged_out, "direction=\"out\"");
  page.counter("cairn_consensus_snapshots_damaged_total", "", snapshots.damaged_in, "direction=\"in\"");
}

void add_transactions(MetricsText& page, const DataPlaneFacts& facts) {
  const TransactionMetrics& m = facts.own.transactions;
  for (const auto& [outcome, count] :
       {std::pair("committed", &m.committed), std::pair("read", &m.read), std::pair("failed", &m.failed)}) {
    page.counter("cairn_transactions_total",
                 "Commands, EXECs and scripts across ranges whose clients are here; read: it changed nothing.", *count,
                 label("outcome", outcome));
  }
  page.counter("cairn_transaction_commits_total", "Commits across ranges; each serves one or more transactions.",
               m.groups);
  page.counter("cairn_transaction_retries_total", "Attempts that met a conflict or lost their locks, and began again.",
               m.retries);
  page.histogram("cairn_transaction_duration_seconds",
                 "Time of a transaction across ranges that did not fail, with its waits and retries.",
                 m.duration.view());
  page.counter("cairn_transaction_intents_settled_total",
               "Intents whose outcome a leader here had to ask for, because no coordinator told it.", m.settled);
  page.counter("cairn_transaction_lock_waits_total",
               "Commands and transactions that waited here for a transaction across ranges.",
               facts.own.replica.lock_waits);
  page.counter("cairn_transaction_script_runs_total", "Runs of long scripts in the ranges led here.",
               facts.own.replica.script_runs);
  page.counter("cairn_transaction_write_holds_total",
               "Such runs for which all other writes of their range had to wait.", facts.own.replica.write_holds);
}

void add_intents(MetricsText& page, const TransactionFacts& facts) {
  page.gauge("cairn_transaction_open_records", "Intents and decisions of transactions in the ranges led here.",
             number(facts.intents), "kind=\"intent\"");
  page.gauge("cairn_transaction_open_records", "", number(facts.decisions), "kind=\"decision\"");
  page.gauge("cairn_transaction_oldest_intent_seconds",
             "How long this node has seen the oldest intent in the ranges that it leads; it looks every 2 s.",
             number(facts.oldest_intent_ms) / 1000);
}

void add_data_plane(MetricsText& page, const NodeAdmin& node) {
  const DataPlaneFacts facts = node.data_plane_facts();
  add_sessions(page, facts);
  add_convergent(page, facts);
  page.gauge("cairn_retained_copy_bytes", "Bytes of the outdated copies that this node keeps for a recovery.",
             number(facts.retained_copy_bytes));
  add_log(page, facts);
  add_consensus(page, facts);
  add_transactions(page, facts);
  add_store_metrics(page, facts, node.keyspace().strategy);
}

// What the replicas here say, in one pass.
struct ReplicaFacts {
  std::map<consensus::Protocol, std::pair<size_t, size_t>> roles{{consensus::Protocol::kRaft, {}}};  // leaders, others
  size_t leaderless = 0, damaged = 0;
  std::map<storage::TabletCondition, size_t> conditions;
  std::map<NodeId, uint64_t> lag;                             // of followers, the largest over the ranges led here
  std::map<RangeId, std::pair<uint64_t, uint64_t>> by_range;  // lag of its farthest follower (0 if not led), bytes
};

ReplicaFacts look_at_ranges(const NodeAdmin& node) {
  ReplicaFacts facts;
  for (const PeerView& peer : node.peers()) {
    if (peer.record.id != node.identity().node) facts.lag[peer.record.id] = 0;
  }
  for (const RangeId id : node.local_ranges()) {
    const auto [status, stats, accepts_commands] = *node.replica(id);
    uint64_t farthest = 0;
    for (const auto& peer : status.peers) {
      const uint64_t lag = known_lag_entries(status, peer);
      facts.lag[peer.member.node] = std::max(facts.lag[peer.member.node], lag);
      farthest = std::max(farthest, lag);
    }
    const bool leads = status.role == consensus::Role::kLeader;
    const bool damaged = status.suspect || stats.corrupt;
    const sharding::RangeDescriptor* row = node.directory().find_range(id);
    auto& [leaders, others] = facts.roles[consensus::protocol_of(row != nullptr ? row->keyspace_id : KeyspaceId{})];
    ++(leads ? leaders : others);
    facts.damaged += damaged ? 1 : 0;
    facts.leaderless += !damaged && status.leader.value == 0 ? 1 : 0;
    ++facts.conditions[stats.health.condition];
    facts.by_range[id] = {farthest, stats.sstable_bytes + stats.memtable_bytes};
  }
  return facts;
}

void add_ranges(MetricsText& page, const NodeAdmin& node) {
  const ReplicaFacts facts = look_at_ranges(node);
  const size_t all = node.local_ranges().size();
  for (const auto& [protocol, counts] : facts.roles) {
    const std::string labels = label("protocol", to_string(protocol));
    page.gauge("cairn_consensus_groups",
               "Replicas on this node by role. An eventually consistent replica leads its own log.",
               number(counts.first), labels + ",role=\"leader\"");
    page.gauge("cairn_consensus_groups", "", number(counts.second), labels + ",role=\"follower\"");
  }
  const size_t under_replicated = node.health().led_short_of_copies;
  const size_t unwell = std::min(all, facts.leaderless + facts.damaged + under_replicated);
  for (const auto& [state, count] :
       {std::pair("healthy", all - unwell), std::pair("leaderless", facts.leaderless),
        std::pair("damaged", facts.damaged), std::pair("under_replicated", under_replicated)}) {
    page.gauge("cairn_ranges",
               "Ranges with a replica here by state; under_replicated: led here, and a replica is lost or missing.",
               number(count), fmt::format("state=\"{}\"", state));
  }
  using enum storage::TabletCondition;
  for (const auto condition : {kOk, kRetrying, kReadOnly, kFailed}) {
    const auto found = facts.conditions.find(condition);
    page.gauge("cairn_lsm_tablets", "Replicas here by the state of their background work.",
               number(found == facts.conditions.end() ? 0 : found->second),
               fmt::format("condition=\"{}\"", storage::to_string(condition)));
  }
  for (const auto& [id, lag] : facts.lag) {
    page.gauge("cairn_consensus_follower_lag_entries",
               "Log entries that a node's replicas lack, the largest over the ranges led here.", number(lag),
               fmt::format("node=\"{}\"", id.value));
  }
  if (all > kRangesByName) return;
  for (const auto& [id, range] : facts.by_range) {
    const std::string labels = fmt::format("range=\"{}\"", id.value);
    page.gauge("cairn_range_follower_lag_entries",
               "Log entries that the farthest follower lacks; 0 where this node does not lead.", number(range.first),
               labels);
    page.gauge("cairn_range_size_bytes", "Bytes in the SSTables and memtables of this node's replica.",
               number(range.second), labels);
  }
}

void add_peers(MetricsText& page, const AdminSources& s) {
  for (const auto& [name, net] : {std::pair("data", s.data_net), std::pair("link", s.link_net)}) {
    const std::string labels = fmt::format("transport=\"{}\"", name);
    const auto& metrics = net->metrics();
    page.counter("cairn_peer_frames_sent_total", "Frames to other nodes.", metrics.frames_sent, labels);
    page.counter("cairn_peer_frames_received_total", "Frames from other nodes.", metrics.frames_received, labels);
    page.counter("cairn_peer_sent_bytes_total", "Bytes to other nodes.", metrics.bytes_sent, labels);
    page.counter("cairn_peer_disconnects_total", "Peer connections lost.", metrics.disconnects, labels);
    page.counter("cairn_peer_dropped_frames_total", "Frames that could not be queued.", metrics.dropped, labels);
  }
}

void add_loops(MetricsText& page, const AdminSources& s) {
  page.counter("cairn_loop_turns_total", "Batches of events the range loop has run.", s.loop->turns());
  for (const auto& [name, loop] : s.loops) {
    const LoopProfile::View view = loop->profile().view();
    for (size_t phase = 0; phase < LoopProfile::kPhases; ++phase) {
      page.counter("cairn_loop_seconds_total", "Where the time of the event loops goes.", number(view.ns[phase]) * 1e-9,
                   fmt::format("loop=\"{}\",phase=\"{}\"", name, LoopProfile::kPhaseNames[phase]));
    }
    page.histogram("cairn_loop_turn_duration_seconds", "Busy time of one turn of an event loop.", view.turns,
                   fmt::format("loop=\"{}\"", name));
  }
}

void add_admin(MetricsText& page, const AdminSources& s) {
  if (s.http != nullptr) {
    page.gauge("cairn_admin_connections", "Connections of the admin API.", number(s.http->open.get()));
    page.counter("cairn_admin_accepted_connections_total", "Connections that the admin API accepted.",
                 s.http->accepted);
    page.counter("cairn_admin_evicted_connections_total", "Admin connections closed to make room for new ones.",
                 s.http->evicted);
    page.counter("cairn_admin_requests_total", "Requests to the admin API.", s.http->requests);
    page.counter("cairn_admin_bad_requests_total", "Malformed requests to the admin API.", s.http->bad_requests);
    page.counter("cairn_admin_timeouts_total", "Admin requests that the node did not answer in time.",
                 s.http->timeouts);
  }
  if (s.guard == nullptr) return;
  for (const auto& [reason, count] :
       {std::pair("host", &s.guard->wrong_host), std::pair("origin", &s.guard->wrong_origin),
        std::pair("token", &s.guard->wrong_token)}) {
    page.counter("cairn_admin_refused_total", "Admin requests refused, by reason.", *count,
                 fmt::format("reason=\"{}\"", reason));
  }
}

void add_users(MetricsText& page, const AdminSources& s) {
  const Users& users = s.node->users();
  page.counter("cairn_acl_denials_total", "Commands and admin requests that a user's rules or role did not allow.",
               users.denials);
  page.counter("cairn_acl_failed_logins_total", "Logins of clients and at the admin API that have failed.",
               users.failed_logins);
  const Counter none;
  page.counter("cairn_audit_lost_lines_total", "Lines that the audit log could not take.",
               s.audit_lines_lost != nullptr ? *s.audit_lines_lost : none);
}

void add_prometheus(MetricsText& page, const PrometheusMetrics& metrics) {
  page.counter("cairn_prometheus_samples_total", "Samples of remote write.", metrics.stored, "result=\"stored\"");
  page.counter("cairn_prometheus_samples_total", "", metrics.refused, "result=\"refused\"");
  page.counter("cairn_prometheus_skipped_total", "Exemplars, histograms and metadata of remote write.",
               metrics.skipped);
  page.counter("cairn_prometheus_busy_total", "Remote writes and reads refused because too many were running.",
               metrics.busy);
}

// What takes disk and memory, part by part: the parts of the memory add up to what is resident.
void add_footprint(MetricsText& page, const Footprint& used, const HostFacts& host) {
  for (const auto& [kind, bytes] :
       {std::pair("sstables", used.tables), std::pair("unfinished_sstables", used.unfinished),
        std::pair("held", used.held), std::pair("log", used.log), std::pair("reserve", used.reserve)}) {
    page.gauge("cairn_disk_bytes", "Bytes on disk by kind.", number(bytes), fmt::format("kind=\"{}\"", kind));
  }
  page.gauge("cairn_log_live_bytes", "Bytes of the log on disk that are still needed.", number(used.log_live));
  page.gauge("cairn_lsm_open_sstables", "Open files of SSTables.", number(used.open_tables));
  page.counter("cairn_lsm_sstables_closed_total", "Files of SSTables that were closed to keep the limit of open files.",
               number(used.closed_tables));
  page.gauge("cairn_memory_budget_bytes", "What memory.budget allows the process.", number(used.budget));
  const auto subsystem = [](std::string_view name) { return fmt::format("subsystem=\"{}\"", name); };
  const auto part = [&](std::string_view name, uint64_t bytes) {
    page.gauge("cairn_memory_bytes",
               "Memory by subsystem; allocator_free: kept for reuse; other: code, stacks, replicas, and the rest.",
               number(bytes), subsystem(name));
  };
  uint64_t known = host.allocator.free();
  for (size_t i = 0; i < static_cast<size_t>(MemoryConsumer::kOther); ++i) {
    part(kMemoryConsumerNames.at(i), used.consumers.at(i).bytes);
    known += used.consumers.at(i).bytes;
  }
  part("allocator_free", host.allocator.free());
  part("other", host.process.rss_bytes - std::min(host.process.rss_bytes, known));
  using enum MemoryConsumer;
  page.counter("cairn_memory_waits_total", "Reads from disk that have waited for free memory in memory.budget.",
               number(used.consumers.at(static_cast<size_t>(kCommands)).waits));
  for (const MemoryConsumer consumer : {kCommands, kQueries, kScripts, kTransactions, kConnections}) {
    const auto i = static_cast<size_t>(consumer);
    page.counter("cairn_memory_refusals_total",
                 "Commands that were refused, and connections that were closed, for memory.budget.",
                 number(used.consumers.at(i).refusals), subsystem(kMemoryConsumerNames.at(i)));
  }
}

void add_host(MetricsText& page, const HostFacts& host) {
  page.gauge("cairn_disk_free_bytes", "Free bytes on the file system of data_dir.", number(host.disk_free_bytes));
  page.gauge("cairn_disk_size_bytes", "Size of the file system of data_dir.", number(host.disk_size_bytes));
  page.gauge("cairn_process_resident_memory_bytes", "Resident memory.", number(host.process.rss_bytes));
  page.counter("cairn_process_cpu_seconds_total", "CPU time used.",
               host.process.cpu_user_s + host.process.cpu_system_s);
  page.gauge("cairn_process_open_fds", "Open file descriptors.", number(host.open_files));
}

void add_tls(MetricsText& page, const NodeTls& tls) {
  const TlsMetrics& metrics = tls.metrics();
  for (const TlsExpiry& expiry : tls.expiries()) {
    page.gauge("cairn_tls_expiry_seconds", "Time until a certificate in use expires; negative if it has expired.",
               static_cast<double>(expiry.left_s),
               label("use", name_of(expiry.use)) + "," + label("certificate", expiry.authority ? "authority" : "node"));
  }
  for (const TlsUse use : kTlsUses) {
    const auto i = static_cast<size_t>(use);
    const std::string labels = label("use", name_of(use)) + ",result=";
    page.counter("cairn_tls_handshakes_total", "TLS handshakes that this node has answered.", metrics.handshakes[i],
                 labels + "\"ok\"");
    page.counter("cairn_tls_handshakes_total", "", metrics.failed_handshakes[i], labels + "\"failed\"");
  }
  page.counter("cairn_tls_reloads_total", "Changed certificate files, by whether they were accepted.", metrics.reloads,
               "result=\"ok\"");
  page.counter("cairn_tls_reloads_total", "", metrics.failed_reloads, "result=\"failed\"");
}

}  // namespace

HostFacts host_facts(const std::string& data_dir) {
  HostFacts facts;
  facts.process = process_facts();
  facts.open_files = count_open_files();
  facts.allocator = allocator_facts();
  std::error_code error;
  const auto space = std::filesystem::space(data_dir, error);
  if (!error) {
    facts.disk_free_bytes = space.available;
    facts.disk_size_bytes = space.capacity;
  }
  return facts;
}

std::string metrics_page(const AdminSources& s, const HostFacts& host, MetricsFormat format) {
  MetricsText page(format);
  add_node(page, s);
  add_zones(page, *s.node);
  add_cluster(page, *s.node);
  add_status_messages(page, *s.node);
  add_jobs(page, *s.node);
  add_backups(page, *s.node);
  add_clients(page, s);
  add_commands(page, *s.stats);
  add_data_plane(page, *s.node);
  add_intents(page, s.node->transactions());
  add_ranges(page, *s.node);
  add_keyspace_metrics(page, *s.node);
  const Footprint used = s.node->footprint();
  add_storage_metrics(page, *s.node, used);
  add_peers(page, s);
  add_loops(page, s);
  add_admin(page, s);
  add_users(page, s);
  if (s.tls != nullptr) add_tls(page, *s.tls);
  if (s.prometheus != nullptr) add_prometheus(page, *s.prometheus);
  add_footprint(page, used, host);
  add_host(page, host);
  return page.take();
}

}  // namespace cairn::server
