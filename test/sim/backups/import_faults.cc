#include "test/sim/backups/import_faults.h"

#include <fmt/format.h>

#include <algorithm>
#include "server/commands/import.h"
#include "server/coordination/clients/import_supervisor.h"
#include "sharding/slot.h"
#include "test/sim/backups/load_watch.h"

namespace cairn::sim::backups {
namespace {
constexpr size_t kImportedKeys = 12;

std::string imported_key(size_t number) { return fmt::format("imported:{}", number); }

// Repeats a command after a passing error, as `cairnd import` does.
Reply insist_on(Cluster& cluster, Connection& client, const Words& command) {
  for (int tries = 0; tries < 100; ++tries, cluster.run_for(50 * kMillisecond)) {
    const Reply reply = client.ask(command);
    if (!reply.error()) return reply;
    if (!reply.not_applied() && !reply.in_doubt()) break;
  }
  return client.require(command);
}

// Does what FileImport does, and stops after half of the keys. The old data has the key `kept`, if `merges`.
void import_half(Cluster& cluster, Connection& importer, const std::string& database, bool merges) {
  const auto send = [&](const Words& command) { return insist_on(cluster, importer, command); };
  send({"SELECT", database});
  // FLUSHDB may have to wait for a backup, which nobody would take.
  for (const Reply old = send({"KEYS", "*"}); const Reply& key : old.items) send({"DEL", key.text});
  if (merges) {
    send({"RPUSH", "replaced", "old"});
    send({"SET", "kept", "old"});
  }
  const std::string first = fmt::format("{}run", server::kFileImportPrefix);
  const std::string id =
      fmt::format("{}{}run", server::kLoadIdPrefix, merges ? server::kMergingImportPrefix : server::kFileImportPrefix);
  send({"CAIRN.IMPORT", "FOLLOW", first, database});
  send({"CAIRN.IMPORT", "RENAME", first, id});
  send({"CAIRN.IMPORT", "AS", id});
  if (merges) {
    server::UndoLogPage page{std::stoull(database), {{"replaced", 0, send({"DUMP", "replaced"}).text}}};
    for (size_t number = 0; number < kImportedKeys; ++number) page.keys.push_back({imported_key(number)});
    send({"RPUSH", server::UndoLogPage::key_of_log(id), page.encode()});
  }
  send({"SET", "replaced", "new"});
  for (size_t number = 0; number < kImportedKeys / 2; ++number) send({"SET", imported_key(number), "new"});
}
}  // namespace

void play_abandoned_import(Cluster& cluster, uint32_t database, LifeReport& report) {
  constexpr Duration kAbandonedAfter = server::ImportSupervisor::kAbandonedAfter;
  Random& faults = cluster.world().faults;
  const bool merges = faults.chance(0.5);
  ++report.faults[merges ? "an importer dies beside other keys" : "an importer dies in an empty keyspace"];
  LoadWatch::Subject subject{database};
  for (size_t number = 0; number < kImportedKeys; ++number) subject.keys.insert(imported_key(number));
  LoadWatch watch(cluster, subject);
  {
    Connection importer(cluster, cluster.any_running(faults));
    import_half(cluster, importer, std::to_string(database), merges);
    if (faults.chance(0.3)) cluster.run_for(kAbandonedAfter + (5 * kSecond));
    if (!watch.read_through(cluster.any_running(faults)))
      throw Violation("an import ends while its importer is connected");
  }
  if (SimMachine* leader = cluster.leader_of(server::kSystemRange); leader != nullptr && faults.chance(0.5)) {
    cluster.run_for(faults.between(1, 31'000) * kMillisecond);
    leader->kill(faults.chance(0.5));
    cluster.run_for(kSecond);
    cluster.start(*leader);
  }
  if (!cluster.poll_until([&] { return cluster.directory().imports().empty(); }, 3 * kAbandonedAfter))
    throw Violation("an abandoned import does not end");
  cluster.settle();
  Connection client(cluster, cluster.any_running(faults));
  client.require({"SELECT", std::to_string(database)});
  const Reply keys = client.require({"KEYS", "*"});
  if (keys.items.size() != (merges ? 2U : 0U) || (merges && client.require({"LINDEX", "replaced", "0"}).text != "old"))
    throw Violation("an abandoned import does not end in the old data: " + to_text(keys));
}

void play_import_beside_lagging_node(Cluster& cluster, uint32_t database, LifeReport& report) {
  Random& faults = cluster.world().faults;
  const std::string tag = fmt::format("{{{}}}", faults.below(100)), number = std::to_string(database);
  const auto has_number = [database](const auto& keyspace) { return keyspace.second.number == database; };
  const KeyspaceId keyspace = std::ranges::find_if(cluster.directory().keyspaces(), has_number)->first;
  const RangeId range = cluster.directory().range_map().locate({keyspace, sharding::key_slot(tag)}).value();
  SimMachine *const system_leader = cluster.leader_of(server::kSystemRange), *const leader = cluster.leader_of(range);
  const bool misses_start = faults.chance(0.5);
  SimMachine *lagging = misses_start ? leader : nullptr, *entry = nullptr;
  for (const auto& machine : cluster.machines()) {
    if (machine.get() == leader || machine.get() == system_leader) continue;
    (lagging == nullptr && cluster.replica(*machine, range) != nullptr ? lagging : entry) = machine.get();
  }
  if (leader == nullptr || system_leader == nullptr || leader == system_leader) return;
  if (lagging == nullptr || entry == nullptr) return;
  ++report.faults[misses_start ? "a leader misses the start of an import" : "a follower misses the end of an import"];
  const auto cut_off_from = [&](const SimMachine& other) {
    cluster.network().cut(lagging->address(), other.address());
    cluster.network().cut(other.address(), lagging->address());
  };
  Connection importer(cluster, *entry), reader(cluster, *lagging);
  const auto send = [&](const Words& command) { insist_on(cluster, importer, command); };
  const std::string id = fmt::format("{}lagging", server::kLoadIdPrefix);
  send({"SELECT", number});
  reader.require({"SELECT", number});
  if (misses_start) cut_off_from(*system_leader);
  send({"CAIRN.IMPORT", "FOLLOW", id, number});
  send({"CAIRN.IMPORT", "AS", id});
  if (misses_start) {
    // The leader refuses the import's writes too, so its key must not look absent while those of other ranges arrive.
    const Reply reply = reader.ask({"EXISTS", tag + "first"});
    if (!reply.error()) throw Violation("a leader that has missed the start of an import serves its range");
  } else {
    send({"SET", tag + "first", "1"});
    cluster.catch_up(range);
    cut_off_from(*leader);
    send({"SET", tag + "second", "1"});
  }
  send({"CAIRN.IMPORT", "END", id});
  if (const Reply reply = reader.ask({"CAIRN.WITH", "ONE", "EXISTS", tag + "first", tag + "second"}); reply.number == 1)
    throw Violation("a follower serves half of an import that has ended");
  cluster.network().heal_all();
  cluster.settle();
}

}  // namespace cairn::sim::backups
