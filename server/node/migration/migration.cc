#include "server/node/migration/migration.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"
#include "server/cluster/wire/peer_frames.h"

namespace cairn::server {
namespace {
// The first release does not understand the question, so a node that names no cluster may be of this one.
bool is_old_member(const Identity& identity, const PeerSighting& peer) {
  const auto reply = peer.answer ? LifeReplyFrame::decode(*peer.answer) : std::nullopt;
  return peer.build == PeerBuild::kOld && (!reply || reply->cluster == identity.cluster);
}
}  // namespace

bool needs_migration(const Identity& identity) { return identity.node.value != 0 && identity.level < kOldestLevel; }

Identity migrated(Identity identity) {
  if (!needs_migration(identity)) return identity;
  identity.level = kBuildLevel;
  identity.is_migrating = true;
  return identity;
}

std::set<std::string> addresses_to_ask_before_migration(const Identity& identity, const std::vector<PeerHint>& peers,
                                                        const std::vector<std::string>& join,
                                                        const std::string& own_address) {
  std::set<std::string> addresses(join.begin(), join.end());
  addresses.insert(identity.address);
  for (const PeerHint& peer : peers) addresses.insert(peer.address);
  addresses.erase(own_address);
  addresses.erase("");
  return addresses;
}

// Without a node id, the receiver neither records nor judges a life.
std::string migration_question(const Identity& identity) {
  return LifeFrame{identity.uuid, identity.cluster, {}, {}, 0, false, {}}.encode();
}

Result<void> check_peers_before_migration(const Identity& identity, std::span<const PeerSighting> peers) {
  CAIRN_ASSERT(needs_migration(identity));
  const auto old = std::ranges::find_if(peers, [&](const PeerSighting& peer) { return is_old_member(identity, peer); });
  if (old != peers.end()) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("this node's data is below level {0}, and the node at {1} still runs an older version. A "
                             "rolling upgrade must start from 0.{0}, so nothing was changed. Either upgrade node by "
                             "node to 0.{0}, and wait until `cairnd status` shows level {0}; or stop all nodes that "
                             "run an older version, and then start them with this one",
                             kOldestLevel, old->address)};
  }
  const auto unknown = std::ranges::find(peers, PeerBuild::kUnknown, &PeerSighting::build);
  if (unknown == peers.end()) return {};
  return Error{ErrorCode::kUnavailable,
               fmt::format("this node's data is below level {}, and can be upgraded only while no node runs an older "
                           "version. That cannot be ruled out for {} ({}), so nothing was changed. Give this node the "
                           "same peer.secret and peer.tls, or stop that process",
                           kOldestLevel, unknown->address,
                           unknown->answer ? "it has not named its version" : unknown->answer.error().message)};
}

}  // namespace cairn::server
