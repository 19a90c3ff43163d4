// The row of the system range that lists the nodes which may not know yet that the cluster requires a login.
#pragma once

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/fields.h"

namespace cairn::server {

// The row is written before the change that closes the cluster, so no crash can leave that change without it.
struct OpenNodes {
  uint64_t users_version = 0;  // A node that has this version of the users, or a later one, requires a login.
  std::vector<NodeId> nodes;

  template <class Io>
  friend void fields(Io& io, OpenNodes& row) {
    io(row.users_version, row.nodes);
  }
  friend bool operator==(const OpenNodes&, const OpenNodes&) = default;
  bool contains(NodeId node) const { return std::ranges::count(nodes, node) != 0; }
  // Removes the nodes that are known to have `version` of the users, if that is recent enough.
  void confirm(const std::set<NodeId>& confirmed, uint64_t version) {
    if (version >= users_version) std::erase_if(nodes, [&](NodeId node) { return confirmed.contains(node); });
  }
  std::string encode() const { return encode_fields(kFormat, *this); }
  static OpenNodes decode(std::string_view row) {
    // The function of the same name in hash_fields.h would hide this one.
    return cairn::decode_fields<OpenNodes>(kFormat, row).value_or(OpenNodes());
  }

  static constexpr uint8_t kFormat = 1;
};

}  // namespace cairn::server
