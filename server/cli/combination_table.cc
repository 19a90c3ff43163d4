// The manual's table of which protocols, shardings and rebalancing policies go together.
#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "server/cli/reference_tables.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/state/replication_rules.h"

namespace cairn::server {
namespace {

// Asks the checks of `keyspace create`. A refusal refers to its place in `reasons`, to which a new reason is added.
std::string combination_cell(const KeyspaceRecord& record, std::vector<std::string>& reasons) {
  const std::optional<KeyspaceMistake> mistake = check_name_and_sharding(record);
  const std::string why = mistake ? mistake->text : check_protocol_suits_placement(record);
  if (why.empty()) return record.rebalancing == default_rebalancing(record) ? "**default**" : "yes";
  if (std::ranges::count(reasons, why) == 0) reasons.push_back(why);
  return fmt::format("no ({})", std::ranges::find(reasons, why) - reasons.begin() + 1);
}

}  // namespace

std::string combination_table() {
  std::string text = "| `--consensus` | `--sharding` |", rule = "| --- | --- |";
  for (const std::string_view policy : sharding::kRebalancingNames) {
    text += fmt::format(" `{}` |", policy);
    rule += " --- |";
  }
  text += "\n" + rule + "\n";
  std::vector<std::string> reasons;
  KeyspaceRecord record{.strategy = {}, .name = "example"};
  for (size_t protocol = 0; protocol < consensus::kProtocolNames.size(); ++protocol) {
    record.replication.protocol = static_cast<consensus::Protocol>(protocol);
    for (const Sharding kind : {Sharding::kHash, Sharding::kWhole, Sharding::kRange, Sharding::kCompound}) {
      record.sharding = kind;
      text += fmt::format("| `{}` | `{}` |", consensus::kProtocolNames.at(protocol), to_string(kind));
      for (const std::string_view policy : sharding::kRebalancingNames) {
        record.rebalancing = sharding::parse_rebalancing(policy);
        text += " " + combination_cell(record, reasons) + " |";
      }
      text += "\n";
    }
  }
  text += "\n";
  for (size_t i = 0; i < reasons.size(); ++i) text += fmt::format("{}. \"{}\"\n", i + 1, reasons[i]);
  return text + "\n";
}

}  // namespace cairn::server
