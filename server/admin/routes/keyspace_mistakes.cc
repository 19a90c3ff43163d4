#include "server/admin/routes/keyspace_mistakes.h"

#include <algorithm>
#include <utility>

#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/state/replication_rules.h"
#include "server/cluster/state/retention_rules.h"

namespace cairn::server {
namespace {

// Returns a 400 for the field, or nothing if `objection` is empty.
std::optional<Problem> invalid_choice(std::string field, std::string objection) {
  if (objection.empty()) return std::nullopt;
  return Problem{
      .status = 400, .detail = std::move(objection), .hint = "Nothing was changed.", .field = std::move(field)};
}

// Adds the choices one by one, so that the answer can name the one that does not fit the others.
std::optional<Problem> mistake_in_replication(const KeyspaceRecord& wanted, const Directory& directory) {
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
    if (!mistake) mistake = invalid_choice(field, replication_objection(record, directory));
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

std::optional<Problem> mistake_in_prefixes_or_zones(const KeyspaceRecord& wanted) {
  for (const PrefixRule& rule : wanted.rules) {
    if (const Result<void> good = check_prefix(rule.prefix); !good)
      return invalid_choice("prefixes", good.error().message);
  }
  return invalid_choice("leader_zones", leader_zones_objection(wanted, kBuildLevel));
}

// The checks assume the newest format level. A setting that only needs a cluster upgrade gets 409 later, not 400.
std::optional<Problem> mistake_in_new_keyspace(const KeyspaceRecord& wanted, const Directory& directory) {
  if (const auto mistake = check_name_and_sharding(wanted)) return invalid_choice(mistake->field, mistake->text);
  const bool retains = wanted.retention_ms != 0;
  for (const auto& mistake :
       {mistake_in_prefixes_or_zones(wanted),
        invalid_choice("ranges_min", ranges_min_objection(wanted, wanted.sharding == Sharding::kWhole, kBuildLevel)),
        invalid_choice(retains ? "retention" : "compaction.window", retention_objection(wanted, retains, kBuildLevel)),
        invalid_choice("max_bytes", size_limit_objection(wanted, kBuildLevel))}) {
    if (mistake) return mistake;
  }
  return directory.level() >= kProtocolsLevel ? mistake_in_replication(wanted, directory) : std::nullopt;
}

}  // namespace cairn::server
