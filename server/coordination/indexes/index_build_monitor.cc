#include "server/coordination/indexes/index_build_monitor.h"

#include "server/cluster/state/node_state.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr uint8_t kPercentStep = 10;
// After a status query, the monitor pauses for this multiple of the query's duration.
constexpr Duration kRestOfLook = 4;
}  // namespace

void IndexBuildMonitor::poll_unfinished_index_builds() {
  std::erase_if(next_look_, [&](const auto& look) { return look.second <= loop_.now(); });
  if (node_.directory.all_indexes().empty()) return;
  if (const Replica* system = ranges_.find(kSystemRange); system == nullptr || !system->leads()) return;
  for (const auto& [keyspace, known] : node_.directory.all_indexes()) {
    for (const IndexRecord::Index& index : known.record.indexes) {
      if (index.percent == IndexRecord::kBuilt || !index.failure.empty()) continue;
      if (next_look_.try_emplace({keyspace, index.definition.id}, kNever).second)
        poll_and_store_build_progress(keyspace, index.definition, index.percent);
    }
  }
}

void IndexBuildMonitor::poll_and_store_build_progress(KeyspaceId keyspace, const search::Definition& definition,
                                                      uint8_t known_percent) {
  const uint32_t index = definition.id;
  const auto rest = [this, keyspace, index, began = loop_.now()](std::string_view /*reply*/) {
    next_look_[{keyspace, index}] = loop_.now() + std::min((loop_.now() - began) * kRestOfLook, 2 * kSecond);
  };
  const auto tell = [=, this](const indexing::StatusPage& all, std::string_view error) {
    const uint64_t passed = std::min<uint64_t>(all.slots_passed * 100 / sharding::kSlots, IndexRecord::kBuilt - 1);
    const uint64_t percent =
        all.slots_built == sharding::kSlots ? IndexRecord::kBuilt : passed / kPercentStep * kPercentStep;
    if (!error.empty() || percent <= known_percent) return rest(error);
    system_rows_.submit_to_system_leader(
        {.kind = Request::Kind::kTellOfIndex, .node = {percent}, .slot = keyspace.value, .serial = index}, rest);
  };
  const CommandCall call{nullptr, {}, {keyspace, 0}, 2, {{ReplyTarget::Kind::kCallback, {}, 0, 0}}};
  gather_index_status_from_ranges({loop_, ranges_, range_router_}, call, definition, false, tell);
}

}  // namespace cairn::server
