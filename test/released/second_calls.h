// The calls that came with the release 4511fcb.
#pragma once

#include "first_calls.h"
#include "sharding/plan_draft.h"
#include "sharding/planner.h"
#include "sharding/range_map.h"
#include "sharding/range_orders.h"
#include "sharding/rebalancing.h"

namespace cairn::released {

inline TabletStoreOptions counting_all_rows() {
  TabletStoreOptions options;
  options.classify = [](std::string_view, std::string_view) { return RowClass{.counted = true}; };
  return options;
}

// The store has the options counting_all_rows(). It is empty before and afterwards. `Own` is a user's class that stands
// before a tablet.
template <class Own>
void use_state_and_counts(Machine& machine, TabletStore& store) {
  const RangeId parent{8}, child{9};
  require(store.create_all({&parent, 1}).has_value());
  Own own(*store.find(parent));
  Tablet& tablet = own;
  require(tablet.apply_part(at(1), put("a", "1"), 0, false) && tablet.apply_part(at(1), put("z", "2"), 1, true));
  require(tablet.apply_state(at(2), "state") && tablet.state() == "state" && tablet.middle_key().empty());
  const std::string prefixes[] = {"a"};
  tablet.report(*tablet.pin(prefixes));
  std::vector<std::string> due;
  require(!tablet.take_due(1, 1, due));
  require(machine.loop.await<RowSum>([&](auto done) { tablet.count(done); }).value().rows == 2);
  require(tablet.row_sum().expiring == 0);
  const auto checkpoint = machine.loop.await<Checkpoint>([&](auto done) { tablet.checkpoint(done); });
  require(checkpoint && state_of_snapshot(checkpoint->manifest) == "state" && RowPage().reaches("a"));
  require(store.table_bytes() > 0 && store.temp_bytes() == 0);

  const Reshape split{{parent}, "m", {{parent, "left"}, {child, "right"}}, at(3)};
  require(machine.loop.await([&](auto done) { store.reshape(split, done); }).has_value());
  require(store.find(child)->state() == "right" && store.drop(parent) && store.drop(child));
}

inline void use_suspect_group(Machine& machine, SharedLog& log) {
  const RangeId group{7};
  log.create_group(group, ReplicaId{1}, "descriptor");
  log.suspect(group);
  log.flush();
  machine.loop.run();
  require(log.room_bytes() > 0 && std::string_view(kDamagedSegments) == "damaged");
}

// `Own` is a user's class that stands before a core.
template <class Own>
void use_protocols(Machine& machine, const LivenessView& liveness) {
  for (const Protocol protocol : {Protocol::kRaft, Protocol::kMultiPaxos, Protocol::kZab}) {
    const auto inner = make_core(protocol, kSelf, ReplicaId{1}, Incarnation{1}, RaftOptions(), liveness, machine.random,
                                 kSecond, alone());
    Own own(*inner);
    ReplicatedLog& core = own;
    use_core(core);
    require(core.has_room(1) && core.held_entry(core.last_index()) != nullptr &&
            core.durable_on(kSelf) == core.last_index());
    require(!is_convergent(protocol) && !to_string(protocol).empty());
  }
  require(protocol_of(KeyspaceId{0}) == Protocol::kRaft && !is_convergent(KeyspaceId{0}) && !liveness.given_up(kSelf));
  [[maybe_unused]] const Input inputs[] = {Inherit{}, Removed{}};
  [[maybe_unused]] const LogOp writes[] = {SuspectOp{}, PutSlotOp{}};
}

inline void use_ranges() {
  const KeyspaceId keyspace{kOrderedKeyspace | 1};
  const Members members = {{kSelf, ReplicaId{1}}};
  const RangeDescriptor whole = make_ordered_range(kRange, "sorted", keyspace, members);
  require(whole.is_first() && whole.replica_on(kSelf) == ReplicaId{1} && !whole.has_removed(kSelf, ReplicaId{1}));
  require(key_of_bound(key_bound(keyspace, "m")) == "m" && !key_of_bound(ordered_end(keyspace)) &&
          splits_at(whole, 0, "m"));
  require(version_prefix("key", RowKind::kCollection, 1).starts_with("key") && !bounds_text(whole).empty() &&
          sharding::quoted("m").contains('m'));
  [[maybe_unused]] std::string (*const first_database)(std::string_view) = in_first_database;

  const auto [left, right] = after_split(order_split(whole, 0, RangeId{2}, "m"));
  require(left.holds(0, "a") && right.holds(0, "z") && !left.overlaps(right));
  require(after_merge(order_freeze(left, right.id), order_freeze(right, left.id), RangeId{3}, LogIndex{9}, Term{1})
              .holds(0, "z"));
  const std::vector nodes = {kSelf, NodeId{2}};
  require(nodes_of(after_move(order_move(whole, nodes)).members) == nodes && order_fences(whole, {"a"}).order.fences);

  const RangeMap map({{left.id, left}, {right.id, right}});
  require(map.find(KeyPlace(keyspace, 0), "z") == right.id && map.covers(keyspace) && map.has(left.id) &&
          map.spans(keyspace).size() == 2);
  require(map.span_at_start(right) == map.span_behind(left) &&
          map.span_below(keyspace, right.start_key)->range == left.id);
  require(map.span_at(KeyspaceId{0}, 0) == nullptr && map.changed_since(map).empty());
}

inline void use_planner() {
  ClusterFacts facts;
  facts.nodes = {{.id = kSelf}, {.id = NodeId{2}}};
  facts.ranges = {{.id = kRange, .first_slot = 0, .last_slot = kSlots - 1, .replicas = {kSelf}, .preferred = kSelf}};
  const PlannerOptions options{.policy = parse_rebalancing(to_string(Rebalancing::kFixed)).value(), .copies = 2};
  require(plan(facts, options).at(0).kind == Order::Kind::kMove && ring_place(0) != ring_place(1));
  PlanDraft draft(facts, options);
  for (const auto duty : {plan_repairs, plan_zones, plan_shapes, plan_weights, plan_ring, plan_leaders}) duty(draft);
  require(draft.orders.size() == 1 && node_text(kSelf) == "node 1");
}

}  // namespace cairn::released
