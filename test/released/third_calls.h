// The calls that came with the release 487dd2d.
#pragma once

#include "second_calls.h"
#include "sharding/crowding.h"

namespace cairn::released {

inline void use_weights_and_resources(Machine& machine) {
  const auto store = machine.open_store(counting_all_rows());
  Tablet& tablet = *store->create(kRange).value();
  require(!tablet.weighs());
  tablet.weigh(true);
  require(tablet.weighs() == true && TabletStore::Environment().direct_reader == nullptr);
  store->set_cache_capacity(1U << 20);
  store->set_open_tables_max(16);
  [[maybe_unused]] const StoreResources resources = store->resources();
  require(store->drop(kRange).has_value());
}

inline void use_machines_and_traffic() {
  const NodeCondition first{.id = kSelf, .machine = "one"}, second{.id = NodeId{2}, .machine = "one"};
  Crowding crowding;
  crowding.add(first, second);
  require(crowding.machine_mates == 1 && crowding.zone_mates == 0 && Crowding() < crowding);

  const Traffic traffic{.crosses = true, .split_is_costly = true, .mostly_crosses = true, .steady_writes = false};
  require(size_limit(100, traffic) > size_limit(100, Traffic()) && belongs_together(1, 100, traffic));
  ClusterFacts facts;
  facts.nodes = {first};
  facts.ranges = {{.id = kRange, .last_slot = kSlots - 1, .replicas = {kSelf}, .preferred = kSelf, .was_split = false}};
  facts.traffic = traffic;
  const PlannerOptions options{.copies = 1, .ranges_min = 2, .ranges_idle = 2, .splits_up_to_min = true};
  require(plan(facts, options).at(0).kind == Order::Kind::kSplit);
}

inline void use_lent_slots() {
  const NodeId borrower{2};
  const RangeFacts facts[] = {{0, kSlots - 1, kRange, {kSelf}, kSelf, kSelf}};
  SlotMap map = next_slot_map(SlotMap(), facts, {{kSelf, NodeFacts()}}, {.lends = true}).value();
  map.lent = lend_slots(map, {&borrower, 1});
  const LentSlot expected{kSlots - 2, borrower};
  require(map.lent.at(0) == expected && map.borrower_of(expected.slot) == borrower);
  require(!RangeMap().locate(KeyPlace(KeyspaceId{0}, 0)) && Status().last_terms.size() == 16 &&
          Compact().held_bytes_max == UINT64_MAX);
}

inline void use_third_release(Machine& machine) {
  use_weights_and_resources(machine);
  use_machines_and_traffic();
  use_lent_slots();
}

}  // namespace cairn::released
