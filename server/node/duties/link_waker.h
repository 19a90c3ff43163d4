// In a large cluster, idle links are quiesced and send fewer heartbeats (node_links.h). This class keeps a link active
// while it carries consensus messages or forwarded commands, or while a serving leader's lease depends on it. Safety
// does not depend on this: a leader without a lease confirms reads with a quorum, which activates the links.
#pragma once

#include <map>
#include <memory>
#include <string_view>

#include "base/types.h"
#include "server/node/duties/node_part.h"

namespace cairn::server {

class LinkDriver;

class LinkWaker : NodePart {
 public:
  // `links` is null until the node has an identity.
  LinkWaker(const NodePart& part, const std::unique_ptr<LinkDriver>& links) : NodePart(part), links_(links) {}

  void tick(Instant now);

 private:
  Duration renewal_interval() const;
  void set_wake_on_sent_frames(bool observing);
  void wake_voters_of_serving_leaders(Instant now);
  void keep_link_awake(NodeId peer, Instant now);

  const std::unique_ptr<LinkDriver>& links_;
  bool observing_ = false;
  Instant scan_at_ = 0;
  std::map<NodeId, Instant> renew_at_;    // The link to each peer is not woken again before this time.
  std::map<RangeId, uint64_t> commands_;  // What each leader on this node had served at the last scan.
};

}  // namespace cairn::server
