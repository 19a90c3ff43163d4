#include "test/sim/stays/refusals.h"

#include <algorithm>

#include "server/cluster/backups/backup_catalog.h"
#include "server/commands/import.h"
#include "server/coordination/shared/system_row_store.h"

namespace cairn::sim::stays {
namespace {
using RowName = server::ClusterWideValues::Name;

constexpr Duration kRefusalLasts = 3600 * kSecond;

// Runs `act` on the loop of a random node, and passes it the id of the clients' keyspace.
void on_any_node(Cluster& cluster, std::function<void(server::Node&, KeyspaceId)> act) {
  SimMachine& machine = cluster.machine(cluster.world().faults.below(cluster.size()));
  machine.run_on_loop([&node = *machine.node(), act = std::move(act)] {
    act(node, node.data_plane().router().hub().keyspaces.by_number.at(kKeyspaceNumber));
  });
}

void store_row(server::Node& node, RowName name, const std::string& row) {
  node.data_plane().system_rows().change(
      name, [row](std::string_view) { return Result<std::string>(row); }, [](std::string_view) {});
}

void abandon_import(Cluster& cluster) {
  on_any_node(cluster, [](server::Node& node, KeyspaceId keyspace) {
    store_row(node, RowName::kImports, server::encode_imports({{keyspace, "abandoned"}}));
  });
}

// The simulator has no store and runs no backup workers, so the job never gets further.
void stall_restore(Cluster& cluster) {
  on_any_node(cluster, [](server::Node& node, KeyspaceId) {
    server::BackupCatalog catalog;
    (void)catalog.start_job({.kind = server::BackupOrder::Kind::kRestore}, 0);
    catalog.job->fence_databases_and_begin_copy({kKeyspaceNumber});
    store_row(node, RowName::kBackups, catalog.encode());
  });
}

void pause_clients(Cluster& cluster) {
  on_any_node(cluster, [](server::Node& node, KeyspaceId) {
    const Instant now = node.admin().now();
    node.data_plane().router().hub().pause(server::PauseMode::kWrites, now + kRefusalLasts, now);
  });
}

void limit_size(Cluster& cluster) {
  on_any_node(cluster, [](server::Node& node, KeyspaceId keyspace) {
    node.data_plane().router().hub().size_limits->change_limit(keyspace, {.max_bytes = 1024}, [](std::string_view) {});
  });
}

void kill_majority(Cluster& cluster) {
  const size_t first = cluster.world().faults.below(cluster.size());
  for (size_t i = 0; i <= cluster.size() / 2; ++i) cluster.machine((first + i) % cluster.size()).kill(false);
}

void fill_all_disks(Cluster& cluster) {
  cluster.every(10 * kMillisecond, [&cluster] {
    for (const auto& machine : cluster.machines()) machine->set_capacity(machine->used_bytes());
  });
}

constexpr LastingRefusal kLastingRefusals[] = {
    {"abandoned-import", "import_blocks_writes", true, abandon_import},
    {"stalled-restore", "restore_blocks_writes", false, stall_restore},
    {"paused-clients", "clients_paused", false, pause_clients},
    {"full-keyspace", "keyspace_full", true, limit_size},
    {"lost-majority", "node_unreachable", false, kill_majority},
    {"all-disks-full", "disk_full", false, fill_all_disks},
};
}  // namespace

std::span<const LastingRefusal> all_lasting_refusals() { return kLastingRefusals; }

const LastingRefusal* find_lasting_refusal(std::string_view name) {
  const auto* found = std::ranges::find(kLastingRefusals, name, &LastingRefusal::name);
  return found == std::end(kLastingRefusals) ? nullptr : found;
}

}  // namespace cairn::sim::stays
