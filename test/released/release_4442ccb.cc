// A user of the library headers of the releases 4442ccb and d58c835, which differ only in comments. The programs of
// earlier releases use the rest of them.
#include "first_classes.h"
#include "third_calls.h"

namespace cairn::released {
namespace {

// A user's log need not know the later functions, and then gets their defaults.
void use_log_repairs(Machine& machine) {
  LogRecovery recovery;
  const auto inner = machine.open_log(recovery);
  OwnSharedLog own(*inner);
  SharedLog& log = own;
  log.give_back();
  for (const EntryOrder order : {EntryOrder::kAppended, EntryOrder::kSlots})
    require(!log.rewrite_tail(kRange, {}, order));
}

void use_store_parts(Machine& machine) {
  const auto inner = machine.open_store();
  OwnTabletStore own(*inner);
  TabletStore& store = own;
  require(store.space() == nullptr && store.background_jobs() == nullptr && inner->space() != nullptr);
  const TabletStore::Environment environment{};
  require(!environment.claim && !environment.on_unread_filter);
  [[maybe_unused]] void (TabletStore::*const install)(
      RangeId, const std::string&, const std::string&, const AppliedPosition&, std::optional<RowSum>,
      std::move_only_function<void(Result<void>)>) = &TabletStore::install_checked;
}

void use_stored_entries(Machine& machine) {
  const OwnLiveness liveness;
  const auto core =
      make_raft(kSelf, ReplicaId{1}, Incarnation{1}, RaftOptions(), liveness, machine.random, kSecond, alone());
  use_core(*core);
  require(!core->stored_entries().empty());
}

void use_leader_zones_and_merges() {
  const NodeId other{2};
  ClusterFacts facts;
  facts.nodes = {{.id = kSelf, .zone = "east", .room_bytes = 1U << 30, .disk_bytes = 1U << 30, .may_lead = true},
                 {.id = other, .zone = "west", .loop_is_full = false}};
  facts.ranges = {{.id = kRange,
                   .last_slot = kSlots - 1,
                   .replicas = {kSelf, other},
                   .preferred = kSelf,
                   .clients_node = {},
                   .clients_zone = {},
                   .leader_zones = {"west"}}};
  const Order order = plan(facts, {.policy = Rebalancing::kFixed, .copies = 2}).at(0);
  require(order.kind == Order::Kind::kLead && order.nodes.at(0) == other);

  const RangeDescriptor prepared = order_prepare_merge(RangeDescriptor(), RangeId{2});
  require(prepared.order.merges() && prepared.feed.empty());
}

}  // namespace
}  // namespace cairn::released

int main() {
  using namespace cairn::released;
  Machine machine;
  use_third_release(machine);
  use_log_repairs(machine);
  use_store_parts(machine);
  use_stored_entries(machine);
  use_leader_zones_and_merges();
}
