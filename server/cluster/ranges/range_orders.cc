#include "server/cluster/ranges/range_orders.h"

#include "server/cluster/shard/shard.h"
#include "server/cluster/wire/requests.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr Duration kTellAgainAfter = 100 * kMillisecond;  // the leader of group 0 keeps it in memory only
}  // namespace

void RangeOrders::tick() {
  for (const RangeId range : node_.directory.ordered()) {
    if (Replica* replica = shard_.ranges_.find(range)) shard_.touch(*replica);
  }
}

void RangeOrders::pursue(Replica& replica) {
  if (!node_.directory_loaded || !node_.directory.ordered().contains(replica.range())) return;
  const sharding::RangeDescriptor row = *node_.directory.find_range(replica.range());
  if (replica.convergent() && !shard_.ranges_.is_named(replica, row)) return;
  replica.pursue(row);
  const std::pair order(row.id, row.serial);
  const bool carried_out =
      replica.convergent() ? shard_.convergent_.has_carried_out(row) : replica.has_carried_out(row);
  if (!carried_out || !told_.insert(order).second) return;
  const Request done{.kind = Request::Kind::kCarriedOut,
                     .range = row.id,
                     .node = node_.identity.node,
                     .serial = row.serial,
                     .position = replica.tablet().applied()};
  shard_.router_.ask_leader(
      kRequestCommand, kSystemRange,
      [this, order](std::string_view) { shard_.run_after(kTellAgainAfter, [this, order] { told_.erase(order); }); },
      done.encode());
}

}  // namespace cairn::server
