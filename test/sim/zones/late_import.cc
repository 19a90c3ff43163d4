#include "test/sim/zones/late_import.h"

#include <fmt/format.h>

#include "server/replica/replica.h"

namespace cairn::sim::zones {
namespace {
constexpr size_t kLateImportKeys = 24;

std::string late_import_key(size_t number) { return fmt::format("imported:{}", number); }

// Repeats a command after any error but the LOADING of a read, because leaders change meanwhile.
Reply ask_patiently(Cluster& cluster, Connection& client, const Words& command) {
  for (int tries = 0; tries < 200; ++tries, cluster.run_for(50 * kMillisecond)) {
    const Reply reply = client.ask(command);
    if (!reply.error() || (command.front() == "GET" && reply.text.starts_with("LOADING"))) return reply;
  }
  return client.require(command);
}
}  // namespace

LateImport::LateImport(Cluster& cluster, SimMachine& machine) : cluster_(cluster) {
  Connection importer(cluster, machine);
  const auto send = [&](const Words& command) { ask_patiently(cluster, importer, command); };
  send({"CAIRN.IMPORT", "FOLLOW", "load:late", "0"});
  send({"CAIRN.IMPORT", "AS", "load:late"});
  for (size_t number = 0; number < kLateImportKeys; ++number)
    send({"SET", late_import_key(number), std::string(cluster.world().faults.below(2000), 'x')});
  send({"CAIRN.IMPORT", "END", "load:late"});
  end_index_ = cluster.replica(machine, server::kSystemRange)->applied();
  ended_at_ = cluster.world().now();
}

bool LateImport::is_known_to(SimMachine& machine) const {
  return cluster_.replica(machine, server::kSystemRange)->applied() >= end_index_;
}

bool LateImport::check_survivors(SimMachine& machine, Instant safe_before) const {
  Connection reader(cluster_, machine);
  size_t present = 0, loading = 0;
  for (size_t number = 0; number < kLateImportKeys; ++number) {
    const Reply reply = ask_patiently(cluster_, reader, {"GET", late_import_key(number)});
    loading += reply.error() ? 1 : 0;
    present += reply.error() || reply.nil() ? 0 : 1;
  }
  const bool may_be_lost = ended_at_ >= safe_before && present == 0 && (loading == 0 || loading == kLateImportKeys);
  if (present != kLateImportKeys && !may_be_lost) {
    throw Violation(fmt::format("of {} imported keys, {} are there after the recovery, and {} get LOADING",
                                kLateImportKeys, present, loading));
  }
  if (loading != 0) ask_patiently(cluster_, reader, {"CAIRN.IMPORT", "ACCEPT", "0"});
  return loading != 0;
}

}  // namespace cairn::sim::zones
