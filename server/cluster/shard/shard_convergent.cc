// What a shard does for its convergent ranges.
#include "server/cluster/duties/health.h"
#include "server/cluster/shard/shard.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr uint64_t kCongestedBytes = 32U << 20;
}  // namespace

bool Shard::is_congested(NodeId peer) const {
  return env_.data->queued_bytes(peer, Channel::kData) + env_.data->queued_bytes(peer, Channel::kLarge) >
         kCongestedBytes;
}

bool Shard::has_room_on(NodeId node) const { return host_.health().has_room(node); }

void Shard::pass_on(CommandCall call, RangeId range, std::function<void(std::string_view)> done) {
  call.target = {ReplyTarget::Kind::kCallback, {}, router_.add_callback(std::move(done)), 0, 0,
                 call.target.consistency};
  router_.redispatch(call, range);
}

void Shard::renew(RangeId range) {
  if (ranges_.find(range)->applier().changes_tablet()) return;
  metrics_.repairs.add_owned();
  ranges_.destroy(range);
}

}  // namespace cairn::server
