#include "server/node/data_plane/data_plane.h"

#include "server/replica/replica.h"
#include "server/resp/messages.h"
#include "storage/log/shared_log.h"

namespace cairn::server {

DataPlane::DataPlane(DataPlaneEnvironment env, DataPlaneHost& host, const NodeState& node)
    : env_(std::move(env)),
      host_(host),
      node_(node),
      routing_(part_, ranges(), convergent(), hub_, [this](const CommandCall& call, Instant deadline) {
        return router().retry_unrouted_command(call, deadline);
      }) {
  hub_.output_ready = env_.session_output;
  hub_.keyspaces.known = false;
  hub_.run_after = [this](Duration delay, Task task) { loop_.run_after(delay, std::move(task)); };
}

void DataPlane::end_turn() {
  if (ending_turn_ || loop_.stopped() || !storage().has_log()) return;
  ending_turn_ = true;
  host_.hear_links();
  node_.memory->start_queued_work();
  routing_.withdraw_closed_clients();
  coordination_.resolve_blocking_intents();
  // The atomic records of pipelines (RangeLanes::try_change_local_range) are complete when all writes are proposed.
  const auto can_end_atomic_records = [this] {
    return log().has_open_atomic_records() && !driver_.any_touched() && !driver_.is_gathering();
  };
  const auto has_work = [&] { return driver_.any_touched() || routing_.has_round() || can_end_atomic_records(); };
  bool is_first_pass = true;
  for (coordination_.send_round(); has_work(); coordination_.send_round()) {
    routing_.send_round();
    driver_.process_scheduled_replicas();
    // The pop of a worker that this pass has woken shares the sync of its push. An attempt may wake its own client
    // again, so doing this in every pass could keep the event loop here.
    if (std::exchange(is_first_pass, false) && coordination_.run_woken_attempts()) driver_.process_scheduled_replicas();
    range_store_.end_turn();
    // Appends leave before the own write starts: peers' disks work at the same time as ours.
    sender_.flush();
    can_end_atomic_records() ? log().end_atomic_records() : log().flush();
  }
  coordination_.end_turn();
  range_store_.end_turn();
  if (sender_.unflushed()) sender_.flush();
  ending_turn_ = false;
  driver_.arm_deadline_timer();
}

void DataPlane::tick(Instant now) {
  timed_writer_.sample_write_lateness(now);
  // Flush buffered records, so that their wait is not mistaken for a stalled disk.
  if (!storage().log_moves()) log().flush();
  range_store_.tick(now);
  driver_.wake_replicas_with_range_changes();
  routing_.tick();
  reports_.expire_requests_and_traces();
  admission_.resume_held_writes();
  driver_.expire_keys();
  coordination_.tick(now);
}

void DataPlane::stop() {
  coordination_.stop_transactions_and_exports();
  range_store_.stop_all_replicas();
  coordination_.stop();
  routing_.stop();
  reports_.stop();
  if (storage().has_log()) log().flush();
  loop_.stop();
  range_router().fail_pending_callbacks();
}

void DataPlane::directory_changed() {
  driver_.find_unconfirmed_keyspaces();
  routing_.directory_changed();
  coordination_.on_directory_changed();
  range_store_.reconcile_with_directory();
  driver_.wake_replicas_with_range_changes();
}

// ---- replicas ----

bool DataPlane::leads_system() const {
  const Replica* replica = system_replica();
  return replica != nullptr && replica->leads();
}

bool DataPlane::can_reach_system_leader() const {
  const Replica* replica = system_replica();
  const NodeId leader = replica != nullptr ? replica->core().leader() : NodeId{};
  return leader.value != 0 && node_.reaches(leader);
}

void DataPlane::on_replica_added(Replica& replica) {
  range_store_.apply_settings_to_new_replica(replica);
  coordination_.replica_changed(replica);
}

void DataPlane::on_replica_removed(Replica& replica) {
  const RangeId range = replica.range();
  driver_.unregister_replica(replica);
  coordination_.replica_removed(range);
  range_store_.drop_state_of_removed_replica(range);
  routing_.replica_removed(range);
}

void DataPlane::on_snapshot_installed(Replica& replica) {
  range_store_.on_snapshot_installed(replica);
  coordination_.replica_changed(replica);
  if (!replica.shape().is_first()) ranges().rebuild_map_and_reconcile_later();
}

void DataPlane::transfer_leadership(Replica& replica, NodeId to) {
  counters_.handovers.add_owned();
  replica.step(consensus::Transfer{to});
}

void DataPlane::redispatch_with_callback(CommandCall call, RangeId range, ReplyDone done) {
  if (!range_router().awaited(call.target)) return done(error_reply(kClientClosed));
  call.target.reply_to(range_router().register_reply_callback(std::move(done)));
  range_router().redispatch(call, range);
}

}  // namespace cairn::server
