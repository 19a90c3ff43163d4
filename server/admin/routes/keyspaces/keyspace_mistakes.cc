#include "server/admin/routes/keyspaces/keyspace_mistakes.h"

#include <algorithm>
#include <utility>

#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/state/replication_rules.h"
#include "server/cluster/state/retention_rules.h"

namespace cairn::server {
namespace {

// Returns a 400 for the field, or nothing if `error_text` is empty.
std::optional<Problem> field_problem_if_error(std::string field, std::string error_text) {
  if (error_text.empty()) return std::nullopt;
  return Problem{
      .status = 400, .detail = std::move(error_text), .hint = "Nothing was changed.", .field = std::move(field)};
}

// Adds the choices one by one, so that the answer can name the one that does not fit the others.
std::optional<Problem> check_replication_settings(const KeyspaceRecord& wanted, const Directory& directory) {
  const Replication& chosen = wanted.replication;
  KeyspaceRecord record = wanted;
  record.replication = {};
  record.rebalancing.reset();
  if (chosen.protocol == consensus::Protocol::kSites && wanted.replication_factor == 0) {
    record.replication_factor =
        std::max(directory.cluster()->replication_factor, static_cast<uint32_t>(count_sites(directory)));
  }
  const auto nodes = std::ranges::count_if(directory.nodes(), [](const auto& node) { return !node.second.leaves(); });
  std::optional<Problem> mistake;
  const auto add = [&](const char* field, auto& choice, const auto& value) {
    choice = value;
    if (!mistake) mistake = field_problem_if_error(field, check_keyspace_replication(record, directory));
  };
  add("consensus", record.replication.protocol, chosen.protocol);
  add("rebalancing", record.rebalancing, wanted.rebalancing);
  add("durability", record.replication.gate, chosen.gate);
  add("sloppy_quorum", record.replication.sloppy, chosen.sloppy);
  add("siblings", record.replication.siblings, chosen.siblings);
  add("read_quorum", record.replication.read_quorum, chosen.read_quorum);
  // A quorum that fits the replication factor but exceeds the number of nodes is valid input. It gets 409 later.
  const uint32_t copies =
      record.replication_factor != 0 ? record.replication_factor : directory.cluster()->replication_factor;
  if (chosen.write_quorum > copies || std::cmp_less_equal(chosen.write_quorum, nodes))
    add("write_quorum", record.replication.write_quorum, chosen.write_quorum);
  return mistake;
}

}  // namespace

std::optional<Problem> check_prefixes_and_leader_zones(const KeyspaceRecord& wanted) {
  for (const PrefixRule& rule : wanted.rules) {
    if (const Result<void> good = check_prefix_length(rule.prefix); !good)
      return field_problem_if_error("prefixes", good.error().message);
  }
  return field_problem_if_error("leader_zones", check_leader_zones_setting(wanted));
}

std::optional<Problem> check_new_keyspace_settings(const KeyspaceRecord& wanted, const Directory& directory) {
  if (const auto mistake = check_name_and_sharding(wanted))
    return field_problem_if_error(mistake->field, mistake->text);
  const bool retains = wanted.retention_ms != 0;
  for (const auto& mistake :
       {check_prefixes_and_leader_zones(wanted),
        field_problem_if_error("ranges_min", check_ranges_min_setting(wanted, wanted.sharding == Sharding::kWhole)),
        field_problem_if_error(retains ? "retention" : "compaction.window", check_retention_setting(wanted, retains)),
        field_problem_if_error("max_bytes", check_size_limit_setting(wanted))}) {
    if (mistake) return mistake;
  }
  return directory.cluster() ? check_replication_settings(wanted, directory) : std::nullopt;
}

}  // namespace cairn::server
