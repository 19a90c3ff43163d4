// Finds the leader zones of each keyspace, and its primary and standby zone (docs/operating/two-data-centers.md). Pure.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_place.h"
#include "base/types.h"
#include "sharding/zone_quotas.h"

namespace cairn::server {

class Directory;
struct KeyspaceRecord;

// It is valid until the directory changes.
class TwoZones {
 public:
  // Zones are counted by membership, so an outage changes nothing. A node without a zone is a third failure domain. But
  // the record of a new node also lacks its zone, so that counts only if the node has a replica, or is known to have no
  // zone (`has_zoneless_node`).
  explicit TwoZones(const Directory& directory, bool has_zoneless_node = false);

  // Returns the zones that a keyspace follows unless it names its own: those of `cluster.primary_zone`, or else, in a
  // cluster of two zones, those of `default`.
  std::vector<std::string> inherited_zones() const;
  // Returns the zones that are in force. The system range has those of `default`, for which the setting always wins.
  std::vector<std::string> leader_zones(KeyspaceId keyspace = {}) const;
  std::vector<std::string> leader_zones_of(const KeyspaceRecord& record) const;  // It is not that of `default`.
  // Returns the zones that a new keyspace must name to be placed like `source`. It names none that it would inherit,
  // or it would miss the next switchover.
  std::vector<std::string> zones_to_copy_from(KeyspaceId source) const;

  sharding::ZoneQuotas quotas(KeyspaceId keyspace = {}) const;
  sharding::ZoneQuotas quotas(const std::vector<std::string>& leader_zones, uint32_t replicas,
                              uint32_t accept_quorum) const;

  bool is_in(NodeId node, std::string_view zone) const;
  size_t count_in(const std::vector<NodeId>& nodes, std::string_view zone) const;

 private:
  const Directory& directory_;
  std::set<std::string_view> zones_;  // Invariant: there are two, or none if no keyspace can have a primary zone.
};

}  // namespace cairn::server
