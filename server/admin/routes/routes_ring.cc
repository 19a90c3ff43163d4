// The ring of consistent hashing: its virtual nodes, and where the ranges of a keyspace fall on it.
#include <cmath>
#include <map>

#include "server/admin/admin_api.h"
#include "server/admin/node_names.h"
#include "server/admin/replica_calls.h"
#include "server/call/keyspace_choices.h"
#include "server/cluster/state/replication_rules.h"
#include "server/node/node_admin.h"
#include "sharding/hash_ring.h"
#include "sharding/placement.h"
#include "sharding/ring_order.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

using nlohmann::json;

double fraction_of_hash_ring(uint64_t hashes) { return std::ldexp(static_cast<double>(hashes), -64); }

// Where the ring alone places replicas, a drained node keeps its place on it. A node whose replicas are replaced has
// none.
std::vector<sharding::NodeCondition> nodes_on_ring(const NodeAdmin& node, bool ring_only) {
  std::vector<sharding::NodeCondition> nodes;
  for (const PeerView& peer : node.peers()) {
    if (peer.is_dead) continue;
    const NodeRecord& record = peer.record;
    if (ring_only && !record.leaves()) {
      nodes.push_back({.id = record.id, .zone = record.zone, .machine = record.machine});
    } else if (record.membership == Membership::kUp) {
      nodes.push_back({.id = record.id});
    }
  }
  return nodes;
}

// A point owns the arc that ends at it.
void add_ring_points_to_json(json& out, const sharding::HashRing& ring, const Directory& directory) {
  std::map<NodeId, double> shares;
  uint64_t before = ring.empty() ? 0 : ring.points().back().hash;
  out["points"] = out["nodes"] = json::array();
  for (const auto& [hash, node] : ring.points()) {
    out["points"].push_back({{"at", fraction_of_hash_ring(hash)}, {"node", node.value}});
    shares[node] += fraction_of_hash_ring(hash - std::exchange(before, hash));
  }
  for (const auto& [node, share] : shares)
    out["nodes"].push_back({{"node", node.value}, {"name", node_name(directory, node)}, {"share", share}});
}

json ring_ranges_json(const Directory& directory, KeyspaceId keyspace, const sharding::HashRing& ring,
                      const std::vector<const sharding::NodeCondition*>& nodes) {
  const KeyspaceRecord& record = directory.keyspace(keyspace);
  sharding::RingOrder order;
  json ranges = json::array();
  for (const auto& [id, row] : directory.ranges()) {
    if (row.keyspace_id != keyspace || is_ordered(keyspace)) continue;
    const uint64_t place = sharding::ring_place(row.first_slot);
    json range = {
        {"id", id.value}, {"at", fraction_of_hash_ring(place)}, {"owners", json::array()}, {"replicas", json::array()}};
    for (const NodeId node : order.owners(row.first_slot, nodes, directory.replication_factor(keyspace)))
      range["owners"].push_back(node.value);
    for (const auto& [node, replica] : row.members) range["replicas"].push_back(node.value);
    if (record.replication.sloppy && is_placed_by_ring_only(record)) {
      for (const NodeId node : ring.owners(place, 2 * row.members.size())) {
        if (row.replica_on(node).value == 0) range["stand_ins"].push_back(node.value);
      }
    }
    ranges.push_back(std::move(range));
  }
  return ranges;
}

// A prefix rule may store the key in another keyspace than the one that the caller has named.
json ring_key_json(const NodeAdmin& node, KeyspaceId selected, std::string_view key) {
  const KeyspaceId keyspace = node.keyspace_choices().keyspace_of({.keyspace = selected}, key);
  json out = {{"keyspace", is_default(keyspace) ? "default" : node.directory().keyspace(keyspace).name}};
  if (!is_ordered(keyspace)) out["slot"] = sharding::key_slot(key);
  if (const auto range = node.directory().range_map().locate({keyspace, sharding::key_slot(key)}, key))
    out["range"] = range->value;
  return out;
}

void reply_with_hash_ring(const NodeAdmin& node, const std::string& name, const std::string* key,
                          const AdminDone& done) {
  const Directory& directory = node.directory();
  const auto keyspace = directory.keyspace_named(name);
  if (!keyspace) return done(no_keyspace("keyspace").reply());
  const bool ring_only = is_placed_by_ring_only(directory.keyspace(*keyspace));
  const std::vector<sharding::NodeCondition> conditions = nodes_on_ring(node, ring_only);
  std::vector<sharding::RingNode> members;
  std::vector<const sharding::NodeCondition*> nodes;
  for (const sharding::NodeCondition& condition : conditions) {
    members.push_back({condition.id, 1});
    nodes.push_back(&condition);
  }
  const sharding::HashRing ring(members);
  json out = {{"keyspace", name},
              {"rebalancing", sharding::to_string(directory.rebalancing(*keyspace))},
              {"ring_only", ring_only},
              {"virtual_nodes", sharding::HashRing::kVirtualNodes},
              {"ranges", ring_ranges_json(directory, *keyspace, ring, nodes)}};
  add_ring_points_to_json(out, ring, directory);
  if (key != nullptr) out["key"] = ring_key_json(node, *keyspace, *key);
  done(json_reply(out));
}

}  // namespace

void add_ring_routes(RouteTable& table, const AdminSources& s) {
  table.push_back(
      {.method = "GET",
       .path = "/v1/ring",
       .id = "getRing",
       .summary = "The hash ring with its virtual nodes, and the places of a keyspace's ranges on it",
       .access = Access::kViewer,
       .parameters = {{.name = "keyspace", .help = "name of a keyspace; default: default", .example = "default"},
                      {.name = "key",
                       .kind = ParameterKind::kBytes,
                       .help = "also tell the slot and the range of this key",
                       .example = "user:42"}},
       .body = {},
       .answers = {{200, kJson, "Ring", "The ring of the nodes that can own ranges of the keyspace"},
                   {404, kProblemJson, "Problem", "No such keyspace"}},
       .run = [&s](const CallPointer& call, const AdminDone& done) {
         const std::string* name = call->text("keyspace");
         reply_with_hash_ring(*s.node, name != nullptr ? *name : "default", call->text("key"), done);
       }});
}

}  // namespace cairn::server
