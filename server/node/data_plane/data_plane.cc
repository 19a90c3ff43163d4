#include "server/node/data_plane/data_plane.h"

#include <fmt/format.h>

#include "server/coordination/shared/leased_import.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"
#include "storage/log/shared_log.h"

namespace cairn::server {

DataPlane::DataPlane(DataPlaneEnvironment env, DataPlaneHost& host, const NodeState& node)
    : env_(std::move(env)),
      host_(host),
      node_(node),
      storage_(part_, env_),
      range_router_(part_, ranges_, convergent_, relay_, hub_,
                    [this](const CommandCall& call, Instant deadline) { return router_.resume(call, deadline); }) {
  hub_.output_ready = env_.session_output;
  hub_.keyspaces.known = false;
  hub_.peers = &pub_sub_;
  hub_.shared = &system_rows_;
  hub_.size_limits = &size_limits();
  hub_.run_after = [this](Duration delay, Task task) { loop_.run_after(delay, std::move(task)); };
}

void DataPlane::end_turn() {
  if (ending_turn_ || loop_.stopped() || !storage_.has_log()) return;
  ending_turn_ = true;
  host_.hear_links();
  node_.memory->admit_waiting();
  range_router_.withdraw_closed();
  transactions_.end_turn();
  FollowerReads& follower_reads = range_router_.follower_reads();
  for (pub_sub_.send_homewards(); driver_.any_touched() || follower_reads.gathering(); pub_sub_.send_homewards()) {
    follower_reads.ask();
    driver_.end_turns();
    convergent_.end_turn();
    // Appends leave before the own write starts: peers' disks work at the same time as ours.
    sender_.flush();
    log().flush();
  }
  pub_sub_.end_turn();
  convergent_.end_turn();
  if (sender_.unflushed()) sender_.flush();
  ending_turn_ = false;
  driver_.arm_deadline_timer();
}

void DataPlane::tick(Instant now) {
  timed_writer_.look(now);
  if (!storage_.log_moves()) log().flush();  // records that nobody has asked to write are no fault of the disk
  ranges_.tick();
  snapshots_.tick(now);
  convergent_.tick(now);
  // Once the room for deletions is used up, the log keeps nothing for followers that lag.
  log_truncation_.tick(
      log().pinning_groups(node_.full.deletions == DeletionRoom::kLeft ? node_.options.log_budget_bytes : 0));
  log_truncation_.shorten_followed(log().pinning_groups(host_.room_without(0)));
  if (!log().has_room()) log().flush();  // looks for space again
  driver_.touch_those_with_orders();
  range_router_.tick();
  reports_.tick();
  admission_.resume();
  driver_.expire_keys();
  router_.tick(now);
  transactions_.tick();
  index_builds_.tick();
  if (!hub_.keyspaces.imports.empty()) {
    system_rows_.import_watch().confirm_leaders();
    (void)system_rows_.currency();  // This keeps the lease, without which leased_import() refuses the import's writes.
  }
  cut_images_.tick(log().has_room());
  cuts_.calls().tick();
  exports_.tick();
  pub_sub_.tick(now);
  size_limits().tick();
}

void DataPlane::stop() {
  transactions_.stop();
  exports_.stop();
  convergent_.stop();
  for (const auto& [range, replica] : ranges_.all()) replica->abandon();
  router_.stop();
  range_router_.fail_all();
  reports_.stop();
  if (storage_.has_log()) log().flush();
  loop_.stop();
  range_router_.fail_own_calls();
}

// ---- replicas ----

bool DataPlane::leads_system() const {
  const Replica* replica = system_replica();
  return replica != nullptr && replica->leads();
}

bool DataPlane::hears_system_leader() const {
  const Replica* replica = system_replica();
  const NodeId leader = replica != nullptr ? replica->core().leader() : NodeId{};
  return leader.value != 0 && node_.reaches(leader);
}

void DataPlane::replica_added(Replica& replica) {
  follow_times(replica);
  if (!is_default(replica.keyspace())) follow_keyspace(replica);
  follow_durability(replica);
  size_limits().follow(replica);
}

void DataPlane::replica_removed(Replica& replica) {
  const RangeId range = replica.range();
  driver_.forget(replica);
  repairs_.forget(range);
  system_rows_.import_watch().forget(range);
  convergent_.forget(range);
  range_router_.replica_removed(range);
}

void DataPlane::snapshot_installed(Replica& replica) {
  loop_.note(LogLevel::kInfo, replica.range(), fmt::format("snapshot installed up to {}", replica.applied().value));
  if (repairs_.mended(replica.range())) repairs_.count_mended(replica.range());
  if (replica.range() == kSystemRange) host_.system_replaced();
  size_limits().follow(replica);
  if (!replica.shape().is_first()) ranges_.shapes_changed();
}

void DataPlane::hand_over(Replica& replica, NodeId to) {
  counters_.handovers.add_owned();
  replica.step(consensus::Transfer{to});
}

void DataPlane::pass_on(CommandCall call, RangeId range, ReplyDone done) {
  if (!range_router_.awaited(call.target)) return done(error_reply(kClientClosed));
  call.target.reply_to(range_router_.callback(std::move(done)));
  range_router_.redispatch(call, range);
}

uint64_t DataPlane::import_of(KeyspaceId keyspace) { return leased_import(keyspace, hub_); }

void DataPlane::renew(RangeId range) {
  if (ranges_.find(range)->applier().changes_tablet()) return;
  repairs_.count_mended(range);
  ranges_.destroy(range);
}

}  // namespace cairn::server
