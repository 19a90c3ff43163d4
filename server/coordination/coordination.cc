#include "server/coordination/coordination.h"

#include "server/cluster/state/node_state.h"
#include "storage/log/shared_log.h"

namespace cairn::server {

Coordination::Coordination(const DataPlanePart& part, DataPlaneHost& host, RangeStore& store, Routing& routing,
                           SessionHub& hub)
    : DataPlanePart(part),
      store_(store),
      range_router_(routing.router()),
      hub_(hub),
      pub_sub_(part, store.ranges(), routing.relay(), range_router_, system_rows_, hub),
      router_(part, host, store.ranges(), range_router_, system_rows_, transactions_, hub) {
  hub.peers = &pub_sub_;
  hub.shared = &system_rows_;
  hub.size_limits = &size_limits_;
  range_router_.set_node_handlers(
      [this](const CommandCall& call, Replica& leader) { transactions_.serve_forwarded(call, leader); },
      [this](const ClosedClients& clients) { transactions_.withdraw_forwarded(clients); });
}

void Coordination::tick(Instant now) {
  router_.tick(now);
  transactions_.tick();
  index_builds_.poll_unfinished_index_builds();
  system_rows_.import_watch().update_fences_once_caught_up();
  key_move_pause_.follow_directory();
  key_mover_.advance_later();
  if (!hub_.keyspaces.imports.empty() || hub_.keyspaces.moving) {
    system_rows_.import_watch().confirm_import_for_leaders();
    // This keeps the lease, without which leased_import() refuses the import's writes.
    (void)system_rows_.check_freshness_and_renew_lease();
  }
  cut_images_.drop_images_if_expired_or_full(store_.storage().log().has_room());
  imports_.tick(now);
  cuts_.calls().tick();
  exports_.tick_running_exports();
  pub_sub_.tick(now);
  size_limits_.wake_evictors_and_grow_use_table();
}

void Coordination::stop_transactions_and_exports() {
  transactions_.fail_all_for_shutdown();
  exports_.fail_all_for_shutdown();
}

void Coordination::on_peer_liveness_changed(NodeId peer, bool newly_connected) {
  if (!newly_connected) return;
  pub_sub_.resend_subscriptions_on_connect(peer);
  if (!node_.first_life) hub_.scan_share.note_peer_after_restart(loop_.now());
}

// Only consistent snapshots send requests directly to a peer. Routing handles the loss for the requests of other parts.
void Coordination::on_peer_lost(const PeerLoss& loss) {
  if (!loss.concerns_commands()) return;
  cuts_.calls().peer_lost(loss.peer);
  if (loss.cause != PeerLoss::Cause::kUnsent) transactions_.drop_forwarded_of(loss.peer);
}

// The order matters: the tablets learn of imports from the system rows, and the size limits depend on that.
void Coordination::on_directory_changed() {
  refresh_owned_slots_for_clients();
  const auto imports = hub_.keyspaces.imports;
  system_rows_.reload_settings_from_directory();
  store_.apply_keyspace_settings();
  size_limits_.sync_limits_with_directory();
  key_move_pause_.follow_directory();
  key_mover_.advance_later();
  if (!hub_.keyspaces.imports.empty() || hub_.keyspaces.moving)
    system_rows_.import_watch().confirm_import_for_leaders();
  // Persist the change, so that after a restart the node knows at once whether compactions must keep expired rows.
  if (imports != hub_.keyspaces.imports) store_.flush_system_range();
}

void Coordination::refresh_owned_slots_for_clients() {
  const Directory& directory = node_.directory;
  hub_.cluster_clients.set_map(directory.slot_map().version);
  hub_.scan_share.follow(directory.slot_map(), node_.identity.node, loop_.now());
  const auto self = directory.nodes().find(node_.identity.node);
  if (self != directory.nodes().end()) hub_.cluster_clients.set_guessing(self->second.guesses_cluster_clients());
  if (!node_.directory_loaded || directory.whole() || !directory.range_map().covers({})) return;
  Listeners::Slots own;
  for (const sharding::RangeMap::Span& span : directory.range_map().spans({})) {
    if (directory.other_owner({{}, static_cast<uint16_t>(span.first_slot)}, node_.identity.node) != nullptr) continue;
    for (size_t slot = span.first_slot; slot <= span.last_slot; ++slot) own[slot] = true;
  }
  for (const sharding::LentSlot& lent : directory.slot_map().lent) {
    if (lent.borrower == node_.identity.node) own[lent.slot] = true;
  }
  hub_.listeners.end_subscriptions_of_lost_slots(own);
}

}  // namespace cairn::server
