// The ring of consistent hashing: its virtual nodes, and where the ranges of a keyspace fall on it.
#include <cmath>
#include <map>

#include "server/admin/admin_api.h"
#include "server/admin/node_names.h"
#include "server/admin/replica_calls.h"
#include "server/node/node_admin.h"
#include "sharding/hash_ring.h"
#include "sharding/placement.h"

namespace cairn::server {
namespace {

using nlohmann::json;

double fraction_of_hash_ring(uint64_t hashes) { return std::ldexp(static_cast<double>(hashes), -64); }

sharding::HashRing build_ring_of_up_nodes(const Directory& directory) {
  std::vector<sharding::RingNode> members;
  for (const auto& [id, record] : directory.nodes()) {
    if (record.membership == Membership::kUp) members.push_back({id, 1});
  }
  return sharding::HashRing(members);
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

json ring_range_json(const sharding::HashRing& ring, const sharding::RangeDescriptor& row, size_t replication_factor) {
  const uint64_t place = sharding::ring_place(row.first_slot);
  json owners = json::array(), replicas = json::array();
  for (const NodeId node : ring.owners(place, replication_factor)) owners.push_back(node.value);
  for (const auto& [node, replica] : row.members) replicas.push_back(node.value);
  return {{"id", row.id.value}, {"at", fraction_of_hash_ring(place)}, {"owners", owners}, {"replicas", replicas}};
}

void reply_with_hash_ring(const Directory& directory, const std::string& name, const AdminDone& done) {
  const auto keyspace = directory.keyspace_named(name);
  if (!keyspace) return done(no_keyspace("keyspace").reply());
  const sharding::HashRing ring = build_ring_of_up_nodes(directory);
  json out = {{"keyspace", name},
              {"rebalancing", sharding::to_string(directory.rebalancing(*keyspace))},
              {"virtual_nodes", sharding::HashRing::kVirtualNodes},
              {"ranges", json::array()}};
  add_ring_points_to_json(out, ring, directory);
  for (const auto& [id, row] : directory.ranges()) {
    if (row.keyspace_id == *keyspace && !is_ordered(*keyspace))
      out["ranges"].push_back(ring_range_json(ring, row, directory.replication_factor(*keyspace)));
  }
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
       .parameters = {{.name = "keyspace", .help = "name of a keyspace; default: default", .example = "default"}},
       .body = {},
       .answers = {{200, kJson, "Ring", "Of the nodes that are not drained and do not leave"},
                   {404, kProblemJson, "Problem", "No such keyspace"}},
       .run = [&s](const CallPointer& call, const AdminDone& done) {
         const std::string* name = call->text("keyspace");
         reply_with_hash_ring(s.node->directory(), name != nullptr ? *name : "default", done);
       }});
}

}  // namespace cairn::server
