// The cluster in one document, and its nodes.
#include <fmt/format.h>

#include <algorithm>

#include "base/checksum.h"
#include "base/text.h"
#include "base/version.h"
#include "server/admin/admin_api.h"
#include "server/admin/data_routes.h"
#include "server/admin/member_status_history.h"
#include "server/admin/node_names.h"
#include "server/admin/routes/client_impact.h"
#include "server/admin/routes/routes_history.h"
#include "server/call/internal_commands.h"
#include "server/cluster/planner/advice.h"
#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/status/config_differences.h"
#include "server/cluster/wire/range_facts.h"
#include "server/node/node_admin.h"
#include "server/replica/range_status.h"
#include "server/session/users/users.h"
#include "server/tls/node_tls.h"

namespace cairn::server {
namespace {

using nlohmann::json;

json message(std::string_view name, bool error, std::string_view text, std::string_view hint,
             const std::vector<NodeId>& blamed = {}) {
  json nodes = json::array();
  for (const NodeId node : blamed) nodes.push_back(node.value);
  return {{"name", name}, {"severity", error ? "error" : "warning"}, {"text", text}, {"hint", hint}, {"nodes", nodes}};
}

json status_note(std::string_view name, std::string_view text, std::string_view hint) {
  return {{"name", name}, {"severity", "note"}, {"text", text}, {"hint", hint}};
}

struct LocalCounts {
  size_t leading = 0, leaderless = 0, damaged = 0;
};

LocalCounts count_replicas(const NodeAdmin& node) {
  LocalCounts counts;
  for (const RangeId id : node.local_ranges()) {
    const RangeStatus status = *node.replica(id);
    // A convergent replica leads only a log of its own, and not its range.
    const sharding::RangeDescriptor* row = node.directory().find_range(id);
    const bool convergent = row != nullptr && consensus::is_convergent(row->keyspace_id);
    counts.leading += !convergent && status.consensus.role == consensus::Role::kLeader ? 1 : 0;
    counts.leaderless += status.consensus.leader.value == 0 ? 1 : 0;
    counts.damaged += status.consensus.suspect || status.tablet.corrupt ? 1 : 0;
  }
  return counts;
}

json notes_of(const HealthSummary& health, const Advice& advice) {
  json list = json::array();
  for (const HealthMessage& m : health.notes) list.push_back(status_note(m.name, m.text, m.hint));
  for (const HealthMessage& m : advice.notes) list.push_back(status_note(m.name, m.text, m.hint));
  return list;
}

json messages_of(const NodeAdmin& node, const Advice& advice, const std::string& not_ready) {
  json list = json::array();
  for (const HealthMessage& m : node.health().messages) {
    list.push_back(message(m.name, m.error, m.text, m.hint, m.nodes));
  }
  for (const HealthMessage& m : advice.warnings) list.push_back(message(m.name, m.error, m.text, m.hint, m.nodes));
  if (!not_ready.empty()) {
    list.push_back(message("not_ready", false, not_ready, "This resolves automatically once enough nodes are up."));
  }
  return list;
}

void add_tls_messages(json& list, const NodeAdmin& node, const NodeTls& tls) {
  constexpr std::string_view kRenew = "Replace it; the node loads the new one within 10 s.";
  for (const std::string& text : near_ends(tls.expiries()))
    list.push_back(message("certificate_expires", false, text, kRenew));
  for (const PeerView& peer : node.peers()) {
    const std::optional<TlsFacts> facts = node.report_of(peer.record.id).tls;
    if (peer.record.id == node.identity().node || !facts || !facts->certificate_ends) continue;
    list.push_back(
        message("certificate_expires", false,
                fmt::format("a certificate of node {} expires within 14 days, has expired, cannot be loaded, "
                            "or does not fit that of another node",
                            peer.record.id.value),
                "That node names the file. " + std::string(kRenew)));
  }
  for (const std::string& fault : tls.faults()) {
    list.push_back(message("certificate_not_loaded", false, fault,
                           "The old certificates stay in use, but the node would not start again. Fix the file."));
  }
}

void add_tls_findings(json& warnings, json& notes, const TlsFindings& findings) {
  for (const std::string& text : findings.of_peers) {
    warnings.push_back(message(
        "certificate_refused", false, text,
        "Restart neither node yet. Give all nodes every CA that is in use, or put the earlier certificate back."));
  }
  for (const std::string& text : findings.of_expired_peers) {
    warnings.push_back(
        message("certificate_refused", false, text, "Restart neither node yet. Renew the certificate of that node."));
  }
  for (const std::string& text : findings.of_clients)
    notes.push_back(status_note("certificate_unfit", text, "Replace it; the node loads the new one within 10 s."));
}

// Only a password that lets anybody in is a warning. A node beyond loopback must have one, used or not.
void add_idle_settings(json& warnings, json& notes, const Users& users) {
  for (const acl::IdleSetting& idle : acl::idle_settings({*users.table(), users.locks})) {
    if (idle.key == "requirepass" && acl::lets_anybody_in(*users.table(), true)) {
      warnings.push_back(message("requirepass_unused", false,
                                 "requirepass is set, but the user `default` is nopass: clients need no password",
                                 "Send ACL SETUSER default >PASSWORD, or switch that user off."));
    } else {
      notes.push_back(status_note("setting_unused", idle.text, "Do not rely on this key."));
    }
  }
}

void add_config_differences(json& warnings, json& notes, const NodeAdmin& node) {
  const ConfigDifferences found =
      compare_configs(reported_configs(node), node.directory().settings(), node.cluster_level());
  for (const auto& m : found.warnings) warnings.push_back(message(m.name, false, m.text, m.hint));
  for (const auto& m : found.notes) notes.push_back(status_note(m.name, m.text, m.hint));
}

void add_names_of_blamed(json& messages, const Directory& directory) {
  for (json& one : messages) {
    json names = json::array();
    for (const json& node : one.at("nodes")) names.push_back(node_name(directory, NodeId{node.get<uint64_t>()}));
    one["node_names"] = std::move(names);
  }
}

json decisive_json(const HealthSummary& health, const Directory& directory) {
  json list = json::array();
  for (const auto& [node, ranges] : health.decisive)
    list.push_back({{"node", node.value}, {"name", node_name(directory, node)}, {"ranges", ranges}});
  return list;
}

void cluster(const AdminSources& s, const AdminDone& done) {
  const NodeAdmin& node = *s.node;
  std::string why;
  const bool ready = node.cluster_ready(&why);
  const auto peers = node.peers();
  const auto reachable = static_cast<size_t>(
      std::count_if(peers.begin(), peers.end(), [](const PeerView& peer) { return peer.reachable; }));
  const LocalCounts counts = count_replicas(node);
  const HealthSummary& health = node.health();
  const Advice advice = node.advice();
  json messages = messages_of(node, advice, ready ? "" : why);
  json notes = notes_of(health, advice);
  add_idle_settings(messages, notes, node.users());
  add_config_differences(messages, notes, node);
  if (s.tls_findings) add_tls_findings(messages, notes, s.tls_findings());
  if (s.tls != nullptr) add_tls_messages(messages, node, *s.tls);
  add_client_impact(messages, node);
  add_names_of_blamed(messages, node.directory());
  done(json_reply({{"id", to_hex(node.identity().cluster)},
                   {"version", kVersion},
                   {"node", node.identity().node.value},
                   {"node_name", node_name(node.directory(), node.identity().node)},
                   {"ready", ready},
                   {"status", messages.empty()   ? "ok"
                              : health.failing() ? "failing"
                                                 : "degraded"},
                   {"messages", messages},
                   {"notes", notes},
                   {"level", std::max(node.identity().level_in_force(), node.directory().level())},
                   {"epoch", node.directory().slot_map().version},
                   {"nodes", {{"total", peers.size()}, {"reachable", reachable}}},
                   {"ranges",
                    {{"total", node.directory().ranges().size()},
                     {"local", node.local_ranges().size()},
                     {"led_here", counts.leading},
                     {"leaderless", counts.leaderless},
                     {"damaged", counts.damaged}}},
                   {"copies",
                    {{"ranges", health.ranges},
                     {"leaderless", health.leaderless},
                     {"refusing_writes", health.refusing},
                     {"short_of_copies", health.short_of_copies},
                     {"decisive_nodes", decisive_json(health, node.directory())}}},
                   {"keyspaces", keyspaces_json(node)},
                   {"serves_all_keys", serves_all_keys(node)},
                   {"can_lose_one_more_node", ready && health.survives_a_loss()}}));
}

json facts_json(const NodeFacts& facts) {
  return {{"version", facts.version},
          {"uptime_s", facts.uptime_s},
          {"commands_per_s", facts.commands_per_s},
          {"memory_bytes", facts.memory_bytes},
          {"disk_bytes", facts.disk_bytes},
          {"disk_free_bytes", facts.disk_free_bytes},
          {"disk_size_bytes", facts.disk_size_bytes},
          {"disk_room_bytes", facts.disk ? facts.disk->room_bytes : facts.disk_free_bytes}};
}

json node_json(const NodeAdmin& node, const MemberStatusHistory& watch, const PeerView& peer) {
  const bool self = peer.record.id == node.identity().node;
  const auto down = watch.down_since_ms(peer.record.id);
  const PeerReportFacts report = node.report_of(peer.record.id);
  const std::optional<NodeFacts> facts = self ? watch.own() : report.facts;
  size_t owned = 0, held = 0;
  uint64_t bytes = 0;
  for (const auto& [id, range] : node.directory().ranges()) {
    owned += !consensus::is_convergent(range.keyspace_id) && node.directory().owner(id) == peer.record.id ? 1 : 0;
    if (std::ranges::none_of(range.members, [&](const auto& member) { return member.first == peer.record.id; }))
      continue;
    ++held;
    if (const RangeFacts* told = node.range_facts(id)) bytes += told->bytes;
  }
  return {{"id", peer.record.id.value},
          {"name", peer.record.name},
          {"client_addr", peer.record.addresses.any_client()},
          {"tls_addr", peer.record.addresses.tls},
          {"peer_tls", report.tls ? json(config::name_of(report.tls->peer_step)) : json(nullptr)},
          {"cluster_addr", peer.record.cluster_address},
          {"internal_addr", peer.record.internal.client},
          {"peer_addr", peer.record.addresses.peer},
          {"admin_addr", peer.record.addresses.admin},
          {"incarnation", peer.incarnation.value},
          {"state", peer.reachable ? "reachable" : "unreachable"},
          {"down_since", peer.reachable || !down ? json(nullptr) : json(*down / 1000)},
          {"facts", facts && !facts->version.empty() ? facts_json(*facts) : json(nullptr)},
          {"self", self},
          {"disk_full", !report.has_room},
          {"ranges_owned", owned},
          {"membership", to_string(peer.record.membership)},
          {"zone", peer.record.zone},
          {"machine", peer.record.machine},
          {"bytes_held", bytes},
          {"ranges_held", held}};
}

void nodes(const AdminSources& s, const MemberStatusHistory& watch, const AdminDone& done) {
  json list = json::array();
  for (const auto& peer : s.node->peers()) list.push_back(node_json(*s.node, watch, peer));
  done(json_reply(list));
}

void node_by_id(const AdminSources& s, const MemberStatusHistory& watch, uint64_t id, const AdminDone& done) {
  for (const auto& peer : s.node->peers()) {
    if (peer.record.id.value == id) return done(json_reply(node_json(*s.node, watch, peer)));
  }
  done(Problem{.status = 404, .detail = fmt::format("no node {}", id), .hint = "/v1/nodes lists them.", .field = "id"}
           .reply());
}

}  // namespace

void add_cluster_routes(RouteTable& table, const AdminSources& s) {
  const auto watch = std::make_shared<MemberStatusHistory>(s);
  watch->start();
  table.push_back({.method = "GET",
                   .path = "/v1/cluster",
                   .id = "getCluster",
                   .summary = "Cluster health, with the cause of each problem",
                   .access = Access::kViewer,
                   .runs_on = RunsOn::kRangeLoop,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, "Cluster", "As far as this node sees"}},
                   .run = [&s](const CallPointer&, const AdminDone& done) { cluster(s, done); }});
  table.push_back(history_route(s, watch));
  table.push_back(
      {.method = "GET",
       .path = "/v1/nodes",
       .id = "listNodes",
       .summary = "The nodes, and whether this one reaches them",
       .access = Access::kViewer,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = {},
       .body = {},
       .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/Node"}})", "All members"}},
       .run = [&s, watch](const CallPointer&, const AdminDone& done) { nodes(s, *watch, done); }});
  table.push_back(
      {.method = "GET",
       .path = "/v1/nodes/{id}",
       .id = "getNode",
       .summary = "One node",
       .access = Access::kViewer,
       .runs_on = RunsOn::kRangeLoop,
       .parameters =
           {{.name = "id", .kind = ParameterKind::kNode, .help = "number or name of the node", .example = "1"}},
       .body = {},
       .answers = {{200, kJson, "Node", "The node"}, {404, kProblemJson, "Problem", "No such node"}},
       .run = [&s, watch](const CallPointer& call, const AdminDone& done) {
         node_by_id(s, *watch, call->number("id").value_or(0), done);
       }});
}

}  // namespace cairn::server
