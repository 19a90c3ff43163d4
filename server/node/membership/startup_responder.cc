#include "server/node/membership/startup_responder.h"

#include <algorithm>

namespace cairn::server {

Incarnation known_incarnation_if_outdated(const PeerHint& known, const LifeFrame& asking) {
  const bool other = asking.incarnation == known.incarnation && known.life != 0 && known.life != asking.life;
  return asking.incarnation < known.incarnation || other ? known.incarnation : Incarnation{};
}

void StartupResponder::on_call(std::string request, Transport::CallDone done) {
  const auto asking = LifeFrame::decode(request);
  if (!asking) return done(Error{ErrorCode::kUnavailable, "this node is loading its data"});
  // The reply has no node id, which makes the caller ask again, because nothing can be recorded during startup.
  LifeReplyFrame reply{{}, identity_.uuid, identity_.cluster, {}, life_};
  const auto known = std::ranges::find(peers_, asking->node, &PeerHint::node);
  if (asking->cluster == identity_.cluster && known != peers_.end())
    reply.newer = known_incarnation_if_outdated(*known, *asking);
  done(reply.encode());
}

}  // namespace cairn::server
