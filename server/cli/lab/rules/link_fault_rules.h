// Which links between the nodes of a lab are cut, and which are slow. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"

namespace cairn::server {

// The longest delay of a link. A handshake between nodes needs three trips, and times out after 5 s.
inline constexpr uint32_t kLinkDelayMsMax = 1000;

// One direction of the link between two nodes.
struct LabLink {
  bool cut = false;
  uint32_t delay_ms = 0;  // Both directions have the same delay.
};

// A side is the number of a node or the name of a site. Without `b` the change concerns the links from `a` to all
// other nodes. Without both, kDelay concerns the links between sites, and kHeal all links.
struct LinkChange {
  enum class Kind : uint8_t { kCut, kPart, kDelay, kHeal };  // kPart is kCut for sites; kHeal ends delays too
  Kind kind = Kind::kHeal;
  std::string a = {}, b = {};
  uint32_t delay_ms = 0;
  bool one_way = false;  // A cut stops only what `a` sends to `b`.
};

class LinkFaultRules {
 public:
  // An empty `site` means that the node is in none.
  void add_node(uint64_t node, std::string site) { sites_[node] = std::move(site); }
  // Returns what befalls the bytes that `from` sends to `to`. A node that the lab has not started has no faults.
  LabLink faults_between(uint64_t from, uint64_t to) const;
  // Returns a line on what it has done. After an error nothing has changed.
  Result<std::string> apply(const LinkChange& change);

 private:
  using Pair = std::pair<uint64_t, uint64_t>;  // The sender comes first.
  struct Side {
    std::vector<uint64_t> nodes;
    std::string name;  // What messages call this side.
  };
  Result<Side> resolve_node_or_site(std::string_view word, bool site_only) const;
  Side nodes_outside(const Side& side) const;
  std::string describe_valid_sides(bool site_only) const;
  std::vector<Pair> all_node_pairs(bool across_sites) const;
  void apply_to_node_pairs(const std::vector<Pair>& pairs, const LinkChange& change);
  void apply_to_one_direction(const Pair& pair, const LinkChange& change);

  std::map<uint64_t, std::string> sites_;  // The site of each node.
  std::map<Pair, LabLink> links_;
};

}  // namespace cairn::server
