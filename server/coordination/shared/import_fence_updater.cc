#include "server/coordination/shared/import_fence_updater.h"

#include "consensus/quorum_rule.h"
#include "server/cluster/planner/quorum_loss_planner.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/dump/load_marks.h"
#include "server/commands/fence.h"
#include "server/commands/import.h"
#include "server/coordination/shared/leased_import.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "sharding/range_orders.h"

namespace cairn::server {
namespace {
// The survivors of a range elect a leader before the recovery has decided whether its keyspace is partial.
bool awaits_verdict_of_recovery(const Replica& replica, const NodeState& node) {
  if (!has_unrecorded_lost_nodes(node.identity.given_up, node.directory) || node.level() < kLoadsLevel) return false;
  // The only voter of a leaderless replica is the replica itself.
  std::vector<NodeId> voters;
  if (replica.convergent()) {
    voters = sharding::nodes_of(replica.shape().members);
  } else {
    std::ranges::transform(replica.core().configuration().voters, std::back_inserter(voters), &consensus::Member::node);
  }
  const auto survives = [&](NodeId voter) { return !node.given_up(voter); };
  const auto surviving = static_cast<size_t>(std::ranges::count_if(voters, survives));
  if (consensus::can_elect_and_accept(surviving, voters.size(), replica.shape().accept_quorum)) return false;
  return replica.shape().fence_index.value != 0 ||
         LoadMarks::decode(node.directory.shared(kLoadMarksRow).bytes).last_loads.contains(replica.keyspace());
}
}  // namespace

uint64_t ImportFenceUpdater::active_import_id(KeyspaceId keyspace) { return leased_import(keyspace, hub_); }

bool ImportFenceUpdater::check_metadata_is_current() {
  return shared_.check_freshness_and_renew_lease() == ClusterWideValues::Currency::kCurrent;
}

uint64_t ImportFenceUpdater::accepted_import_id(const Replica& replica) const {
  const uint64_t import = node_.directory.import_of(replica.keyspace());
  if (const auto rumor = rumored_.find(replica.keyspace());
      rumor != rumored_.end() && !has_applied_system_index(rumor->second))
    return fence_of_lagging_node(import, node_.level());
  if (awaits_verdict_of_recovery(replica, node_)) return fence_of_lagging_node(import, node_.level());
  const auto confirmed = confirmed_.find(replica.range());
  const bool is_confirmed = confirmed != confirmed_.end() && confirmed->second == replica.core().term();
  // An eventually consistent replica needs no confirmation, because the coordinator of each write checks
  // leased_import().
  return import == 0 || is_confirmed || replica.convergent() ? import : as_unconfirmed(import);
}

bool ImportFenceUpdater::has_applied_system_index(LogIndex system_index) const {
  const Replica* system = ranges_.find(kSystemRange);
  if (system == nullptr || !node_.directory_loaded) return false;
  return std::max(node_.directory.fence_index_at(system->applied()), caught_up_with_) >= system_index;
}

void ImportFenceUpdater::on_settings_reloaded() {
  if (const Replica* system = ranges_.find(kSystemRange))
    reloaded_at_ = node_.directory.fence_index_at(system->applied());
}

void ImportFenceUpdater::catch_up_with_newest_fence() {
  if (newest_fence_ <= known_system_index() || !node_.directory_loaded || std::exchange(catching_up_, true)) return;
  shared_.refresh_keyspaces([this, fence_index = newest_fence_](std::string_view reply) {
    catching_up_ = false;
    if (!reply.starts_with('-')) caught_up_with_ = fence_index;
  });
}

void ImportFenceUpdater::update_import_fence(Replica& replica) const {
  Retention retention = replica.retention();
  retention.import = accepted_import_id(replica);
  replica.set_retention(retention);
}

void ImportFenceUpdater::update_fences_of_keyspace(KeyspaceId keyspace) {
  for (const auto& [range, replica] : ranges_.all()) {
    if (range != kSystemRange && replica->keyspace() == keyspace) update_import_fence(*replica);
  }
}

void ImportFenceUpdater::block_writes_if_metadata_lags(Replica& replica, LogIndex system_index) {
  if (has_applied_system_index(system_index) || rumored_[replica.keyspace()] >= system_index)
    return update_import_fence(replica);
  rumored_[replica.keyspace()] = system_index;
  note_fence_index(system_index);
  update_fences_of_keyspace(replica.keyspace());
}

void ImportFenceUpdater::update_fences_once_caught_up() {
  catch_up_with_newest_fence();
  std::erase_if(rumored_, [this](const auto& rumor) {
    if (has_applied_system_index(rumor.second)) update_fences_of_keyspace(rumor.first);
    return has_applied_system_index(rumor.second);
  });
}

void ImportFenceUpdater::confirm_import_for_leaders() {
  if (asking_) return;
  std::map<RangeId, Term> leaders;
  for (const auto& [range, replica] : ranges_.all()) {
    if (is_unconfirmed(replica->retention().import) && replica->core().role() == consensus::Role::kLeader)
      leaders[range] = replica->core().term();
  }
  if (leaders.empty()) return;
  asking_ = true;
  shared_.refresh_keyspaces([this, leaders = std::move(leaders)](std::string_view reply) {
    asking_ = false;
    if (reply.starts_with('-')) return;
    for (const auto& [range, term] : leaders) {
      Replica* replica = ranges_.find(range);
      if (replica == nullptr) continue;
      confirmed_[range] = term;
      update_import_fence(*replica);
    }
  });
}

}  // namespace cairn::server
